import { expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { restore } from '../../evidence/simulation/restore.js';

it('a worker announces its capacity again if a restore has reverted it', async () => {
  await using world = await World.open({ trace: false });
  const stop = new AbortController();
  const { signal } = stop;
  const clients: Conclave[] = [];
  const running = [0, 0, 0];
  const startWorker = async (index: number, concurrency: number): Promise<void> => {
    const client = (clients[index] ??= await world.client());
    const handler = async (): Promise<void> => {
      running[index]!++;
      await world.sleep(client, 600_000, { signal }).catch(() => {});
    };
    void client.queue('q').work(handler, { concurrency, signal });
    await world.advance(1_000);
  };
  for (const index of running.keys()) await startWorker(index, 1);
  const snapshot = world.engine.image();
  await startWorker(2, 3);

  restore(world, snapshot);
  await world.advance(30_000);
  await (await world.client()).queue('q').enqueueAll(Array.from({ length: 6 }, (_, value) => ({ value })));
  await world.advance(100);
  const started = [...running];
  stop.abort();

  expect(started).toEqual([1, 1, 4]);
});
