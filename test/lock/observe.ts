import { prefix, type KeyValue } from '../../src/index.js';
import type { World } from '../../src/testing/index.js';

/**
 * Resolves to the promise's value or rejection reason. The handler is attached immediately, so no rejection
 * is unhandled.
 */
export function outcome(promise: Promise<unknown>): Promise<unknown> {
  return promise.catch((error: unknown) => error);
}

/** Returns the tickets in a mutex's wait queue, oldest first. */
export async function ticketsOf(world: World, name: string): Promise<{ key: string; kv: KeyValue }[]> {
  const { kvs } = await world.store.get(prefix(`conclave/lock/${encodeURIComponent(name)}/`), {
    sort: ['create', 'ascend'],
  });
  return kvs.map((kv) => ({ key: Buffer.from(kv.key).toString(), kv }));
}
