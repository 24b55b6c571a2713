import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';

/** Covers the calls that accept a signal and run until it aborts. */
it('one shutdown signal aborts any number of calls, and has a single listener', async () => {
  await using world = await World.open();
  const client = await world.client();
  const other = await world.client();
  const hold = await other.mutex('taken').acquire();
  const shutdown = new AbortController();
  const { signal } = shutdown;
  const drain = async (events: AsyncIterable<unknown>): Promise<void> => {
    for await (const event of events) expect(event).toBeDefined();
  };
  const nothing = (): void => {};

  const calls = Array.from({ length: 12 }, (_, i) => [
    client.mutex('taken').acquire({ signal }),
    client.mutex('taken').run(nothing, { signal }),
    client.queue(`work ${i}`).work(nothing, { signal }),
    client.queue(`receive ${i}`).receive({ signal }),
    drain(client.queue(`events ${i}`).events({ signal })),
    client.election('leader').lead(nothing, { signal }),
    drain(client.election('leader').observe({ signal })),
    client.latch(`latch ${i}`, { count: 2 }).wait({ signal }),
    drain(client.store.watch(`key ${i}`, { signal })),
  ]).flat();
  const settled = Promise.allSettled(calls);
  await world.settle();

  expect(getEventListeners(signal, 'abort')).toHaveLength(1);
  shutdown.abort(new Error('shutdown'));
  await world.run(settled);
  expect(getEventListeners(signal, 'abort')).toHaveLength(0);
  await hold.release();
});
