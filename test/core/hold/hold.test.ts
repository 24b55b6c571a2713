import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { put } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { isWriteTo } from '../../lock/wait-queues.js';

describe('a hold', () => {
  it('is marked as lost when its commit is rejected', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    await world.store.remove(hold.key);

    expect(await outcome(hold.commit([put('data', 'x')]))).toMatchObject({ code: 'FENCED_OUT' });

    expect(hold.isHeld()).toBe(false);
    expect((await world.store.get('data')).kvs).toEqual([]);
  });

  it('commits even if the epoch of its session has advanced', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    await using hold = await client.mutex('m').acquire();
    const isCommit = isWriteTo('data');
    world.delayRequest(client, { method: 'txn', where: isCommit, ms: 300, isSilent: true });
    const committed = hold.commit([put('data', 'x')]);
    world.dropReply(client, { method: 'txn', where: (txn) => !isCommit(txn) });
    const settled = client.mutex('n').tryAcquire(); // resolving its lost response advances the epoch

    await (await world.run(settled))?.release();

    expect(await world.run(committed)).toMatchObject({ succeeded: true });
    world.allowKeys('data');
  });

  it('is not held from the moment its release starts', async () => {
    await using world = await World.open();
    const hold = await (await world.client()).mutex('m').acquire();

    const released = hold.release();

    expect(hold.isHeld()).toBe(false);
    expect(await outcome(hold.commit([put('data', 'x')]))).toMatchObject({ code: 'HOLD_LOST' });
    await released;
  });

  it('detects a revoked lease through its watch, even after a compaction', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    world.compactUnderWatches(client);
    await world.advance(2_000);

    await world.expireSession(client);

    expect(hold.isHeld()).toBe(false);
  });
});

describe('the signal of a hold', () => {
  it('can be passed to many calls without a warning or a leaked listener', async () => {
    await using world = await World.open();
    const client = await world.client();
    await using hold = await client.mutex('m').acquire();
    const { signal } = hold;
    const warnings: Error[] = [];
    const onWarning = (warning: Error): void => void warnings.push(warning);
    process.on('warning', onWarning);

    const names = Array.from({ length: 20 }, (_, i) => `m${i}`);
    const holds = await Promise.all(names.map((name) => client.mutex(name).acquire({ signal })));
    await Promise.all(holds.map((each) => each.release()));
    await world.settle();

    process.off('warning', onWarning);
    expect(warnings).toEqual([]);
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });
});
