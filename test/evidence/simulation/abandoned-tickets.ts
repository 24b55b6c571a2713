import { get, prefix, toText } from '../../../src/index.js';
import type { Peer, World } from '../../../src/testing/index.js';

const keyPrefixes = ['lock', 'rw', 'semaphore', 'election'];

/**
 * Returns the keys of the tickets in etcd. Call it when no task holds or waits for anything, so that each of
 * them blocks its wait queue without a reason.
 */
export function abandonedTickets({ engine }: World, namespace: string): string[] {
  return keyPrefixes
    .flatMap((keyPrefix) => engine.execute('get', get(prefix(`${namespace}/${keyPrefix}/`))).kvs)
    .filter(({ lease }) => lease !== 0n)
    .map(({ key }) => toText(key));
}

/**
 * Returns the keys that a client tried to remove as revived tickets. The only other removal that compares a
 * lease is that of a dead letter. The simulation restores no snapshot, so the client had forgotten each of them.
 */
export function sweptTickets(world: World, peer: Peer): string[] {
  return world
    .calls(peer)
    .flatMap((call) =>
      call.method === 'txn' && call.request.then[0]?.kind === 'remove' ? call.request.if : [],
    )
    .filter(({ target }) => target === 'lease')
    .map(({ range }) => toText(range.key))
    .filter((key) => !/\/queue\/[^/]+\/dead\//.test(key));
}
