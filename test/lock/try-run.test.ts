import { describe, expect, it, vi } from 'vitest';
import { World } from '../../src/testing/index.js';
import { mentioning } from '../support/mentioning.js';
import { exclusiveLocks } from './exclusive-locks.js';
import { outcome } from './observe.js';

describe.each(exclusiveLocks)('tryRun on %s', (_, lock) => {
  it('distinguishes a result of undefined from a skipped callback', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    const skipped = vi.fn();

    const nested = await lock(client).tryRun(() =>
      Promise.all([lock(client).tryRun(skipped), lock(other).tryRun(skipped)]),
    );

    expect(nested).toStrictEqual({ value: [undefined, undefined] });
    expect(skipped).not.toHaveBeenCalled();
    expect(await lock(other).tryRun(() => {})).toStrictEqual({ value: undefined });
  });

  it("releases the lock and rejects with the callback's error", async () => {
    await using world = await World.open();
    const client = await world.client();
    const error = new Error('failed');

    await expect(lock(client).tryRun(() => Promise.reject(error))).rejects.toBe(error);

    expect(await lock(client).tryRun(() => 1)).toEqual({ value: 1 });
  });

  it('reports a loss', async () => {
    await using world = await World.open();
    const client = await world.client();
    const running = outcome(lock(client).tryRun(() => world.sleep(client, 1_000)));
    await world.settle();

    await world.expireSession(client);

    expect(await world.run(running)).toMatchObject({ code: 'HOLD_LOST' });
  });

  it('finishes during a shutdown', async () => {
    await using world = await World.open();
    const client = await world.client();
    const running = lock(client).tryRun(async ({ signal, stopping }) => {
      await world.sleep(client, 1_000);
      return [stopping.aborted, signal.aborted];
    });
    await world.settle();

    await world.run(client.shutdown());

    expect(world.now()).toBe(1_000);
    expect(await running).toEqual({ value: [true, false] });
  });

  it('rejects bad arguments before any request', async () => {
    await using world = await World.open();
    const client = await world.client();
    const before = world.calls(client);

    await expect(lock(client).tryRun('work' as never)).rejects.toThrow(mentioning('tryRun', 'function'));
    await expect(lock(client).tryRun(() => {}, { timeoutMs: 1 } as object)).rejects.toThrow(
      mentioning('tryRun', 'timeoutMs'),
    );

    expect(world.calls(client)).toEqual(before);
  });
});

it('tryRun shares a lock with readers, remaining permits and a reentrant callback', async () => {
  await using world = await World.open();
  const client = await world.client();
  const semaphore = client.semaphore('s', { limit: 3 });
  const mutex = client.mutex('m', { reentrant: true });
  await Promise.all([semaphore.acquire(), client.rwLock('l').read.acquire()]);

  expect(await client.rwLock('l').read.tryRun(() => 1)).toEqual({ value: 1 });
  expect(await semaphore.tryRun(() => 1, { permits: 2 })).toEqual({ value: 1 });
  expect(await semaphore.tryRun(() => 1, { permits: 3 })).toBeUndefined();
  expect(await mutex.tryRun(() => mutex.tryRun(() => 1))).toEqual({ value: { value: 1 } });
});

it('the lock-order check sees the hold of tryRun', async () => {
  const world = await World.open({ checkLockOrder: true });
  const client = await world.client();
  await client.mutex('a').tryRun(() => client.mutex('b').run(() => {}));
  await client.mutex('b').tryRun(() => client.mutex('a').run(() => {}));

  await expect(world[Symbol.asyncDispose]()).rejects.toMatchObject({ name: 'LockOrderError' });
});
