import { describe, expect, it } from 'vitest';
import { type Latch, type Op, remove, toText } from '../../src/index.js';
import { type RequestTo, World } from '../../src/testing/index.js';
import { opened, watched } from '../lock/wait-queues.js';
import { outcome } from '../lock/observe.js';
import { keysBelow } from './parties.js';

async function arrive(latch: Latch, from: number, to: number): Promise<void> {
  for (let id = from; id < to; id++) await latch.arrive(String(id));
}

function putsIn(ops: readonly Op[]): readonly string[] {
  return ops.flatMap((op) =>
    op.kind === 'txn' ? putsIn(op.then) : op.kind === 'put' ? [toText(op.key)] : [],
  );
}

// guarantees.md: latch-open
describe('a waiter at a latch that opens and is reset', () => {
  it.each([0, 1, 20])(
    'passes if that happens between its read and its watch, after %i arrivals',
    async (arrived) => {
      await using world = await World.open();
      const [a, b] = [await opened(world), await opened(world)];
      const count = arrived + 1;
      const latch = a.latch('l', { count });
      await arrive(latch, 0, arrived);
      world.latency(b, { requestMs: 10, replyMs: 10 });
      const waiting = outcome(b.latch('l', { count }).wait());
      await world.advance(15);

      await arrive(latch, arrived, count);
      await latch.reset();

      expect(await world.run(waiting, { limitMs: 1_000 })).toBeUndefined();
    },
  );

  it('passes even if the read of a later waiter overtakes the watch, and the later waiter stays', async () => {
    await using world = await World.open();
    const [a, b] = [await opened(world), await opened(world)];
    const latch = a.latch('l', { count: 2 });
    await latch.arrive('1');
    const early = watched(world, b.latch('l', { count: 2 }).wait());
    await world.settle();
    world.breakStreams(b, 'watch');
    await latch.arrive('2');
    await latch.reset();
    await latch.arrive('1');

    const late = watched(world, b.latch('l', { count: 2 }).wait());
    await world.advance(5_000);

    expect([early.isResolved, late.isResolved]).toEqual([true, false]);
    await latch.arrive('2');
    await world.run(late.promise);
    await latch.reset();
  });

  it('does not pass if that happened before its call', async () => {
    await using world = await World.open();
    const [a, b] = [await opened(world), await opened(world)];
    const latch = a.latch('l', { count: 1 });
    const early = watched(world, b.latch('l', { count: 1 }).wait());
    await world.settle();
    world.breakStreams(b, 'watch');
    await latch.arrive();
    await latch.reset();

    const late = outcome(b.latch('l', { count: 1 }).wait({ timeoutMs: 5_000 }));

    expect(await world.run(late)).toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(early.isResolved).toBe(true);
  });

  it('passes even if its read returns after the read of a later waiter', async () => {
    await using world = await World.open();
    const [a, b] = [await opened(world), await opened(world)];
    const latch = a.latch('l', { count: 1 });
    world.delayReply(b, { method: 'txn', ms: 100 });
    const early = watched(world, b.latch('l', { count: 1 }).wait());
    await world.settle();
    await latch.arrive();
    await latch.reset();

    await world.run(outcome(b.latch('l', { count: 1 }).wait({ timeoutMs: 1_000 })));

    expect(early.isResolved).toBe(true);
  });
});

describe('a latch', () => {
  it('rejects a waiter if it is created and reset without opening', async () => {
    await using world = await World.open();
    const [a, b] = [await opened(world), await opened(world)];
    const latch = a.latch('l', { count: 2 });
    world.latency(b, { requestMs: 10, replyMs: 10 });
    const waiting = outcome(b.latch('l', { count: 2 }).wait());
    await world.advance(15);

    await latch.arrive();
    await latch.reset();

    expect(await world.run(waiting, { limitMs: 1_000 })).toMatchObject({ code: 'CONFLICT' });
  });

  it('is looked up once for arrivals through many objects', async () => {
    await using world = await World.open();
    const a = await opened(world);
    const before = world.calls(a).length;

    await world.run(Promise.all(Array.from({ length: 20 }, () => a.latch('l', { count: 20 }).arrive())));

    const sent = world.calls(a).slice(before);
    const ops = sent.flatMap(({ request }) => ('then' in request ? putsIn(request.then) : []));
    expect(ops.filter((key) => key.endsWith('/count'))).toHaveLength(1);
    await a.latch('l', { count: 20 }).reset();
  });

  it('starts from zero after an operator deletes its count', async () => {
    await using world = await World.open();
    const latch = (await opened(world)).latch('l', { count: 3 });
    await arrive(latch, 0, 2);

    await world.store.txn({ then: [remove('conclave/latch/l/count')] });

    expect(await latch.arrive('0')).toBe(true);
    expect(await latch.remaining()).toBe(2);
    await latch.reset();
  });
});

// guarantees.md: gate-latch-order
describe('calls that are not awaited take effect in call order, even through different objects', () => {
  const puts = ({ then }: RequestTo<'txn'>): boolean =>
    putsIn(then).some((key) => /\/(gate|latch|semaphore)\//.test(key));

  it('at a gate', async () => {
    await using world = await World.open();
    const a = await opened(world);
    world.delayRequest(a, { method: 'txn', where: puts, ms: 100, isSilent: true });

    await world.run(
      Promise.all([a.gate('g').close(), a.gate('g').open(), a.gate('g').close(), a.gate('g').open()]),
    );

    expect(await keysBelow(world, 'conclave/gate/')).toEqual([]);
  });

  it('at a semaphore', async () => {
    await using world = await World.open();
    world.allowKeys('conclave/semaphore/');
    const a = await opened(world);
    world.delayRequest(a, { method: 'txn', where: puts, ms: 100, isSilent: true });

    await world.run(Promise.all([a.semaphore('s').resize(2), a.semaphore('s').resize(1)]));

    expect(await a.semaphore('s').inspect()).toMatchObject({ limit: 1 });
  });

  it('at a latch', async () => {
    await using world = await World.open();
    const a = await opened(world);
    const latch = (): Latch => a.latch('l', { count: 3 });
    world.delayRequest(a, { method: 'txn', where: puts, ms: 100, isSilent: true });

    await world.run(
      Promise.all([latch().arrive('1'), latch().arrive('2'), latch().reset(), latch().arrive('3')]),
    );

    expect(await keysBelow(world, 'conclave/latch/l/arrived/')).toEqual(['3']);
    await latch().reset();
  });

  it('so that a read sees an earlier reset', async () => {
    await using world = await World.open();
    const latch = (await opened(world)).latch('l', { count: 1 });
    await latch.arrive();

    const [, waited, remaining] = await world.run(
      Promise.all([latch.reset(), outcome(latch.wait({ timeoutMs: 0 })), latch.remaining()]),
    );

    expect(waited).toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(remaining).toBe(1);
  });

  it('except that arrivals do not wait for each other', async () => {
    await using world = await World.open();
    const a = await opened(world);
    const latch = a.latch('l', { count: 20 });
    world.latency(a, { requestMs: 100 });

    await world.run(Promise.all(Array.from({ length: 20 }, () => latch.arrive())), { limitMs: 1_500 });

    await world.run(latch.reset());
  });
});
