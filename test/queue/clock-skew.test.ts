import { describe, expect, it } from 'vitest';
import type { Queue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { isFormat2 } from '../support/queue-format.js';
import { expectNothing } from './pair.js';

const minute = 60_000;
const limitMs = 30 * minute;

// guarantees.md: clock-skew
describe.each([-1, 1])('a wait of five minutes, with a clock that is off by %i minute', (skew) => {
  const delayMs = 5 * minute;
  const debounce = { id: 'a', replace: true, delayMs };

  async function minutesUntilJob(world: World, queue: Queue): Promise<number> {
    await (await world.run(queue.receive(), { limitMs })).ack();
    return Math.round(world.now() / minute);
  }

  async function startMaintenance(world: World, queue: Queue): Promise<void> {
    await (isFormat2() ? expectNothing(queue) : queue.schedule('yearly', '0 0 1 7 *'));
    await world.advance(1_000);
  }

  it.each<[string, (producer: Queue, worker: Queue, world: World) => Promise<unknown>]>([
    [
      'a dependent',
      async (producer, worker) => {
        await producer.enqueueFlow([
          { id: 'a', value: 1 },
          { id: 'b', value: 2, after: ['a'], delayMs },
        ]);
        await (await worker.receive()).ack();
      },
    ],
    [
      'a next run',
      async (producer, worker) => {
        await producer.enqueue(1, { id: 'a' });
        const job = await worker.receive();
        await producer.enqueue(2, debounce);
        await job.ack();
      },
    ],
    [
      'maxWaitMs',
      async (producer, _, world) => {
        await producer.enqueue(1, { ...debounce, maxWaitMs: delayMs });
        await world.advance(1_000);
        await producer.enqueue(2, { ...debounce, maxWaitMs: delayMs });
      },
    ],
    ['a new schedule', (producer) => producer.schedule('s', { everyMs: delayMs })],
  ])("is off by the producer's skew for %s", async (_, enqueue) => {
    await using world = await World.open();
    const [worker, producer] = [(await world.client()).queue('q'), await world.client()];
    await startMaintenance(world, worker);
    world.jumpWall(producer, skew * minute);

    await enqueue(producer.queue('q'), worker, world);

    expect(await minutesUntilJob(world, worker)).toBe(5 + skew);
  });

  it("is off by the producer's skew if maintenance starts later", async () => {
    await using world = await World.open();
    const producer = await world.client();
    world.jumpWall(producer, skew * minute);

    await producer.queue('q').enqueue(1, { delayMs });

    expect(await minutesUntilJob(world, (await world.client()).queue('q'))).toBe(5 + skew);
  });

  it('changes if the clock of the maintenance process jumps', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue(1, { delayMs });
    await startMaintenance(world, queue);

    world.jumpWall(client, skew * minute);

    expect(await minutesUntilJob(world, queue)).toBe(5 - skew);
  });
});
