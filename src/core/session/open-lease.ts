import { toText } from '../../base/bytes.js';
import type { Signal } from '../../base/cancellation.js';
import { isConclaveError, NotFoundError, UnavailableError } from '../../base/errors.js';
import { sessionKey } from '../../base/keys.js';
import type { Runtime } from '../../base/runtime.js';
import type { Renewal } from '../../store/lease/keep-alive.js';
import type { Lease } from '../../store/lease/lease.js';
import { compare, get, put } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { unthrottled } from '../../store/request/caller.js';
import { isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import type { Store } from '../../store/store.js';
import type { Holder } from './holder.js';
import type { KeepAliveThread } from './keep-alive-thread.js';
import type { Tasks } from './tasks.js';

export interface SessionOptions {
  readonly runtime: Runtime;
  readonly namespace: string;
  /** The TTL in milliseconds. Must be a multiple of 1000. */
  readonly ttlMs: number;
  /** Identifies this process to others as a holder or waiter. */
  readonly holder: Holder;
  /** The number of keys at which a lease is full. See `withLeaseCapacity`. @default no limit */
  readonly keysPerLease?: number | undefined;
  /** Whether internal roles get a lease of their own. See `RoleLease`. @internal */
  readonly hasRoleLease?: boolean;
  /** Aborts when the session's client starts to shut down or close. @default never */
  readonly stopping?: Signal;
  /** The running tasks of the session's client. @internal */
  readonly tasks?: Tasks;
  /** Keeps the session alive while the event loop is blocked. @internal */
  readonly thread?: KeepAliveThread | undefined;
}

/** The revisions of the session key at creation: its create revision and the first epoch. */
export type SessionKeyRevisions = Pick<KeyValue, 'createRevision' | 'modRevision'>;

/**
 * Grants a lease and creates the session key on it. Both requests are safe to retry, because the client
 * chooses the lease id and the put only creates the key. The session must not send any request before the
 * revisions of its key are known.
 *
 * `extended` is the lease of the session that the new lease extends. Only monitoring reads it.
 *
 * @throws UnavailableError if this does not succeed within the store's timeout. Anything left behind expires
 *   with the lease.
 */
export async function openLease(
  store: Store,
  options: SessionOptions,
  {
    extended,
    deadline = options.runtime.now() + store.timeoutMs,
  }: { extended?: bigint | undefined; deadline?: number } = {},
): Promise<{ lease: Lease; kv: SessionKeyRevisions }> {
  const { runtime, namespace, ttlMs, holder } = options;
  const lease = await store.lease
    .grant({ ttlSeconds: ttlMs / 1_000 }, unthrottled)
    .catch((error: unknown) => {
      throw asUnavailable(error);
    });
  const key = sessionKey(namespace, lease.id);
  const value = JSON.stringify({ v: 1, holder, extends: extended?.toString(16).padStart(16, '0') });
  runtime.probe('session.granted');
  try {
    const kv = await retry(runtime, () => createKey(store, key, value, lease.id, deadline - runtime.now()), {
      shouldRetry: (error) => isUnavailableOrUnknown(error) && runtime.now() < deadline,
    });
    return { lease, kv };
  } catch (error) {
    const hasExpired = isConclaveError(error, 'NOT_FOUND') && runtime.now() - lease.sentAt >= ttlMs;
    if (hasExpired && runtime.now() < deadline) return openLease(store, options, { extended, deadline });
    store.lease.revoke(lease.id).catch(() => {}); // if this fails, the lease expires after one TTL
    throw asUnavailable(error);
  }
}

/**
 * Opens the lease of an extension, and renews it first if that took so long that a renewal is already due. An
 * extension that started close to its deadline could expire and end a healthy session.
 *
 * @throws the same errors as `openLease`
 */
export async function openExtension(
  store: Store,
  options: SessionOptions,
  extended: bigint,
): Promise<{ lease: Lease; kv: SessionKeyRevisions }> {
  const { lease, kv } = await openLease(store, options, { extended });
  const isFresh = ({ sentAt }: Renewal): boolean => options.runtime.now() - sentAt <= options.ttlMs / 3;
  if (isFresh(lease)) return { lease, kv };
  try {
    const renewal = await store.lease.keepAliveOnce(lease.id);
    if (isFresh(renewal)) return { lease: { ...lease, ...renewal }, kv };
    throw new UnavailableError(
      'failed to open a session: etcd took over a third of the TTL to renew its lease',
    );
  } catch (error) {
    store.lease.revoke(lease.id).catch(() => {}); // if this fails, the lease expires after one TTL
    throw asUnavailable(error);
  }
}

/** Returns the lease of the session that a session key extends, or undefined for any other key. */
export function extendedLeaseIn({ value }: KeyValue): bigint | undefined {
  try {
    const { extends: lease } = JSON.parse(toText(value)) as { readonly extends?: unknown };
    return typeof lease === 'string' ? BigInt(`0x${lease}`) : undefined;
  } catch {
    return undefined; // another program wrote the key
  }
}

/**
 * Returns the timeout for one attempt: half of the remaining time, so that there is time to try another etcd
 * member if the first is unresponsive.
 */
function attemptTimeoutMs(remainingMs: number): number {
  return Math.max(500, remainingMs / 2);
}

async function createKey(
  store: Store,
  key: string,
  value: string,
  lease: bigint,
  remainingMs: number,
): Promise<SessionKeyRevisions> {
  const response = await store.commitAlone(
    {
      if: [compare.createRevision(key, '=', 0n)],
      then: [put(key, value, { lease })],
      else: [get(key)],
    },
    { timeoutMs: attemptTimeoutMs(remainingMs) },
  );
  const { revision } = response.header;
  if (response.succeeded) return { createRevision: revision, modRevision: revision };
  const kv = response.responses[0].kvs[0];
  if (kv?.lease !== lease) throw new NotFoundError(`session key ${key} belongs to another lease`);
  return kv;
}

/**
 * Errors that may be transient. Being over quota counts as transient, because a waiter keeps retrying until
 * etcd has space again.
 */
const transientCodes = ['OUTCOME_UNKNOWN', 'NOT_FOUND', 'RESOURCE_EXHAUSTED'] as const;

/**
 * Converts transient errors to UnavailableError. Opening a session is always safe to retry, because each
 * attempt uses a new lease.
 */
function asUnavailable(error: unknown): unknown {
  return transientCodes.some((code) => isConclaveError(error, code)) && error instanceof Error
    ? new UnavailableError(`failed to open a session: ${error.message}`, { cause: error })
    : error;
}
