import { expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;

it('runs a daily schedule on time, with few requests and timers', async () => {
  let steps = 0; // the clock drains after each timer
  const drain = (): Promise<void> => {
    steps++;
    return new Promise((resolve) => setImmediate(resolve));
  };
  await using world = await World.open({ fastForward: true, drain });
  const client = await world.client();
  const queue = client.queue('reports');
  await world.run(queue.schedule('nightly', '0 3 * * *')); // the first use of the cron parser takes no time
  const starts: Date[] = [];
  void queue.work(() => void starts.push(new Date(world.wallNow())));

  await world.advance(dayMs);

  expect(starts).toEqual([new Date('2023-11-15T03:00:00Z')]);
  expect(world.calls(client).length).toBeLessThan(1_000); // about 30,000 without fastForward
  expect(steps).toBeLessThan(60_000); // about 400,000
});

it('keeps a lock held, and passes it on immediately when it is released', async () => {
  await using world = await World.open({ fastForward: true });
  const [holder, waiter] = [await world.client(), await world.client()];
  const held = holder.mutex('m').run(() => world.sleep(holder, dayMs));
  const acquiredAt = waiter.mutex('m').run(() => world.now());

  await world.run(held, { limitMs: dayMs });

  expect(await acquiredAt).toBe(dayMs);
  expect(world.calls(waiter).length).toBeLessThan(500);
});

it.each([500, 1_000, 15_000, 5 * hourMs + 1])(
  'starts a job with a delay of %i ms on time',
  async (delayMs) => {
    await using world = await World.open({ fastForward: true });
    const starts: number[] = [];
    void (await world.client()).queue('q').work(() => void starts.push(world.now()));
    await (await world.client()).queue('q').enqueue(1, { delayMs });

    await world.advance(delayMs + hourMs);

    expect(starts).toEqual([delayMs]);
  },
);

it.each([10_000, 3 * hourMs])('removes an outcome after a keepMs of %i', async (keepMs) => {
  await using world = await World.open({ fastForward: true });
  const queue = (await world.client()).queue('q', { keepMs });
  void queue.work(() => {});
  await queue.enqueue(1, { id: 'a' });

  await world.advance(keepMs - 1);
  expect(await queue.get('a')).toMatchObject({ state: 'completed' });
  await world.advance(keepMs / 2);
  expect(await queue.get('a')).toBeUndefined();
});

it("expires a crashed client's session at its own TTL, although an older lease lasts longer", async () => {
  await using world = await World.open({ fastForward: true });
  const [survivor, crashed] = [await world.client(), await world.client({ sessionTtlMs: 3_000 })];
  await survivor.mutex('other').acquire();
  await crashed.mutex('m').acquire();
  world.crash(crashed);

  expect(await world.run(survivor.mutex('m').run(() => world.now()))).toBe(3_000);
});

it('records a trace only on request', async () => {
  for (const options of [{}, { trace: true }]) {
    await using world = await World.open({ fastForward: true, ...options });
    await (await world.client()).store.get('key');
    expect(world.timeline().length > 0).toBe('trace' in options);
  }
});

it('rejects a value that is not a boolean', () => {
  expect(() => World.open({ fastForward: 'yes' as never })).toThrow(/fastForward/);
});
