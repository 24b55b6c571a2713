import { describe, expect, it } from 'vitest';
import type { Conclave, Rate } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

const perMs = 10_000;
const short = { max: 10, perMs };
const long = { max: 10, perMs: 100 * perMs };

/** Takes tokens until the client closes, and returns the growing list of their times. */
function keepTaking(world: World, client: Conclave, rate: Rate, tokens = 1): number[] {
  const times: number[] = [];
  const take = async (): Promise<never> => {
    for (;;) {
      await client.rateLimiter('api', rate).take({ tokens });
      times.push(...Array<number>(tokens).fill(world.now()));
    }
  };
  take().catch(() => {});
  return times;
}

function mostInWindow(times: readonly number[], windowMs: number): number {
  return Math.max(...times.map((from) => times.filter((at) => at >= from && at < from + windowMs).length));
}

describe.each(['closed', 'crashed', 'waiting'] as const)(
  'after a process with another rate is %s',
  (fate) => {
    it.each([
      ['a shorter window', long, short],
      ['a shorter window and a lower max', long, { max: 3, perMs }],
      ['a shorter window and a higher max', long, { max: 30, perMs }],
      ['a lower max', short, { max: 3, perMs }],
      ['a higher max', short, { max: 30, perMs }],
      ['a longer window', { max: 10, perMs: perMs / 5 }, short],
    ])('%s takes effect, and each rate holds', async (_, before, after) => {
      await using world = await World.open({ trace: false });
      const old = await world.client();
      const oldTimes = keepTaking(world, old, before, before.max);
      await world.advance(1_000);
      if (fate === 'closed') await world.run(old.close());
      if (fate === 'crashed') world.crash(old);

      const times = keepTaking(world, await world.client(), after);
      await world.advance(6 * perMs);

      const isShared = fate === 'waiting' && before !== long;
      expect(times.length).toBeGreaterThanOrEqual(isShared ? 3 : 4 * after.max);
      expect(mostInWindow(times, perMs)).toBeLessThanOrEqual(after.max);
      expect(mostInWindow(oldTimes, before.perMs)).toBe(before.max);
      const early = times.filter((at) => at < oldTimes[0]! + Math.min(before.perMs, perMs));
      expect(early.length).toBeLessThanOrEqual(Math.max(0, after.max - before.max));
    });
  },
);

describe('the tokens of a longer window', () => {
  it.each([-1e9, 0, 1e9])('count for one shorter window at a clock offset of %i ms', async (offsetMs) => {
    await using world = await World.open({ trace: false });
    const old = await world.client();
    world.jumpWall(old, offsetMs);
    await world.run(old.rateLimiter('api', long).take({ tokens: 10 }));
    const limiter = (await world.client()).rateLimiter('api', short);

    expect(await limiter.tryTake()).toBe(false);
    await world.advance(perMs - 1);
    expect(await limiter.tryTake()).toBe(false);
    await world.advance(1);
    expect(await limiter.tryTake({ tokens: 10 })).toBe(true);
  });

  it('delay no later process, but still count for longer windows', async () => {
    await using world = await World.open({ trace: false });
    const limiter = async (rate: Rate) => (await world.client()).rateLimiter('api', rate);
    await world.run((await limiter(long)).take({ tokens: 10 }));
    await world.run((await limiter(short)).take());

    expect(await (await limiter(long)).tryTake()).toBe(false);
    expect(await (await limiter({ max: 10, perMs: 2 * perMs })).tryTake()).toBe(false);
    expect(await (await limiter(short)).tryTake({ tokens: 9 })).toBe(true);
  });

  it('count from their last use if their block was still open', async () => {
    await using world = await World.open({ trace: false });
    const old = await world.client();
    const take = () => world.run(old.rateLimiter('api', long).take());
    await take();
    await take(); // the first of a block of two
    const times = keepTaking(world, await world.client(), short, 10);
    await world.advance(perMs / 2);

    await take();
    const usedAt = world.now();
    await world.run(old.close());
    await world.advance(2 * perMs);

    expect(times[0]).toBe(usedAt + perMs);
  });

  it('do not hold up a fleet that waits on standby', async () => {
    await using world = await World.open({ trace: false });
    for (let i = 0; i < 15; i++) keepTaking(world, await world.client(), long);
    await world.advance(1_000);
    const times: number[][] = [];
    for (let i = 0; i < 20; i++) times.push(keepTaking(world, await world.client(), short));

    await world.advance(2.5 * perMs);

    expect(times.map(({ length }) => length)).toEqual(Array(20).fill(1));
  });
});

describe.each(['a deploy', 'an override', 'another override', 'no override'] as const)(
  'a queue that gets a shorter window from %s',
  (change) => {
    it.each([0.5 * perMs, 3 * perMs])('after %i ms counts only its recent starts', async (afterMs) => {
      await using world = await World.open({ trace: false });
      const queue = (await world.client()).queue('q');
      await queue.enqueueAll(Array.from({ length: 30 }, (_, value) => ({ value })));
      const isStored = change === 'another override' || change === 'no override';
      if (isStored) await queue.setLimits({ rate: long });
      const times: number[] = [];
      const work = (client: Conclave, rate: Rate): void =>
        void client.queue('q').work(() => void times.push(world.now()), { rate, concurrency: 3 });
      const old = await world.client();
      work(old, isStored ? short : long);
      await world.advance(afterMs);
      expect(times).toHaveLength(10);

      if (change === 'a deploy') {
        await world.run(old.shutdown());
        work(await world.client(), short);
      } else await queue.setLimits({ rate: change === 'no override' ? null : short });
      await world.advance(Math.max(0, perMs - afterMs) + 1_000);

      expect(times).toHaveLength(20);
      await world.advance(perMs);
      expect(times).toHaveLength(30);
      expect(mostInWindow(times, perMs)).toBe(10);
    });
  },
);
