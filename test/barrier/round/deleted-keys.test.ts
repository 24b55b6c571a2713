import { describe, expect, it } from 'vitest';
import { type Conclave, prefix } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { opened, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { arrivals, doubleAt, keysBelow } from '../parties.js';

const ttlMs = 60_000;

const codeOf = (result: unknown): string => (result as { code?: string } | undefined)?.code ?? 'ok';

/** Deletes the first key under `start`, or all keys of the barrier if `part` is empty. */
async function removeIn(world: World, barrier: string, part: string): Promise<void> {
  const [rest] = await keysBelow(world, barrier + part);
  expect(rest).toBeDefined();
  await world.store.remove(part === '' ? prefix(barrier) : barrier + part + rest!);
}

// guarantees.md: barrier-deleted
describe.each(arrivals)('while parties wait at a %s barrier, an operator deletes', (kind, arrive) => {
  it.each([
    ['in/', ['BROKEN_BARRIER', 'CONFLICT']],
    ['left', ['ok', 'ok']],
    ['', ['CONFLICT', 'CONFLICT']],
  ])('"%s"', async (part, codes) => {
    await using world = await World.open();
    const [a, b] = [await opened(world, ttlMs), await opened(world, ttlMs)];
    const waiting = Promise.all([a, b].map((client) => outcome(arrive(client, 3))));
    await world.settle();

    await removeIn(world, `conclave/${kind}-barrier/b/`, part);

    await world.advance(1_000);
    void outcome(arrive(a, 3));
    expect((await world.run(waiting)).map(codeOf).sort()).toEqual(codes);
  });
});

// guarantees.md: barrier-deleted
describe('while one party is inside a double barrier and one is leaving, an operator deletes', () => {
  async function halfLeft(world: World) {
    const barrier = (client: Conclave) => client.doubleBarrier('b', { parties: 2 });
    const [a, b] = [barrier(await opened(world, ttlMs)), barrier(await opened(world, ttlMs))];
    const [mine, theirs] = await world.run(Promise.all([a.enter(), b.enter()]));
    const leaving = watched(world, outcome(mine.leave()));
    await world.settle();
    return { a, b, leaving, theirs };
  }

  it.each([
    ['in/', ['BROKEN_BARRIER', 'CONFLICT']],
    ['leave/', ['CONFLICT', 'BROKEN_BARRIER']],
    ['out/', ['ok', 'ok']],
    ['left', ['ok', 'ok']],
    ['', ['CONFLICT', 'CONFLICT']],
  ])('"%s"', async (part, codes) => {
    await using world = await World.open();
    const { a, b, leaving, theirs } = await halfLeft(world);

    await removeIn(world, doubleAt('b'), part);

    await world.advance(1_000);
    const results = await world.run(Promise.all([leaving.promise, outcome(theirs.leave())]));
    expect(results.map(codeOf)).toEqual(codes);
    await world.run(Promise.all([a.run(() => {}), b.run(() => {})]));
    await world.advance(1_000);
    expect(await keysBelow(world, doubleAt('b'))).toEqual([]);
  });

  it('the outcome, and a new party still cannot enter', async () => {
    await using world = await World.open();
    const { a, theirs } = await halfLeft(world);

    await removeIn(world, doubleAt('b'), 'out/');

    expect(await world.run(outcome(a.enter()))).toMatchObject({ code: 'CONFLICT' });
    await world.run(theirs.leave());
  });
});
