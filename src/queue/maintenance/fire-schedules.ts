import { toBytes, toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { mapInTurns } from '../../base/in-turns.js';
import { compare, get, type GetOp, put } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { pinFloors } from '../model/floors.js';
import { ifReadable } from '../model/if-readable.js';
import type { Intake } from '../model/intake.js';
import { encode, type NewBody } from '../model/records.js';
import { type Calendar, calendarOf } from '../schedule/calendar.js';
import {
  dueOccurrences,
  firedId,
  isSameTiming,
  nameIn,
  scheduleIn,
  type ScheduleRecord,
} from '../schedule/schedule.js';
import { AheadSchedules } from './ahead-schedules.js';
import { DueTimes } from './due-times.js';
import { skipBadJob } from './move-jobs.js';
import {
  fillIfUnknown,
  type TaskLoop,
  type MaintenanceContext,
  type TaskPass,
  reportRetry,
} from './reconcile.js';

/** The limits on the occurrences that one transaction enqueues. */
const jobsPerTransaction = 25;
const bytesPerTransaction = 500_000;

const resyncMs = 3_600_000;

/** A run that outlasts a few periods is what `overlap: 'skip'` is for, so a schedule is blocked only after both. */
const blockedAfter = { occurrences: 5, ms: 60_000 };

interface StoredSchedule {
  readonly key: string;
  readonly kv: KeyValue;
  readonly record: ScheduleRecord;
  readonly calendar: Calendar;
  /** The time of the next occurrence. */
  readonly next: number;
  /** The age below which its last job is not reported as blocking. */
  readonly toleratedMs: number;
}

/** The due occurrences of a schedule that fit in one transaction. The others stay due. */
interface Firing extends StoredSchedule {
  readonly occurrences: readonly number[];
  readonly upTo: number;
  /** The id of the unfinished job, if this firing reports the schedule as blocked. */
  readonly blockedBy?: string | undefined;
}

/**
 * Enqueues the jobs of schedules that are due by the clock of this process. Each occurrence fires once: the
 * transaction that enqueues its job also advances the schedule, and requires that the schedule is unchanged.
 */
export async function fireSchedules(loop: TaskLoop): Promise<TaskPass> {
  const { context } = loop;
  const { runtime } = context.client;
  const schedules = new Map<string, StoredSchedule>();
  const dueTimes = new DueTimes<StoredSchedule>();
  const ahead = new AheadSchedules(context, schedules);
  let changed = new Map<string, KeyValue | undefined>();
  const update = async (key: string, kv: KeyValue | undefined): Promise<void> => {
    await runtime.untilLoopTurns?.();
    context.signal.throwIfAborted();
    const known = schedules.get(key);
    if (kv && known && kv.modRevision <= known.kv.modRevision) return; // This process fired it.
    const schedule = kv && (await decode(context, kv, known).catch(skipBadJob(context, key)));
    if (schedule) schedules.set(key, schedule);
    else schedules.delete(key);
    if (known) dueTimes.set(known, Infinity);
    if (schedule) dueTimes.set(schedule, schedule.next);
  };

  await loop.mirror(context.layout.schedules, { everyMs: resyncMs, whileEmptyMs: resyncMs }, (changes) => {
    for (const { key, kv } of changes) changed.set(key, kv);
    loop.wakeAt(0);
  });

  return async () => {
    // Read once, so that the time that this pass takes does not make an occurrence count as missed.
    const now = context.dueBy();
    const changes = changed;
    changed = new Map();
    for (const [key, kv] of changes) await update(key, kv);
    ahead.check(changes.keys());
    const due = dueTimes.takeUntil(now);
    const startedAt = runtime.now();
    let failure: unknown;
    for (const batch of inBatches(due, now)) {
      const fired = await fireOrSplit(context, batch).catch((error: unknown) => {
        reportRetry(context, 'schedules', error);
        context.onError(error);
        loop.fillAfterRecovery(error);
        failure = error;
      });
      for (const kv of fired ?? []) await update(toText(kv.key), kv);
    }
    loop.wakeAt(dueTimes.next);
    // A schedule that was not replaced has failed. Its backoff does not delay the other schedules.
    const failed = due.filter((schedule) => schedules.get(schedule.key) === schedule);
    await mapInTurns(runtime, failed, (schedule) => dueTimes.set(schedule, schedule.next));
    if (failed.length > 0) loop.retry(failure, runtime.now() - startedAt);
  };
}

/**
 * Checks whether a schedule whose last job has not finished counts as blocked.
 *
 * @returns the first of the latest skipped occurrences that suffice for that, or undefined if it does not
 */
export function blockedAt(record: ScheduleRecord, calendar: Calendar): number | undefined {
  const { overlap, since, upTo, last = upTo } = record;
  if (overlap !== 'skip' || upTo - last < blockedAfter.ms) return undefined;
  const skipped = calendar.latest(blockedAfter.occurrences, Math.max(last, since), upTo);
  return skipped.at(-blockedAfter.occurrences);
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
  const next = calendar.next(record.upTo) ?? Infinity;
  if (!Number.isFinite(next)) return undefined;
  return { key: toText(kv.key), kv, record, calendar, next, toleratedMs: toleranceOf(record, known) };
}

/** Allows a run twice the time for which the previous one blocked, or long jobs would be reported on every run. */
function toleranceOf({ last }: ScheduleRecord, known: StoredSchedule | undefined): number {
  if (!known || known.record.last === last) return known?.toleratedMs ?? 0;
  const { upTo, last: previous = upTo } = known.record;
  return blockedAt(known.record, known.calendar) === undefined ? 0 : 2 * (upTo - previous);
}

/** Checks whether a schedule that has skipped its occurrences until `upTo` is due to be reported. */
function isOverdue({ record, calendar, toleratedMs }: StoredSchedule, upTo: number): boolean {
  return (
    upTo - (record.last ?? upTo) >= toleratedMs && blockedAt({ ...record, upTo }, calendar) !== undefined
  );
}

/** Plans one batch at a time, because computing the occurrences of all schedules would block the event loop. */
function* inBatches(schedules: readonly StoredSchedule[], now: number): Generator<readonly Firing[]> {
  let batch: Firing[] = [];
  let jobs = 0;
  let bytes = 0;
  for (const schedule of schedules) {
    const firing = ifReadable(() => firingOf(schedule, now));
    if (!firing) continue;
    const count = Math.max(1, firing.occurrences.length);
    const size = count * schedule.kv.value.length;
    if (batch.length > 0 && (jobs + count > jobsPerTransaction || bytes + size > bytesPerTransaction)) {
      yield batch;
      batch = [];
      jobs = 0;
      bytes = 0;
    }
    batch.push(firing);
    jobs += count;
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}

function firingOf(schedule: StoredSchedule, now: number): Firing | undefined {
  const due = dueOccurrences(schedule.record, schedule.calendar, now);
  if (!due) return undefined;
  const count = Math.min(jobsPerTransaction, Math.ceil(bytesPerTransaction / schedule.kv.value.length));
  const occurrences = due.occurrences.slice(0, count);
  return { ...schedule, occurrences, upTo: occurrences.at(-1) ?? due.upTo };
}

/** Halves a batch that conflicts or is invalid, until the cause is alone. @returns the updated schedules */
async function fireOrSplit(
  context: MaintenanceContext,
  batch: readonly Firing[],
): Promise<readonly KeyValue[]> {
  const [first, second] = batch;
  const subject = first && !second ? first.key : 'a batch of schedules';
  const fired = await fire(context, batch).catch(skipBadJob(context, subject));
  if (fired || !second) return fired ?? [];
  const updated: KeyValue[] = [];
  for (const half of chunks(batch, Math.ceil(batch.length / 2)))
    updated.push(...(await fireOrSplit(context, half)));
  return updated;
}

/**
 * Fires schedules in one transaction, except those that have already changed.
 *
 * @returns the updated schedules, or undefined after a conflict
 */
async function fire(
  context: MaintenanceContext,
  batch: readonly Firing[],
): Promise<readonly KeyValue[] | undefined> {
  const { client, layout, groups, signal } = context;
  const { runtime, store } = client;
  const { firings, intake } = await refresh(context, batch);
  if (firings.length === 0) return [];
  const updated = firings.map(({ kv, record, occurrences, upTo }) => ({
    ...kv,
    value: toBytes(encode({ ...record, upTo, last: occurrences.at(-1) ?? record.last })),
  }));
  const jobs = firings.flatMap(({ kv, record, occurrences }) => {
    const body: NewBody = { ...record.job, enqueuedAt: runtime.wallNow(), isNamed: true, isScheduled: true };
    return occurrences.map((time) => ({ id: firedId(nameIn(kv, layout.schedules), time), body }));
  });
  const enqueues = jobs.map(({ id, body }) =>
    intake.admit(layout, { cause: 'enqueue', from: { id, state: 'absent' }, body }),
  );
  const shared = intake.close();
  const onMaybeApplied = (): void => {
    for (const { body } of jobs) groups?.promote(body.group);
    if (jobs.some(({ body }) => body.group === undefined)) context.onReady();
    for (const firing of firings) reportIfBlocked(context, firing);
  };
  runtime.probe('queue.fire');
  const { succeeded, header } = await store
    .commitAlone(
      {
        if: [...firings.map(({ kv }) => compare.modRevision(kv.key, '=', kv.modRevision)), ...shared.if],
        then: [...updated.map(({ key, value }) => put(key, value)), ...shared.then, ...enqueues],
      },
      { signal },
    )
    .catch((error: unknown) => {
      fillIfUnknown(
        context,
        error,
        jobs.map(({ body }) => body.group),
      );
      if (isConclaveError(error, 'OUTCOME_UNKNOWN')) onMaybeApplied();
      throw error;
    });
  runtime.probe('queue.fired');
  if (succeeded || store.mayDuplicate) onMaybeApplied();
  if (succeeded) return updated.map((kv) => ({ ...kv, modRevision: header.revision }));
  pinFloors(client, shared.if);
  return undefined;
}

function reportIfBlocked({ client, layout }: MaintenanceContext, { kv, blockedBy: id }: Firing): void {
  if (id === undefined) return;
  client.reporter.report('conclave:schedule-blocked', () => ({
    namespace: client.namespace,
    queue: layout.title,
    queueName: layout.name,
    schedule: nameIn(kv, layout.schedules),
    id,
  }));
}

/** Reads the floors, drops the schedules that have changed, and applies `overlap: 'skip'`. */
async function refresh(
  { client, layout, form, signal }: MaintenanceContext,
  batch: readonly Firing[],
): Promise<{ readonly firings: readonly Firing[]; readonly intake: Intake }> {
  const jobs = batch.map(({ record }) => ({ layout, routing: record.job }));
  const plan = form.planIntake(client, jobs);
  const lastIdOf = ({ kv, record }: Firing): string =>
    firedId(nameIn(kv, layout.schedules), record.last ?? 0);
  const readsOf = (firing: Firing): readonly GetOp[] => [
    get(firing.kv.key, { keysOnly: true }),
    get(layout.job(lastIdOf(firing)), { countOnly: true }),
  ];
  const reads = [...batch.flatMap(readsOf), ...plan.reads];
  const { revision, results } = await readTogether(client.store, reads, { signal });
  const firings = batch.flatMap((firing, i) => {
    const [stored, lastJob] = results.slice(2 * i);
    if (stored?.kvs[0]?.modRevision !== firing.kv.modRevision) return [];
    const { record, upTo } = firing;
    if (record.overlap !== 'skip' || !lastJob?.count) return firing;
    // The stored schedule decides, so that a process that takes over does not report the same job again.
    const becomesOverdue = !isOverdue(firing, record.upTo) && isOverdue(firing, upTo);
    return { ...firing, occurrences: [], blockedBy: becomesOverdue ? lastIdOf(firing) : undefined };
  });
  return { firings, intake: plan.open(results.slice(2 * batch.length), revision) };
}
