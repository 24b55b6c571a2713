import { describe, expect, it } from 'vitest';
import { HoldLostError } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome } from './observe.js';

describe('run', () => {
  it('rejects with the callback error, not the release error', async () => {
    await using world = await World.open();
    const client = await world.client();
    const failing = client.mutex('m').run(async (hold) => {
      await world.store.remove(hold.key);
      throw new Error('from the body');
    });

    expect(await outcome(failing)).toMatchObject({ message: 'from the body' });
  });

  it('rejects if the lock was lost before the callback finished', async () => {
    await using world = await World.open();
    const client = await world.client();
    const losing = client.mutex('m').run(async (hold) => {
      await world.store.remove(hold.key);
      return 'done';
    });

    expect(await outcome(losing)).toBeInstanceOf(HoldLostError);
  });

  it('waits for its callback even if the lock is lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    let isDone = false;
    const running = outcome(
      client.mutex('m').run(async (hold) => {
        await new Promise((resolve) => hold.signal.addEventListener('abort', resolve));
        await Promise.resolve();
        isDone = true;
      }),
    );
    await world.settle();
    await world.expireSession(client);

    expect(await running).toBeInstanceOf(HoldLostError);
    expect(isDone).toBe(true);
  });
});
