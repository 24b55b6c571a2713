import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ClosedError, type Conclave } from '../../../src/index.js';
import { relayOutbox } from '../../../src/integrations/outbox/index.js';
import { World } from '../../../src/testing/index.js';

const untilStopped = ({ signal }: { signal: AbortSignal }): Promise<unknown> => once(signal, 'abort');

/** Replaces vitest's listeners for this test. The result lists the unhandled rejections so far. */
function recordUnhandled(): () => Promise<unknown[]> {
  const errors: unknown[] = [];
  const listeners = process.listeners('unhandledRejection');
  process.removeAllListeners('unhandledRejection').on('unhandledRejection', (error) => errors.push(error));
  onTestFinished(() => {
    process.removeAllListeners('unhandledRejection');
    for (const listener of listeners) process.on('unhandledRejection', listener);
  });
  return async () => {
    await new Promise(setImmediate);
    return errors;
  };
}

/** `options` are for tests of invalid arguments. */
const calls: Record<string, (client: Conclave, options?: object) => Promise<void>> = {
  work: (client, options) => client.queue('jobs').work(untilStopped, options),
  lead: (client, options) => client.election('leader').lead(untilStopped, options),
  'shards.run': (client, options) =>
    client
      .group('workers')
      .shards(2)
      .run((_, hold) => untilStopped(hold), options),
  relayOutbox: (client, options) =>
    relayOutbox({
      name: 'mails',
      queue: client.queue('mails'),
      read: () => [],
      remove: () => {},
      ...options,
    }),
};

describe.each(Object.entries(calls))('%s, not awaited', (_, start) => {
  it('rejects with a handled ClosedError on close, whether starting, running or waiting', async () => {
    await using world = await World.open();
    const unhandled = recordUnhandled();
    const [active, standby] = [await world.client(), await world.client()];
    await world.run(active.queue('jobs').enqueue('job'));
    const started = [start(active)];
    await world.advance(1_000);
    started.push(start(standby));
    await world.advance(1_000);
    const starting = await world.client();
    started.push(start(starting));

    await world.run(Promise.all([starting.close(), standby.close(), active.close()]));
    await world.settle();
    expect(await unhandled()).toEqual([]);
    for (const call of started) await expect(call).rejects.toThrow(ClosedError);
  });

  it('rejects with a handled ClosedError when the parent of its Conclave closes', async () => {
    await using world = await World.open();
    const unhandled = recordUnhandled();
    const parent = await world.client();
    const call = start(parent.inNamespace('other'));
    await world.advance(1_000);

    await world.run(parent.close());
    await world.settle();
    expect(await unhandled()).toEqual([]);
    await expect(call).rejects.toThrow(ClosedError);
  });

  it('is handled if it starts during close, but not if it starts afterwards', async () => {
    await using world = await World.open();
    const unhandled = recordUnhandled();
    const client = await world.client();
    void client.mutex('payment').run(() => world.sleep(client, 1_000));
    await world.settle();

    const closing = client.close();
    const during = start(client);
    await world.run(closing);
    expect(await unhandled()).toEqual([]);
    await expect(during).rejects.toThrow(ClosedError);

    void start(client);
    expect(await unhandled()).toEqual([expect.any(ClosedError)]);
  });

  it('reports an invalid option as an unhandled rejection, and does not throw', async () => {
    await using world = await World.open();
    const unhandled = recordUnhandled();
    void start(await world.client(), { unknown: true });
    expect(await unhandled()).toEqual([expect.any(TypeError)]);
  });
});

it('relayOutbox without options rejects, and does not throw', async () => {
  await expect(relayOutbox(undefined as never)).rejects.toThrow(TypeError);
});

it('an error that a callback throws during close stays unhandled', async () => {
  await using world = await World.open();
  const unhandled = recordUnhandled();
  const client = await world.client();
  const error = new Error('cleanup failed');
  void client.election('leader').lead(async (leadership) => {
    await untilStopped(leadership);
    throw error;
  });
  await world.settle();

  await world.run(client.close());
  expect(await unhandled()).toEqual([error]);
});

it('the ClosedError of another Conclave stays unhandled', async () => {
  await using world = await World.open();
  const unhandled = recordUnhandled();
  const [client, other] = [await world.client(), await world.client()];
  await world.run(other.close());

  void client.election('leader').lead(() => other.mutex('m').acquire());
  await world.settle();
  expect(await unhandled()).toEqual([expect.any(ClosedError)]);
});
