import { isPersistentKey } from '../base/keys.js';
import type { Engine } from '../transport/memory/engine.js';
import { get, type Op, prefix } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import type { Peer } from './peer.js';

/** A resource that should have been cleaned up. */
export interface Leak {
  readonly what: string;
  /**
   * Whether a fault may have caused the leak. If so, the leak check waits one lease TTL for the resource to
   * disappear.
   */
  readonly mayExpire: boolean;
}

/** Thrown when resources remain after a world has closed all its clients. */
export class LeakError extends Error {
  override readonly name = 'LeakError';
  readonly leaks: readonly string[];

  constructor(leaks: readonly string[]) {
    super(
      `resources were left behind after all clients were closed:\n${leaks.map((leak) => `  ${leak}`).join('\n')}`,
    );
    this.leaks = leaks;
  }
}

export interface LeakScope {
  readonly engine: Engine;
  readonly peers: readonly Peer[];
  /** Returns whether a key is meant to outlive its clients. */
  readonly mayRemain: (key: string) => boolean;
}

/**
 * Finds the resources that remain after all clients have closed. Resources of crashed peers are not leaks,
 * because their leases expire.
 */
export function findLeaks({ engine, peers, mayRemain }: LeakScope): Leak[] {
  const ownerOf = (lease: bigint): Peer | undefined =>
    peers.find(({ transport }) => transport.leases.has(lease));
  const isCrashed = (lease: bigint): boolean => ownerOf(lease)?.activity === 'crashed';
  const leak = (what: string, lease: bigint): Leak => ({
    what,
    mayExpire: ownerOf(lease)?.isDisturbed ?? false,
  });

  const isMeantToStay = (key: string): boolean => isPersistentKey(key) || mayRemain(key);
  /**
   * Returns whether a lease is meant to keep its keys after its client has closed, even if those keys were
   * deleted since.
   */
  const isPersistentLease = (id: bigint): boolean => {
    const { keys: attached } = engine.execute('leaseTimeToLive', { id, keys: true });
    const leaseKeys = attached.length > 0 ? attached.map((key) => textOf({ key })) : keysEverPut(id, peers);
    return leaseKeys.length > 0 && leaseKeys.every(isMeantToStay);
  };

  const { leases } = engine.execute('leaseList', {});
  const namespaces = new Set(peers.map(({ namespace }) => namespace));
  const keys = [...namespaces]
    .flatMap((namespace) => engine.execute('get', get(prefix(`${namespace}/`))).kvs)
    .filter((kv) => !isCrashed(kv.lease) && !isMeantToStay(textOf(kv)));
  return [
    ...keys.map((kv) => leak(`key ${textOf(kv)}`, kv.lease)),
    ...leases
      .filter((id) => !isCrashed(id) && !isPersistentLease(id))
      .map((id) => leak(`lease ${id.toString(16)}${ownerSuffix(ownerOf(id))}`, id)),
    ...peers.filter(({ activity }) => activity !== 'crashed').flatMap(leaksOf),
  ];
}

/**
 * Returns the longest TTL of any existing lease, and of any lease that a fault may have ended early. Its client may
 * still have a timer for the deadline.
 */
export function longestLeaseMs(engine: Engine, peers: readonly Peer[]): number {
  const { leases } = engine.execute('leaseList', {});
  const seconds = leases.map(
    (id) => engine.execute('leaseTimeToLive', { id, keys: false }).grantedTtlSeconds,
  );
  const requested = peers
    .filter(({ isDisturbed }) => isDisturbed)
    .flatMap(({ transport }) => transport.sent)
    .flatMap(({ method, request }) => (method === 'leaseGrant' ? [request.ttlSeconds] : []));
  return [...seconds, ...requested].reduce((a, b) => Math.max(a, b), 0) * 1_000;
}

function leaksOf({ name, runtime, thread, transport, isDisturbed }: Peer): Leak[] {
  const timers = [...runtime.pendingTimers, ...(thread?.runtime.pendingTimers ?? [])].map(
    ({ dueAt, origin }) => {
      const inMs = Math.round(dueAt - runtime.now());
      return {
        what: `timer of ${name}, due in ${inMs} ms${origin ? `, ${callerIn(origin)}` : ''}`,
        mayExpire: isDisturbed,
      };
    },
  );
  const leftOpen = transport.leftOpen.map((what) => ({ what: `${what} of ${name}`, mayExpire: false }));
  const served = transport.routes
    .filter(({ streamsServed }) => streamsServed > 0)
    .map(({ endpoint, streamsServed }) => ({
      what: `${streamsServed} streams of ${name} at ${endpoint}`,
      mayExpire: isDisturbed,
    }));
  return [...timers, ...leftOpen, ...served];
}

/** Returns the keys that these clients attached, or tried to attach, to a lease. */
function keysEverPut(lease: bigint, peers: readonly Peer[]): readonly string[] {
  return peers.flatMap(({ transport }) =>
    transport.sent.flatMap(({ method, request }) =>
      method === 'txn' || method === 'put' ? keysPut(lease, [request]) : [],
    ),
  );
}

/** Returns the keys that these operations attach to a lease. */
function keysPut(lease: bigint, ops: readonly Op[]): readonly string[] {
  return ops.flatMap((op) => {
    if (op.kind === 'txn') return keysPut(lease, [...op.then, ...op.else]);
    return op.kind === 'put' && op.lease === lease ? [textOf(op)] : [];
  });
}

function ownerSuffix(owner: Peer | undefined): string {
  return owner === undefined ? '' : ` of ${owner.name}`;
}

function textOf({ key }: Pick<KeyValue, 'key'>): string {
  return Buffer.from(key).toString();
}

/** Returns the first stack frames outside this directory. */
function callerIn({ stack = '' }: Error): string {
  const frames = stack.split('\n').slice(1);
  const outside = frames.filter((frame) => !/[\\/](src|dist)[\\/]testing[\\/]/.test(frame));
  return (outside.length > 0 ? outside : frames)
    .slice(0, 3)
    .map((frame) => frame.trim())
    .join(' ');
}
