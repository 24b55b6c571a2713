import { describe, expect, it, vi } from 'vitest';
import type { Conclave, WorkOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

describe.each(['work', 'prefetch', 'workBatches'])('an async onError of %s', (way) => {
  /** Starts a worker on two jobs, each of which fails after 100 ms. */
  async function start(world: World, onError: (client: Conclave) => unknown, others: WorkOptions = {}) {
    const client = await world.client();
    const queue = client.queue('q', { attempts: 1 });
    await queue.enqueueAll([{ value: 1 }, { value: 2 }]);
    const fail = () => world.sleep(client, 100).then(() => Promise.reject(new Error('declined')));
    const options = { ...others, onError: () => onError(client) };
    const working =
      way === 'workBatches'
        ? queue.workBatches(fail, { ...options, maxBatchSize: 1 })
        : queue.work(fail, { ...options, prefetch: way === 'prefetch' ? 1 : 0 });
    await world.advance(50);
    return { client, queue, working };
  }

  it('holds up no job, and its rejection becomes a warning', async () => {
    using warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    await using world = await World.open();
    const { queue } = await start(world, async (client) => {
      await world.sleep(client, 2_000);
      throw new Error('cannot record it');
    });

    await world.advance(500);
    expect(await queue.inspect()).toMatchObject({ dead: 2 });
    await world.advance(2_000);
    expect(String(warn.mock.calls[0]?.[0])).toContain('onError rejected');
  });

  it.each([3_000, 1_000])('is awaited by a shutdown for at most %i ms', async (drainTimeoutMs) => {
    using _warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    await using world = await World.open();
    let isWritten = false;
    const onError = (client: Conclave) => world.sleep(client, 2_000).then(() => (isWritten = true));
    const { client } = await start(world, onError, { drainTimeoutMs });

    await world.run(client.shutdown());

    expect(isWritten).toBe(drainTimeoutMs > 2_000);
    await world.advance(2_000);
  });

  it.each(['close', 'shutdown'] as const)('can await %s during a shutdown', async (call) => {
    await using world = await World.open();
    let isDone = false;
    const { client } = await start(world, (client) => client[call](), { concurrency: 2 });

    void client.shutdown().then(() => (isDone = true));
    await world.advance(500);

    expect(isDone).toBe(true);
  });

  it.each(['close', 'shutdown', 'work'] as const)('can await %s', async (call) => {
    await using world = await World.open();
    const stop = new AbortController();
    let isDone = false;
    const onError = async (client: Conclave): Promise<void> => {
      if (call === 'work') stop.abort();
      await (call === 'work' ? working : client[call]());
      isDone = true;
    };
    const { working } = await start(world, onError, { signal: stop.signal });

    await world.advance(500);

    expect(isDone).toBe(true);
  });
});
