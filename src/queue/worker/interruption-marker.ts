import { weakMemo } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import type { Session } from '../../core/session/session.js';
import { isUnreachableOrUnknown, retry } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import { encode } from '../model/records.js';
import { Retention } from '../model/retention.js';

/** A marker is read when a job is recovered or, if it came too late for that, at the job's next loss. */
const keepMs = 86_400_000;

/** The number of unsettled claims of each session, by `Queue` object. */
const claimsOf = weakMemo(startCounting);

/**
 * Until the returned function is called, writes an *interruption marker* if the session ends in an outage or a shutdown.
 * It tells maintenance that the jobs of this session did not crash their worker.
 */
export function markIfInterrupted(context: QueueContext, session: Session): () => void {
  const claims = claimsOf(session);
  const add = (change: number): void => {
    const count = (claims.get(context) ?? 0) + change;
    if (count > 0) claims.set(context, count);
    else claims.delete(context);
  };
  add(1);
  return () => add(-1);
}

function startCounting(session: Session): Map<QueueContext, number> {
  const claims = new Map<QueueContext, number>();
  session.onInterrupted(() => {
    const queues = new Map([...claims.keys()].map((context) => [context.layout.prefix, context]));
    return [...queues.values()].map((context) => writeMarker(context, session));
  });
  return claims;
}

/** Retries until the client is closed. Never rejects: without a marker, the loss counts as a crash. */
async function writeMarker({ client, layout }: QueueContext, session: Session): Promise<void> {
  const { runtime, closed: signal } = client;
  const { store } = session;
  const retention = Retention.of(client, keepMs);
  const key = layout.interruptionOf(session.id);
  const put = async (): Promise<unknown> => store.put(key, encode({}), { lease: await retention.lease() });
  const write = async (): Promise<void> => {
    // An aborted write leaves its lease behind, so it starts only once etcd responds, and `close` awaits it.
    const existing = await store.get(key, { signal });
    if (existing.count === 0) await client.track(put());
  };
  const shouldRetry = (error: unknown): boolean => {
    if (!isConclaveError(error, 'NOT_FOUND')) return isUnreachableOrUnknown(error);
    retention.forget();
    return true;
  };
  await retry(runtime, write, { signal, isBackground: true, shouldRetry }).catch(() => {});
}
