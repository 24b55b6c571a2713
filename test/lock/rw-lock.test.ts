import { describe, expect, it } from 'vitest';
import type { RwLock } from '../../src/index.js';
import type { OpResult } from '../../src/store/model/results.js';
import { World } from '../../src/testing/index.js';
import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { rwLockContract } from './rw-lock.contract.js';
import { opened } from './wait-queues.js';

useVirtualClock();

describe('a read/write lock on the in-memory engine', () => rwLockContract(memoryBackend));

describe('a free read lock downloads no other reader', () => {
  const countKeys = (result: OpResult): number => {
    if (result.kind === 'txn') return result.responses.reduce((sum, each) => sum + countKeys(each), 0);
    return result.kind === 'get' ? result.kvs.length : 0;
  };

  it.each<[string, (lock: RwLock) => Promise<unknown>, number]>([
    ['with acquire', ({ read }) => read.acquire(), 1],
    ['with tryAcquire', ({ read }) => read.tryAcquire(), 2], // the first request also reads the session key
    [
      'with concurrent calls',
      ({ read }) => Promise.all(Array.from({ length: 30 }, () => read.acquire())),
      30,
    ],
  ])('%s', async (_, acquire, expected) => {
    await using world = await World.open({ trace: false });
    const [client, others] = [await opened(world), await opened(world)];
    const lock = others.rwLock('r');
    await (await lock.write.acquire()).downgrade();
    await world.run(Promise.all(Array.from({ length: 40 }, () => lock.read.acquire())));
    await world.advance(30_000); // holders rewrite their tickets to record `heldSince`
    expect((await lock.inspect()).holders.every(({ heldSince }) => heldSince)).toBe(true);
    let keys = 0;
    const execute = world.engine.execute.bind(world.engine);
    world.engine.execute = (method, request) => {
      const response = execute(method, request);
      if (method === 'txn' || method === 'get') keys += countKeys(response as OpResult);
      return response;
    };

    expect(await world.run(acquire(client.rwLock('r')))).toBeDefined();

    expect(keys).toBe(expected);
  });
});
