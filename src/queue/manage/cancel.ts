import type { AbortOptions } from '../../base/abort-options.js';
import { isConclaveError } from '../../base/errors.js';
import { encodeName } from '../../base/keys.js';
import type { Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions, removeAllExactlyOnce } from '../../core/commit/exactly-once.js';
import { withStoreTimeout } from '../../core/context/with-store-timeout.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import type { QueueContext } from '../model/context.js';
import { conflict, editJob } from '../model/edit.js';
import {
  type AtRevision,
  isUnfinished,
  isWaiting,
  type JobLocation,
  type WaitingLocation,
} from '../model/location.js';
import { dropNextRun } from '../model/transition.js';
import { checkJobVersion, isNextRunVersion } from '../model/version.js';

interface CancelledJob {
  readonly state: 'waiting' | 'running';
  readonly group?: string | undefined;
}

/** Implements `Queue.cancel`. */
export async function cancel(
  context: QueueContext,
  id: string,
  { signal: abort, version }: AbortOptions & { readonly version: string | undefined },
): Promise<CancelledJob | undefined> {
  const { client, layout, retention } = context;
  encodeName(id); // rejects an invalid id before any I/O
  return withStoreTimeout(
    client,
    `${layout.title}: cancel`,
    (wait) =>
      editJob<CancelledJob | undefined>(context, id, wait, async ({ location, revision }) => {
        checkJobVersion(version, location);
        if (isNextRunVersion(version))
          return (await removeNextRun(context, location, wait.signal)) ? { state: 'waiting' } : conflict;
        if (!(isUnfinished(location) ? location.body : location.nextRun)) return undefined;
        const isDone = await cancelAt(context, { location, revision }, wait).catch((error: unknown) => {
          if (!isConclaveError(error, 'NOT_FOUND')) throw error;
          // Either the retention lease or this session's lease is gone.
          if (isWaiting(location)) retention.select(location.body).forget();
          return false;
        });
        if (!isDone) return conflict;
        if (isWaiting(location)) context.form.afterCancel?.(context, location);
        const group = isUnfinished(location) ? location.routing.group : undefined;
        return { state: location.state === 'running' ? 'running' : 'waiting', group };
      }),
    abort,
  );
}

function cancelAt(
  context: QueueContext,
  { location: from, revision }: AtRevision<JobLocation>,
  wait: Wait,
): Promise<boolean> {
  if (from.state === 'running') return context.form.requestStop(context, { location: from, revision }, wait);
  if (isWaiting(from)) return removeWaiting(context, from, wait.signal);
  return removeNextRun(context, from, wait.signal);
}

function removeNextRun(
  { client, layout }: QueueContext,
  from: JobLocation,
  signal: AbortSignal,
): Promise<boolean> {
  return removeAllExactlyOnce(client, dropNextRun(layout, from), signal);
}

async function removeWaiting(
  context: QueueContext,
  from: WaitingLocation,
  signal: AbortSignal,
): Promise<boolean> {
  const { client, form, retention, recent } = context;
  const at = client.runtime.wallNow();
  try {
    const lease = await retention.select(from.body).leaseIfRetained();
    const move = form.cancelWaiting(context, from, { at, lease, recent: recent?.next() });
    const { isDone } = await commitExactlyOnceAcrossSessions(client, move, signal);
    if (isDone) recent?.trimSoon();
    return isDone;
  } catch (error) {
    if (!isSpaceExceeded(error)) throw error;
    // Freeing space matters more than retaining the outcome.
    return removeAllExactlyOnce(client, form.cancelWaiting(context, from, undefined), signal);
  }
}
