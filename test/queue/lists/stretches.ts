import { expect } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { type Conclave, prefix, type Queue } from '../../../src/index.js';
import { countOf } from '../../../src/queue/lists/stretch.js';
import { listIn } from '../../../src/queue/lists/values.js';
import type { World } from '../../../src/testing/index.js';
import { leftoverKeys } from '../stored.js';

export const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

/** Enqueues one stretch, whose values are its offsets. @returns the ids */
export async function enqueue(queue: Queue, count: number): Promise<string[]> {
  return (await queue.enqueueAll(upTo(count).map((value) => ({ value })))).map(({ id }) => id);
}

/** Completes all jobs, and asserts that they leave no key. @returns their values */
export async function drain(world: World, queue: Queue): Promise<unknown[]> {
  const values: unknown[] = [];
  await world.run(queue.work(({ value }) => void values.push(value), { untilEmpty: true }));
  await world.advance(1_000);
  expect(await leftoverKeys(world)).toEqual([]);
  return values;
}

/** Returns the number of entries in each list, offer or run below a prefix of `live/`. */
export async function sizesOf(world: World, start: string): Promise<number[]> {
  const { kvs } = await world.store.get(prefix(`conclave/queue/q/live/${start}`));
  return kvs.map((kv) => countOf(listIn(kv)!.stretches));
}

export function mirrorLoads(world: World, client: Conclave): number {
  return world
    .calls(client)
    .filter((call) => call.method === 'get' && toText(call.request.range.key).endsWith('/limits/')).length;
}
