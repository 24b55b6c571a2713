import { toText } from '../../base/bytes.js';
import { checkOptions } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions } from '../../hold/exactly-once.js';
import { withStoreTimeout } from '../../hold/with-store-timeout.js';
import { compare, put, remove } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { findJob } from '../read/jobs.js';
import type { JobState } from '../model/state.js';
import { bodyIn, encode, type JobBody, recordIn } from '../model/records.js';
import type { QueueLayout } from '../model/keys.js';
import { type KnownJob, type Move, toDelayed, toGroup, toReady } from '../model/moves.js';
import { maxValueBytes, snapshotValue } from '../model/prepare-job.js';
import { type CheckedQueueOptions, checkEnqueueOptions, type EnqueueOptions } from '../model/options.js';
import type { QueueContext } from '../model/context.js';

/** The properties of a waiting job that `Queue.change` can update. */
export interface JobChange<Input = unknown> extends Pick<EnqueueOptions, 'runAt' | 'delayMs'> {
  readonly value?: Input;
}

/** See `Queue.change`. @returns its group, undefined if no such job waits */
export async function changeJob(
  context: QueueContext,
  options: CheckedQueueOptions,
  id: string,
  change: JobChange,
): Promise<{ readonly group: string | undefined } | undefined> {
  const { connection, layout } = context;
  const what = `${layout.title}: change`;
  checkOptions(change, ['value', 'runAt', 'delayMs'], what);
  const { value, ...time } = change;
  const { runAt } = checkEnqueueOptions({ id, ...time }, options, connection.runtime.wallNow(), what);
  const isNew = value !== undefined;
  const snapshot = isNew ? await snapshotValue(options, value, maxValueBytes, `${what}: value`) : undefined;
  const { delayMs } = time;
  return withStoreTimeout(connection, what, ({ signal }) =>
    changeWaiting(context, id, { snapshot, runAt, delayMs }, signal),
  );
}

/** What is to be changed of a job that waits; undefined: it stays. */
export interface CheckedChange {
  readonly snapshot: Pick<JobBody, 'value' | 'trace'> | undefined;
  /** Wall clock, milliseconds since 1970. */
  readonly runAt: number | undefined;
  /** If that was asked for, and no time. */
  readonly delayMs: number | undefined;
  /** No other run follows this one. @default false */
  readonly isLatest?: boolean;
}

/** @returns its group, undefined if no such job waits */
export async function changeWaiting(
  context: QueueContext,
  id: string,
  { snapshot, runAt, delayMs, isLatest = false }: CheckedChange,
  signal: AbortSignal,
): Promise<{ readonly group: string | undefined } | undefined> {
  const { connection, layout } = context;
  for (;;) {
    const found = await findJob(context, id);
    if (!found || !('place' in found) || found.state === 'running') return undefined;
    const { place, state, revision, body: kv } = found;
    const stored = bodyIn(kv);
    if (!stored) return undefined;
    const body = snapshot
      ? { ...stored, value: snapshot.value, ...(snapshot.trace && { trace: snapshot.trace }) }
      : stored;
    const job = { id, body, record: recordIn(place) };
    const now = connection.runtime.wallNow();
    const move = moveTo(runAt, now, { layout, job, state, place, revision, delayMs });
    const { isDone } = await commitExactlyOnceAcrossSessions(
      connection,
      {
        if: [
          compare.modRevision(place.key, '=', place.modRevision),
          compare.modRevision(layout.job(id), '=', kv?.modRevision ?? 0n),
          ...(move?.if ?? []),
        ],
        then: [
          put(layout.job(id), encode(body)),
          ...(move ? [remove(place.key), ...move.then] : []),
          // It waits for others there, whatever the time is.
          ...(state === 'held' && runAt !== undefined
            ? [put(place.key, encode({ ...job.record, runAt }))]
            : []),
          ...(state !== 'held' && isLatest ? [remove(layout.heldOf(id))] : []),
        ],
      },
      signal,
    );
    if (isDone) return { group: body.group };
  }
}

/** @returns undefined if it can stay where it is */
function moveTo(
  runAt: number | undefined,
  now: number,
  { layout, job, state, place, revision, delayMs }: Waiting,
): Move | undefined {
  if (runAt === undefined || state === 'held') return undefined;
  if (runAt > now) {
    const isThere = toText(place.key) === layout.delayedAt(runAt, job.id);
    return isThere ? undefined : toDelayed(layout, job, runAt, delayMs);
  }
  if (state !== 'delayed') return undefined;
  const { group } = job.body;
  return group === undefined ? toReady(layout, job, revision) : toGroup(layout, job, group, revision);
}

interface Waiting {
  readonly layout: QueueLayout;
  readonly job: KnownJob;
  readonly state: JobState;
  readonly place: KeyValue;
  /** If that was asked for, and no time. */
  readonly delayMs: number | undefined;
  /** At which the job was found there. */
  readonly revision: bigint;
}
