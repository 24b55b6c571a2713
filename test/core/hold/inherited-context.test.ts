import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import { ignoreEnclosingHolds } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

type Task = () => Promise<unknown>;

/** Starts another request's task from inside a callback, as a shared task queue does. */
async function runInherited(reentrant: boolean, wrap: (task: Task) => Task) {
  await using world = await World.open();
  const client = await world.client();
  const mutex = client.mutex('m', { reentrant });
  const task = wrap(() => mutex.run(() => world.now()));
  let result: unknown;
  await world.run(
    mutex.run(async () => {
      result = outcome(task());
      await world.sleep(client, 1_000);
    }),
  );
  return await world.run(Promise.resolve(result));
}

describe('a task that inherits the async context of a holder', () => {
  it('gets an error that names both remedies', async () => {
    expect(String(await runInherited(false, (task) => task))).toMatch(
      /AlreadyHeldError.*AsyncResource\.bind.*ignoreEnclosingHolds/,
    );
  });

  it.each([false, true])('waits for the holder with either remedy (reentrant: %s)', async (reentrant) => {
    expect(await runInherited(reentrant, (task) => AsyncResource.bind(task))).toBe(1_000);
    expect(await runInherited(reentrant, (task) => () => ignoreEnclosingHolds(task))).toBe(1_000);
  });
});

describe('ignoreEnclosingHolds', () => {
  it("keeps the application's context, and the detection of nested calls inside and after it", async () => {
    await using world = await World.open();
    const mutex = (await world.client()).mutex('m');
    const storage = new AsyncLocalStorage<string>();
    const nest = () => {
      expect(ignoreEnclosingHolds(() => storage.getStore())).toBe('request');
      return mutex.acquire();
    };

    const running = storage.run('request', () => ignoreEnclosingHolds(() => mutex.run(nest)));

    await expect(running).rejects.toMatchObject({ code: 'ALREADY_HELD' });
  });

  it('rejects a promise, whose call has already started', () => {
    expect(() => ignoreEnclosingHolds(Promise.resolve() as never)).toThrow(/requires a function/);
  });
});
