import { describe, expect, it } from 'vitest';
import type { BarrierEntry } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { networkFaults, opened, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { doubleAt, isLeave, isProposal, keysBelow } from '../parties.js';

const ttlMs = 60_000;

async function members(world: World, count: number) {
  const all = [];
  for (let i = 0; i < count; i++) {
    const client = await opened(world, ttlMs);
    all.push({ client, barrier: client.doubleBarrier('b', { parties: count }) });
  }
  return all;
}

type Member = Awaited<ReturnType<typeof members>>[number];

async function inside(world: World, count: number): Promise<(Member & { pass: BarrierEntry })[]> {
  const all = await members(world, count);
  const passes = await world.run(Promise.all(all.map(({ barrier }) => barrier.enter())));
  return all.map((member, i) => ({ ...member, pass: passes[i]! }));
}

/** Asserts that the barrier still works and that no keys remain. */
async function expectClean(world: World, all: readonly Member[]): Promise<void> {
  await world.advance(30_000);
  expect(await keysBelow(world, doubleAt('b'))).toEqual([]);
  await world.run(Promise.all(all.map(({ barrier }) => barrier.run(() => {}))));
  await world.advance(30_000);
  expect(await keysBelow(world, doubleAt('b'))).toEqual([]);
}

describe.each(networkFaults)('a request %s', (_, inject) => {
  it('counts a departure once, and all parties leave', async () => {
    await using world = await World.open();
    const all = await inside(world, 2);
    const [a, b] = all as [(typeof all)[0], (typeof all)[0]];
    const fault = inject(world, a.client, { method: 'txn', where: isLeave });

    await world.run(Promise.all([a.pass.leave(), b.pass.leave()]));

    expect(fault.hasFired).toBe(true);
    await expectClean(world, all);
  });

  it('lets all parties leave if it is the proposal, and does not affect a later round', async () => {
    await using world = await World.open();
    const all = await inside(world, 3);
    const [a, b, c] = all as [(typeof all)[0], (typeof all)[0], (typeof all)[0]];
    const leaving = [a.pass.leave(), b.pass.leave()];
    await world.settle();
    const fault = inject(world, c.client, { method: 'txn', where: isProposal });

    await world.run(Promise.all([...leaving, c.pass.leave()]));

    expect(fault.hasFired).toBe(true);
    await expectClean(world, all);
  });
});

describe('a round inside a double barrier', () => {
  // guarantees.md: round-closed
  it('reports an unobserved crash on leave, and names only the crashed party', async () => {
    await using world = await World.open();
    const all = await inside(world, 4);
    const [a, b, c, d] = all as [(typeof all)[0], (typeof all)[0], (typeof all)[0], (typeof all)[0]];

    await world.expireSession(b.client);

    expect(b.pass.signal.reason).toMatchObject({ code: 'SESSION_LOST' });
    expect(await outcome(b.pass.leave())).toMatchObject({ code: 'SESSION_LOST' });
    const broken = { code: 'BROKEN_BARRIER', party: 'client-2', key: b.pass.key };
    // Leave sequentially. A party that saw the break and left must not be reported as crashed.
    for (const { pass } of [a, d, c]) expect(await world.run(outcome(pass.leave()))).toMatchObject(broken);
    await expectClean(world, all);
  });

  it('breaks for waiting and later parties if a party loses its session while leaving', async () => {
    await using world = await World.open();
    const all = await inside(world, 3);
    const [a, b, c] = all as [(typeof all)[0], (typeof all)[0], (typeof all)[0]];
    const first = outcome(a.pass.leave());
    const second = outcome(b.pass.leave());
    await world.settle();

    await world.expireSession(a.client);

    expect(await first).toMatchObject({ code: 'SESSION_LOST' });
    expect(await world.run(second)).toMatchObject({ code: 'BROKEN_BARRIER', party: 'client-1' });
    expect(await world.run(outcome(c.pass.leave()))).toMatchObject({
      code: 'BROKEN_BARRIER',
      party: 'client-1',
    });
    await expectClean(world, all);
  });

  // guarantees.md: round-closed
  it('includes a party that crashed after the round tripped but before it was notified', async () => {
    await using world = await World.open();
    world.allowKeys(doubleAt('b'));
    const [a, b] = await members(world, 2);
    void outcome(a!.barrier.enter());
    await world.settle();
    world.partition(a!.client);
    const pass = await world.run(b!.barrier.enter());
    world.crash(a!.client);
    expect(await outcome(b!.barrier.enter())).toMatchObject({ code: 'CONFLICT' });
    const leaving = watched(world, outcome(pass.leave()));
    await world.settle();
    expect(leaving.isResolved).toBe(false);

    await world.advance(ttlMs + 2_000);

    expect(await leaving.promise).toMatchObject({ code: 'BROKEN_BARRIER', party: 'client-1' });
    await world.advance(1_000);
    expect(await keysBelow(world, doubleAt('b'))).toEqual([]);
  });

  it('lets the other parties leave if the last one crashes before it proposes the outcome', async () => {
    await using world = await World.open();
    const all = await inside(world, 2);
    const [a, b] = all as [(typeof all)[0], (typeof all)[0]];
    const client = await opened(world, ttlMs);
    const leaving = a.pass.leave();
    await world.settle();
    world.onProbe('barrier.propose', () => world.crash(b.client), { client: b.client });
    void b.pass.leave();
    await world.advance(500);
    await leaving;
    await world.advance(ttlMs + 2_000);
    // The next round removes the key that the crashed party left behind.
    expect(await keysBelow(world, doubleAt('b'))).toHaveLength(1);
    const again = client.doubleBarrier('b', { parties: 2 });
    await world.run(Promise.all([again.run(() => {}), a.barrier.run(() => {})]));
    await world.advance(30_000);
    expect(await keysBelow(world, doubleAt('b'))).toEqual([]);
  });

  it('completes despite compactions, broken streams and lagging watches', async () => {
    await using world = await World.open();
    const all = await inside(world, 2);
    const [a, b] = all as [(typeof all)[0], (typeof all)[0]];
    const leaving = a.pass.leave();
    await world.settle();
    world.lagWatches(a.client, 2_000);
    world.partition(a.client, { refuses: true });
    const other = b.pass.leave();
    await world.advance(100);
    world.compactUnderWatches(a.client);
    world.heal(a.client);
    await world.advance(5_000);
    await Promise.all([leaving, other]);
    world.lagWatches(a.client, 0);
    await expectClean(world, all);
  });

  // guarantees.md: round-closed
  it('aborts the signal of a party whose Conclave closes, and close waits for the callback', async () => {
    await using world = await World.open();
    const [a, b] = await members(world, 2);
    let finish = (): void => {};
    let seen: BarrierEntry | undefined;
    const running = outcome(
      a!.barrier.run(async (pass) => {
        seen = pass;
        await new Promise<void>((resolve) => (finish = resolve));
      }),
    );
    const other = await world.run(b!.barrier.enter());
    await world.settle();
    const closing = watched(world, a!.client.close());
    await world.settle();

    expect(seen?.signal.reason).toMatchObject({ code: 'CLOSED' });
    expect(closing.isResolved).toBe(false);
    expect(await keysBelow(world, `${doubleAt('b')}in/`)).toHaveLength(2);
    finish();
    await world.run(closing.promise);

    expect(await running).toMatchObject({ code: 'CLOSED' });
    expect(await outcome(other.leave())).toMatchObject({ code: 'BROKEN_BARRIER', party: 'client-1' });
    await world.advance(1_000);
    expect(await keysBelow(world, doubleAt('b'))).toEqual([]);
  });

  it('reports a deleted ticket to its owner and to the other parties', async () => {
    await using world = await World.open();
    const all = await inside(world, 2);
    const [a, b] = all as [(typeof all)[0], (typeof all)[0]];
    await world.store.remove(a.pass.key);
    expect(await world.run(outcome(a.pass.leave()))).toMatchObject({ code: 'CONFLICT' });
    expect(await world.run(outcome(b.pass.leave()))).toMatchObject({
      code: 'BROKEN_BARRIER',
      key: a.pass.key,
    });
    await expectClean(world, all);
  });

  it('treats a party that leaves while etcd is over quota as crashed', async () => {
    await using world = await World.open();
    const all = await inside(world, 2);
    const [a, b] = all as [(typeof all)[0], (typeof all)[0]];
    world.engine.noSpace = true;
    expect(await world.run(outcome(a.pass.leave()))).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    world.engine.noSpace = false;
    await world.advance(5_000);
    expect(await keysBelow(world, `${doubleAt('b')}in/`)).toHaveLength(1);
    expect(await world.run(outcome(b.pass.leave()))).toMatchObject({
      code: 'BROKEN_BARRIER',
      key: a.pass.key,
    });
    await expectClean(world, all);
  });

  it('rejects an extra party once all have arrived, even before it trips', async () => {
    await using world = await World.open();
    const all = await members(world, 2);
    const [a, b] = all as [Member, Member];
    const first = a.barrier.enter();
    await world.settle();
    world.latency(b.client, { requestMs: 50 });
    const second = b.barrier.enter();
    await world.advance(60); // b has arrived, and its proposal to trip the round is in flight
    const third = watched(world, outcome(a.barrier.enter()));
    await world.settle();
    expect(third.isResolved).toBe(true);
    expect(await third.promise).toMatchObject({ code: 'CONFLICT' });
    const passes = await world.run(Promise.all([first, second]));
    world.latency(b.client, {});
    await world.run(Promise.all(passes.map((pass) => pass.leave())));
    await expectClean(world, all);
  });

  // guarantees.md: round-closed
  it('cannot be joined, and is unaffected by attempts to join', async () => {
    await using world = await World.open();
    const all = await inside(world, 2);
    const [a, b] = all as [(typeof all)[0], (typeof all)[0]];
    const tries = [a, b, a].map(({ barrier }) => outcome(barrier.enter()));
    for (const each of tries) expect(await world.run(each)).toMatchObject({ code: 'CONFLICT' });
    await world.run(Promise.all([a.pass.leave(), b.pass.leave()]));
    await expectClean(world, all);
  });
});
