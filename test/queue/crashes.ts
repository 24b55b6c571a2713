import type { Conclave, Delivery } from '../../src/index.js';
import type { World } from '../../src/testing/index.js';

/** Enqueues jobs, and lets a worker crash once with all of them. */
export async function crashWith(
  world: World,
  ids: readonly string[],
  { name = 'q', ...options }: { name?: string; group?: string | undefined } = {},
): Promise<void> {
  const doomed = await world.client({ sessionTtlMs: 3_000 });
  const queue = doomed.queue(name);
  await queue.enqueueAll(ids.map((id) => ({ id, value: null, ...options })));
  await world.run(Promise.all(ids.map(() => queue.receive())));
  world.crash(doomed);
}

/** Returns a handler that takes `ms`, the ids that were running whenever it started, and the start times. */
export function recorder(
  world: World,
  client: Conclave,
  ms: number,
): { handler: (delivery: Delivery) => Promise<void>; seen: string[]; startedAt: Record<string, number> } {
  const running = new Set<string>();
  const seen: string[] = [];
  const startedAt: Record<string, number> = {};
  const handler = async ({ id, signal }: Delivery) => {
    seen.push([...running.add(id)].join());
    startedAt[id] = world.now();
    await world.sleep(client, ms, { signal }).finally(() => running.delete(id));
  };
  return { handler, seen, startedAt };
}

export const named = (count: number, start = 'j'): string[] =>
  Array.from({ length: count }, (_, i) => `${start}${i}`);
export const jobsOf = (ids: readonly string[]): { id: string; value: null }[] =>
  ids.map((id) => ({ id, value: null }));
