import { whenAborted } from '../../base/cancellation.js';
import { compare, get, type KeyRange, prefix, put, txn } from '../../store/model/operations.js';
import type { Header, KeyValue } from '../../store/model/results.js';
import { TransportError } from '../../store/transport.js';
import type { Engine } from '../../transport/memory/engine.js';

/**
 * Implements the protocol of Go's `concurrency` package: the oldest key under a prefix holds the lock or is
 * the leader.
 */

/** A key in the wait queue. */
export interface WaitQueueEntry {
  readonly key: Uint8Array;
  readonly lease: bigint;
  readonly createRevision: bigint;
  /** The previously stored value, or undefined if the key is new. */
  readonly value: Uint8Array | undefined;
  readonly header: Header;
}

/** The TTL of the lease that is granted when the request does not specify one. */
const sessionTtlSeconds = 60;

/**
 * Creates the key for a lease under `name/`, or returns the existing key. If the lease is 0n, a new lease is
 * granted.
 */
export function joinWaitQueue(
  engine: Engine,
  { name, lease: requestedLease, value }: { name: Uint8Array; lease: bigint; value: Uint8Array },
): WaitQueueEntry {
  const lease = requestedLease || engine.execute('leaseGrant', { id: 0n, ttlSeconds: sessionTtlSeconds }).id;
  // The JSON encoder rejects a Buffer under jsdom, which replaces the global Uint8Array.
  const key = new Uint8Array(Buffer.concat([name, Buffer.from(`/${lease.toString(16)}`)]));
  const request = txn({
    if: [compare.createRevision(key, '=', 0n)],
    then: [put(key, value, { lease })],
    else: [get(key)],
  });
  const { header, responses } = engine.execute('txn', request);
  const [before] = responses.flatMap((each) => (each.kind === 'get' ? each.kvs : []));
  const createRevision = before?.createRevision ?? header.revision;
  return { key, lease, createRevision, value: before?.value, header };
}

/** Returns the key range of the wait queue for a name. */
export function waitQueueRange(name: Uint8Array): KeyRange {
  return prefix(Buffer.concat([name, Buffer.from('/')]));
}

/**
 * Resolves when no older key remains in the range.
 *
 * @throws TransportError when the signal aborts
 */
export async function untilOldest(
  engine: Engine,
  range: KeyRange,
  createRevision: bigint,
  signal: AbortSignal,
): Promise<void> {
  const before = get(range, {
    maxCreateRevision: createRevision - 1n,
    sort: ['create', 'descend'],
    limit: 1,
  });
  while (true) {
    const { kvs, header } = engine.execute('get', before);
    const [last] = kvs;
    if (!last) return;
    await untilDeleted(engine, last, header.revision + 1n, signal);
  }
}

function untilDeleted(
  engine: Engine,
  { key }: KeyValue,
  startRevision: bigint,
  signal: AbortSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const watch = engine.watchStream({
      message: ({ events }) => {
        if (events.length > 0) end(resolve);
      },
      ended: reject,
    });
    const forget = whenAborted(signal, () =>
      end(() => reject(new TransportError('cancelled', 'context canceled'))),
    );
    function end(settle: () => void): void {
      forget();
      watch.close();
      settle();
    }
    watch.send({
      kind: 'create',
      watchId: 1n,
      range: { key },
      startRevision,
      prevKv: false,
      exclude: ['put'],
    });
  });
}
