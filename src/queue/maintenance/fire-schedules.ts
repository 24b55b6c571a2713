import { isConclaveError } from '../../base/errors.js';
import { toBytes, toText } from '../../base/bytes.js';
import { compare, get, type Op, prefix, put, txn } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { KeyValue } from '../../store/model/results.js';
import { isStillEmpty } from './is-still-empty.js';
import { repeatWithTimer, type WakeTimer } from './wake-timer.js';
import { type Calendar, calendarOf } from '../schedule/calendar.js';
import { transition } from '../model/transition.js';
import { encode, type NewBody } from '../model/records.js';
import { floorReads, floorsIn, lanesOf } from '../model/floors.js';
import {
  dueOccurrences,
  firedId,
  isSameTiming,
  nameIn,
  scheduleIn,
  type ScheduleRecord,
} from '../schedule/schedule.js';
import type { QueueContext } from '../model/context.js';

/** How many missed instants one transaction makes up for. */
const jobsPerTransaction = 25;
const bytesPerTransaction = 500_000;

/** How often to read all schedules, although a watch tells of changes: some etcd versions lose events. */
const rereadMs = 3_600_000;

/** A schedule as it was read. */
interface FoundSchedule {
  readonly name: string;
  readonly kv: KeyValue;
  readonly record: ScheduleRecord;
  readonly calendar: Calendar;
  /** When it is due. */
  readonly next: number;
}

/**
 * Puts the jobs of schedules that are due, by the clock of this process, until the signal aborts. It reads them all once; a
 * watch tells of changes, and nothing is sent until one is due.
 *
 * Each instant fires once, even if several processes do this at a time or crash meanwhile: the transaction that puts the job
 * also writes into the schedule up to which instant it has fired, and compares that the schedule is unchanged.
 *
 * @param onGroup called with each group that has got a waiting job
 */
export function fireSchedules(
  context: QueueContext,
  onGroup: (group: string) => void,
  signal: AbortSignal,
): Promise<void> {
  return repeatWithTimer(context.connection.runtime, signal, (timer) =>
    fireForAWhile(context, onGroup, timer, signal),
  );
}

/** Reads all schedules, and fires them until it is time to read them again. */
async function fireForAWhile(
  context: QueueContext,
  onGroup: (group: string) => void,
  timer: WakeTimer,
  signal: AbortSignal,
): Promise<void> {
  const { connection, layout } = context;
  const { runtime, store } = connection;
  const { header, kvs } = await store.get(prefix(layout.schedules), { signal });
  let rereadAt = runtime.wallNow() + rereadMs;
  const schedules = new Map<string, FoundSchedule>();
  /** What has become of schedules, in order; undefined: deleted. */
  const changes: (readonly [key: string, kv: KeyValue | undefined])[] = kvs.map((kv) => [toText(kv.key), kv]);
  const watch = store.listen(
    prefix(layout.schedules),
    { startRevision: header.revision + 1n },
    {
      created: () => {},
      events: (_revision, events) => {
        for (const { type, kv } of events) changes.push([toText(kv.key), type === 'put' ? kv : undefined]);
        timer.noLaterThan(0);
      },
      ended: (error) => timer.fail(error),
    },
  );
  try {
    while (true) {
      signal.throwIfAborted();
      timer.reset(rereadAt);
      for (const [key, kv] of changes.splice(0)) {
        const known = schedules.get(key);
        if (known && known.kv.modRevision === kv?.modRevision) continue; // this process has fired it
        const schedule = kv && (await findSchedule(context, kv, known));
        if (schedule) schedules.set(key, schedule);
        else schedules.delete(key);
      }
      const failures: unknown[] = [];
      for (const [key, schedule] of schedules) {
        timer.noLaterThan(schedule.next);
        if (schedule.next > runtime.wallNow()) continue;
        try {
          const fired = await fire(context, schedule, onGroup, signal);
          changes.push([key, fired ?? (await store.get(key, { signal })).kvs[0]]);
        } catch (error) {
          failures.push(error);
        }
      }
      // A schedule that failed does not hold up the others. This ends the task, which is started again after a pause.
      if (failures.length > 0) throw failures[0];
      while (!timer.isOver) await timer.wait();
      if (runtime.wallNow() < rereadAt) continue;
      if (schedules.size > 0 || !(await isStillEmpty(store, [layout.schedules], signal))) return;
      rereadAt = runtime.wallNow() + rereadMs;
    }
  } finally {
    watch.cancel();
  }
}

/** undefined if it never fires again, if another program wrote it, or if this version of the library cannot fire it. */
async function findSchedule(
  { layout }: QueueContext,
  kv: KeyValue,
  known: FoundSchedule | undefined,
): Promise<FoundSchedule | undefined> {
  try {
    const record = scheduleIn(kv);
    if (!record) return undefined;
    const calendar =
      known && isSameTiming(known.record, record)
        ? known.calendar
        : await calendarOf(record.timing, record.since, layout.title);
    const next = calendar.next(record.upTo);
    return next === undefined
      ? undefined
      : { name: nameIn(kv, layout.schedules), kv, record, calendar, next };
  } catch (error) {
    if (error instanceof RangeError || isConclaveError(error, 'CONFLICT')) return undefined;
    throw error;
  }
}

/**
 * Fires as many due instants as fit into one transaction; the others stay due.
 *
 * @returns the schedule as it is after that; undefined if it has changed since it was read, or another process was faster
 */
async function fire(
  { connection, layout }: QueueContext,
  { name, kv, record, calendar }: FoundSchedule,
  onGroup: (group: string) => void,
  signal: AbortSignal,
): Promise<KeyValue | undefined> {
  const { runtime, store } = connection;
  const now = runtime.wallNow();
  const due = dueOccurrences(record, calendar, now);
  if (!due) return undefined;
  const { group } = record.job;
  const lanes = lanesOf(layout, [record.job]);
  const lastJob = layout.job(firedId(name, record.last ?? 0));
  const { revision, results } = await readTogether(
    store,
    [get(lastJob, { keysOnly: true }), ...floorReads(lanes)],
    { signal },
  );
  const [lastJobs, ...floorsRead] = results;
  const isSkipped = record.overlap === 'skip' && lastJobs.kvs.length > 0;
  const count = Math.min(jobsPerTransaction, Math.ceil(bytesPerTransaction / kv.value.length));
  const instants = isSkipped ? [] : due.occurrences.slice(0, count);
  const last = instants.at(-1);
  const upTo = last !== undefined && instants.length < due.occurrences.length ? last : due.upTo;
  const updated: ScheduleRecord = { ...record, upTo, ...(last !== undefined && { last }) };
  const floors = floorsIn(lanes, floorsRead, revision);
  const body: NewBody = { ...record.job, enqueuedAt: now, isNamed: true };
  const puts = instants.map((instant, i): Op => {
    const from = { id: firedId(name, instant), state: 'absent' } as const;
    return txn(
      transition(layout, { cause: 'enqueue', from, body, to: { kind: 'lane', position: floors.at(i) } }),
    );
  });
  runtime.probe('queue.fire');
  const value = toBytes(encode(updated));
  const { succeeded, header } = await store.txn(
    {
      if: [compare.modRevision(kv.key, '=', kv.modRevision), ...floors.if],
      then: [put(kv.key, value), ...floors.then, ...puts],
    },
    { signal },
  );
  runtime.probe('queue.fired');
  if (!succeeded) return undefined;
  if (group !== undefined) onGroup(group);
  return { ...kv, value, modRevision: header.revision };
}
