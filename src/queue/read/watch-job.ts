import { serializable } from '../../base/serializable.js';
import { isUnreachable, retry } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import type { MovedTo } from '../model/job-changes.js';
import { type AtRevision, isUnfinished, isWaiting, type JobLocation } from '../model/location.js';
import {
  enqueueEvent,
  finishEvent,
  type JobEvent,
  progressEvent,
  requeueEvent,
  startEvent,
} from './job-events.js';
import { type FinishedJob, jobAt, type JobInfo } from './job-info.js';

/** An event that `Queue.events` yields for a single job. */
export type JobStreamEvent<Value = unknown, Result = unknown> = { readonly revision: bigint } & (
  | Exclude<JobEvent<Result>, { readonly kind: 'cancelling' | 'retried' | 'dropped' }>
  /**
   * The first event, with what `Queue.get` returns at this revision. It is repeated only in place of events
   * that can no longer be read, for example because etcd compacted them.
   */
  | {
      readonly kind: 'state';
      readonly id: string;
      readonly job: JobInfo<Value> | FinishedJob<Result> | undefined;
    }
);

/** Streams the events of one job, until it has finished and has no pending next run. */
export async function* watchJob(
  context: QueueContext,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<JobStreamEvent, void, undefined> {
  while (true) {
    const found = await whenReadable(context, () => context.form.locate(context, id, { signal }), signal);
    const { generation } = context.client.store;
    yield serializable({ revision: found.revision, id, kind: 'state', job: jobAt(found.location) });
    if ((yield* eventsAfter(context, { ...found, generation }, signal)) === 'finished') return;
  }
}

async function* eventsAfter(
  context: QueueContext,
  { location, revision, generation }: AtRevision<JobLocation> & { readonly generation: number },
  signal: AbortSignal,
): AsyncGenerator<JobStreamEvent, 'finished' | 'missed', undefined> {
  // etcd may be restored while the consumer handles an event, and the stream would then await a future revision.
  const isRestored = (): boolean => context.client.store.generation !== generation;
  while (isUnfinished(location) ? location.modRevision > 0n : location.nextRun) {
    if (isRestored()) return 'missed';
    let next: AtRevision<MovedTo> | undefined;
    for await (const step of context.form.untilMoved(context, { location, revision }, signal)) {
      if ('location' in step) next = step;
      else yield serializable({ revision: step.modRevision, ...progressEvent(location.id, step) });
    }
    if (!next) return 'missed';
    const event = eventBetween(location, next.location, next.revision);
    if (event) yield serializable(event);
    ({ location, revision } = next);
  }
  return 'finished';
}

/** As in `eventsIn`, there is no event for a move between waiting states or for the loss of a claim. */
function eventBetween(from: JobLocation, to: MovedTo, revision: bigint): JobStreamEvent | undefined {
  if (!isUnfinished(to)) return { revision, ...finishEvent(to) };
  if (to.state === 'running') return from.state === 'running' ? undefined : { revision, ...startEvent(to) };
  if (from.state === 'running') return { revision, ...requeueEvent(to) };
  return isWaiting(from) ? undefined : { revision, ...enqueueEvent(to.id, to.body, to) };
}

/** Repeats the first read of a stream while etcd is unreachable, or the queue is waiting for its conversion. */
export function whenReadable<T>(
  context: QueueContext,
  read: () => Promise<T>,
  signal: AbortSignal,
): Promise<T> {
  const shouldRetry = (error: unknown): boolean => {
    context.form.migration?.warnOfWait(context, error);
    return !signal.aborted && isUnreachable(error);
  };
  return retry(context.client.runtime, read, { signal, shouldRetry });
}
