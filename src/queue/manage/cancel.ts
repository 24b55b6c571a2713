import type { AbortOptions } from '../../base/abort-options.js';
import { isConclaveError } from '../../base/errors.js';
import { encodeName, messageKey, sessionKey, ticketNameIn } from '../../base/keys.js';
import { commitExactlyOnceAcrossSessions, removeAllExactlyOnce } from '../../core/commit/exactly-once.js';
import { withStoreTimeout } from '../../core/context/with-store-timeout.js';
import { readContent } from '../../core/wait-queue/ticket-value.js';
import { encodeMessage } from '../../core/session/release-message.js';
import { compare, type Op, put } from '../../store/model/operations.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import type { Move } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { conflict, editJob } from '../model/edit.js';
import type { AtRevision } from '../model/locate.js';
import {
  isUnfinished,
  isWaiting,
  type JobLocation,
  type RunningLocation,
  type WaitingLocation,
} from '../model/location.js';
import type { RecentStamp } from '../model/recent-list.js';
import { transition } from '../model/transition.js';
import { checkJobVersion, isNextRunVersion } from '../model/version.js';
import { afterCancel } from './trailing-floors.js';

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
          return (await dropNextRun(context, location, wait.signal)) ? { state: 'waiting' } : conflict;
        if (!(isUnfinished(location) ? location.body : location.nextRun)) return undefined;
        const isDone = await cancelAt(context, { location, revision }, wait.signal).catch(
          (error: unknown) => {
            if (!isConclaveError(error, 'NOT_FOUND')) throw error;
            // Either the retention lease or this session's lease is gone.
            if (isWaiting(location)) retention.select(location.body).forget();
            return false;
          },
        );
        if (!isDone) return conflict;
        if (isWaiting(location)) afterCancel(context, location);
        const group = isUnfinished(location) ? location.routing.group : undefined;
        return { state: location.state === 'running' ? 'running' : 'waiting', group };
      }),
    abort,
  );
}

function cancelAt(
  context: QueueContext,
  { location: from, revision }: AtRevision<JobLocation>,
  signal: AbortSignal,
): Promise<boolean> {
  if (from.state === 'running') return requestStop(context, { location: from, revision }, signal);
  if (isWaiting(from)) return removeWaiting(context, from, signal);
  return dropNextRun(context, from, signal);
}

function dropNextRun(
  { client, layout }: QueueContext,
  from: JobLocation,
  signal: AbortSignal,
): Promise<boolean> {
  return removeAllExactlyOnce(client, transition(layout, { cause: 'dropNextRun', from }), signal);
}

async function removeWaiting(
  { client, layout, retention, recent }: QueueContext,
  from: WaitingLocation,
  signal: AbortSignal,
): Promise<boolean> {
  const at = client.runtime.wallNow();
  const move = (lease?: bigint, stamp?: RecentStamp): Move =>
    transition(layout, { cause: 'cancel', from, to: { kind: 'cancelled', at, lease }, recent: stamp });
  try {
    const lease = await retention.select(from.body).leaseIfRetained();
    const { isDone } = await commitExactlyOnceAcrossSessions(client, move(lease, recent?.next()), signal);
    if (isDone) recent?.trimSoon();
    return isDone;
  } catch (error) {
    if (!isSpaceExceeded(error)) throw error;
    // Freeing space matters more than retaining the outcome.
    return removeAllExactlyOnce(client, move(), signal);
  }
}

/** Marks a running job as canceled, and notifies its worker. */
async function requestStop(
  context: QueueContext,
  { location: from, revision }: AtRevision<RunningLocation>,
  signal: AbortSignal,
): Promise<boolean> {
  const { client, layout } = context;
  const notices = await noticeTo(context, from);
  const move = transition(layout, {
    cause: 'requestCancel',
    from,
    cancelledAt: client.runtime.wallNow(),
  });
  // The transition would also drop a next run that is requested after the read.
  const noLaterRun = compare.modRevision(layout.heldOf(from.id), '<', revision + 1n);
  const request = { if: [...move.if, noLaterRun], then: [...move.then, ...notices] };
  return (await commitExactlyOnceAcrossSessions(client, request, signal)).isDone;
}

async function noticeTo({ client }: QueueContext, { claim }: RunningLocation): Promise<readonly Op[]> {
  const { options, runtime } = client;
  const namespace = claim?.kv && readContent(claim.kv)?.holder?.ns;
  if (!claim?.kv || namespace === undefined) return [];
  const { leaseId } = await client.session();
  const key = messageKey(sessionKey(namespace, claim.kv.lease), 'ask', ticketNameIn(claim.key));
  const message = encodeMessage({ by: options.holder, reason: 'cancelled', at: runtime.wallNow() });
  return [put(key, message, { lease: leaseId })];
}
