import { describe, expect, it, vi } from 'vitest';
import type { Conclave } from '../../src/index.js';
import type { OpResult } from '../../src/store/model/results.js';
import { World } from '../../src/testing/index.js';
import { isProposal } from './parties.js';

interface Cost {
  /** The number of key-value pairs that etcd returned. */
  readonly read: number;
  /** The number of keys and values that were decoded. */
  readonly decoded: number;
  readonly requests: number;
}

function keysIn(results: readonly OpResult[]): number {
  return results.reduce((sum, result) => {
    if (result.kind === 'get') return sum + result.kvs.length;
    return result.kind === 'txn' ? sum + keysIn(result.responses) : sum;
  }, 0);
}

/** Measures the cost of one round with `count` parties in a single process. */
async function costOf(
  count: number,
  meet: (client: Conclave, count: number) => Promise<unknown>,
): Promise<Cost> {
  await using world = await World.open();
  const client = await world.client();
  await client.mutex('opens the session').run(() => {});
  let read = 0;
  const execute = world.engine.execute.bind(world.engine);
  world.engine.execute = ((method, request) => {
    const answer = execute(method, request);
    if (method === 'txn') read += keysIn((answer as { responses: readonly OpResult[] }).responses);
    return answer;
  }) satisfies typeof execute;
  const decode = vi.spyOn(TextDecoder.prototype, 'decode');
  const before = world.calls(client).length;
  await world.run(meet(client, count));
  const decoded = decode.mock.calls.length;
  decode.mockRestore();
  return { read, decoded, requests: world.calls(client).length - before };
}

describe('parties in a single process', () => {
  it.each([
    [
      'a cyclic barrier',
      (client: Conclave, parties: number) =>
        Promise.all(Array.from({ length: parties }, () => client.cyclicBarrier('b', { parties }).wait())),
    ],
    [
      'a double barrier',
      (client: Conclave, parties: number) =>
        Promise.all(
          Array.from({ length: parties }, () => client.doubleBarrier('b', { parties }).run(() => {})),
        ),
    ],
  ])('have a constant cost per party at %s #barrier-29', async (_, meet) => {
    const few = await costOf(10, meet);
    const many = await costOf(80, meet);

    expect(few.requests).toBeGreaterThan(10);
    expect(many.requests).toBeLessThanOrEqual(8 * few.requests);
    expect(many.read).toBeLessThanOrEqual(8 * few.read);
    // Group commit also decodes keys, except those of the first requests, which are sent alone.
    expect(many.decoded).toBeLessThanOrEqual(8.5 * few.decoded);
  });

  it('do not all propose the outcome while the proposal of the last party is in flight #barrier-30', async () => {
    await using world = await World.open();
    const client = await world.client();
    const parties = 50;
    const all = Array.from({ length: parties }, () => client.cyclicBarrier('b', { parties }).wait());
    world.onProbe('barrier.propose', () => world.latency(client, { requestMs: 1_000 }), { client });

    await world.run(Promise.all(all));

    const proposals = world
      .calls(client)
      .filter(({ method, request }) => method === 'txn' && isProposal(request)).length;
    expect(proposals).toBe(1);
  });
});
