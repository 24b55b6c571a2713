import { toBytes } from '../../base/bytes.js';
import { compare, get, put, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { floorReads, floorsIn, lanesOf } from '../model/floors.js';
import { encode, type NewBody } from '../model/records.js';
import { transition } from '../model/transition.js';
import { type Calendar, calendarOf } from '../schedule/calendar.js';
import {
  dueOccurrences,
  firedId,
  isSameTiming,
  nameIn,
  scheduleIn,
  type ScheduleRecord,
} from '../schedule/schedule.js';
import { skipBadJob } from './move-jobs.js';
import { type Loop, type MaintenanceContext, type Pass, reportRetry } from './reconcile.js';

/** The limits on the missed occurrences that one transaction enqueues. */
const jobsPerTransaction = 25;
const bytesPerTransaction = 500_000;

const resyncMs = 3_600_000;

interface StoredSchedule {
  readonly kv: KeyValue;
  readonly record: ScheduleRecord;
  readonly calendar: Calendar;
  /** The time of the next occurrence. */
  readonly next: number;
}

/**
 * Enqueues the jobs of schedules that are due by the clock of this process. Each occurrence fires once: the
 * transaction that enqueues its job also advances the schedule, and requires that the schedule is unchanged.
 */
export async function fireSchedules(loop: Loop): Promise<Pass> {
  const { context } = loop;
  const schedules = new Map<string, StoredSchedule>();
  const changed = new Map<string, KeyValue | undefined>();
  const update = async (key: string, kv: KeyValue | undefined): Promise<void> => {
    const known = schedules.get(key);
    if (kv && known && kv.modRevision <= known.kv.modRevision) return; // This process fired it.
    const schedule = kv && (await decode(context, kv, known).catch(skipBadJob(context, key)));
    if (schedule) schedules.set(key, schedule);
    else schedules.delete(key);
  };

  await loop.mirror(context.layout.schedules, { everyMs: resyncMs, whileEmptyMs: resyncMs }, (changes) => {
    for (const { key, kv } of changes) changed.set(key, kv);
    loop.wakeAt(0);
  });

  return async () => {
    const changes = [...changed];
    changed.clear();
    for (const [key, kv] of changes) await update(key, kv);
    for (const [key, schedule] of schedules) {
      if (schedule.next <= context.dueBy()) {
        // Any failure is retried with a backoff, and does not delay the other schedules.
        const fired = await fire(context, schedule).catch((error: unknown) =>
          reportRetry(context, key, error),
        );
        if (!fired) {
          loop.retry();
          continue;
        }
        await update(key, fired);
      }
      loop.wakeAt(schedules.get(key)?.next ?? Infinity);
    }
  };
}

/** @returns undefined if the schedule has no more occurrences, or if another application wrote it */
async function decode(
  { layout }: MaintenanceContext,
  kv: KeyValue,
  known: StoredSchedule | undefined,
): Promise<StoredSchedule | undefined> {
  const record = scheduleIn(kv);
  if (!record) return undefined;
  const calendar =
    known && isSameTiming(known.record, record)
      ? known.calendar
      : await calendarOf(record.timing, record.since, layout.title);
  const next = calendar.next(record.upTo);
  return next === undefined ? undefined : { kv, record, calendar, next };
}

/**
 * Fires as many due occurrences as fit in one transaction. The others stay due.
 *
 * @returns the updated schedule, or undefined if it changed after it was read
 */
async function fire(
  { connection, layout, groups, dueBy, signal }: MaintenanceContext,
  { kv, record, calendar }: StoredSchedule,
): Promise<KeyValue | undefined> {
  const { runtime, store } = connection;
  const now = dueBy();
  const due = dueOccurrences(record, calendar, now);
  if (!due) return undefined;
  const name = nameIn(kv, layout.schedules);
  const lanes = lanesOf(layout, [record.job]);
  const readLastJob = get(layout.job(firedId(name, record.last ?? 0)), { keysOnly: true });
  const { revision, results } = await readTogether(store, [readLastJob, ...floorReads(lanes)], { signal });
  const [lastJob, ...floorResults] = results;
  const isSkipped = record.overlap === 'skip' && lastJob.kvs.length > 0;
  const count = Math.min(jobsPerTransaction, Math.ceil(bytesPerTransaction / kv.value.length));
  const occurrences = isSkipped ? [] : due.occurrences.slice(0, count);
  const last = occurrences.at(-1);
  const upTo = last !== undefined && occurrences.length < due.occurrences.length ? last : due.upTo;
  const value = toBytes(encode({ ...record, upTo, ...(last !== undefined && { last }) }));
  const floors = floorsIn(lanes, floorResults, revision);
  const body: NewBody = { ...record.job, enqueuedAt: now, isNamed: true };
  const enqueues = occurrences.map((time, i) =>
    transition(layout, {
      cause: 'enqueue',
      from: { id: firedId(name, time), state: 'absent' },
      to: { kind: 'lane', position: floors.at(i) },
      body,
    }),
  );
  runtime.probe('queue.fire');
  const { succeeded, header } = await store.commitAlone(
    {
      if: [compare.modRevision(kv.key, '=', kv.modRevision), ...floors.if],
      then: [put(kv.key, value), ...floors.then, ...enqueues.map((move) => txn(move))],
    },
    { signal },
  );
  runtime.probe('queue.fired');
  if (!succeeded) return undefined;
  groups.promote(body.group);
  return { ...kv, value, modRevision: header.revision };
}
