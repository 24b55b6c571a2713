// Builds 0.5 from the history of this clone, with its own dependencies, so this is part of `verify`.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as current from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import { buildRelease, buildTimeoutMs } from './build.js';

const resources = new AsyncDisposableStack();
let clients: Record<'0.5' | 'the current source', current.Conclave>;

beforeAll(async () => {
  const released = await buildRelease(resources);
  const { endpoints } = resources.use(await Cluster.start());
  const options = { endpoints, sessionTtlMs: 60_000 };
  clients = {
    '0.5': resources.use(await released.connect(options)),
    'the current source': resources.use(await current.connect(options)),
  };
}, buildTimeoutMs);

afterAll(() => resources.disposeAsync());

describe.each([
  ['0.5', 'the current source'],
  ['the current source', '0.5'],
] as const)('%s excludes %s', (first, second) => {
  it('on a mutex, until it releases', async () => {
    const [mutex, other] = [clients[first].mutex(first), clients[second].mutex(first)];
    const hold = await mutex.acquire();

    expect(await other.tryAcquire()).toBeUndefined();
    const waiting = other.acquire();
    await expect.poll(async () => (await mutex.inspect()).waiters).toHaveLength(1);
    await expect(other.acquire({ timeoutMs: 500 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await Promise.race([waiting, Promise.resolve('waiting')])).toBe('waiting');

    await hold.release();
    expect((await waiting).fencingToken).toBeGreaterThan(hold.fencingToken);
    expect(await mutex.tryAcquire()).toBeUndefined();
  });

  it('on a read/write lock, whose readers share it in order of arrival', async () => {
    const [lock, other] = [clients[first].rwLock(first), clients[second].rwLock(first)];
    const writer = await lock.write.acquire();
    expect(await other.read.tryAcquire()).toBeUndefined();
    const readers = [await writer.downgrade(), await other.read.acquire(), await lock.read.acquire()];
    expect(await other.write.tryAcquire()).toBeUndefined();

    const waiting = other.write.acquire();
    await expect.poll(async () => (await lock.inspect()).waiters).toHaveLength(1);
    await expect(lock.read.acquire({ timeoutMs: 500 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await Promise.race([waiting, Promise.resolve('waiting')])).toBe('waiting');

    for (const reader of readers) await reader.release();
    await waiting;
    expect(await lock.read.tryAcquire()).toBeUndefined();
  });

  it('on a semaphore, under the limit that 0.5 stores', async () => {
    const [semaphore, other] = [first, second].map((each) => clients[each].semaphore(first, { limit: 3 }));
    const hold = await semaphore!.acquire({ permits: 2 });

    await using last = await other!.acquire();
    expect(last.isHeld()).toBe(true);
    expect(await other!.tryAcquire()).toBeUndefined();
    const differing = clients['the current source'].semaphore(first, { limit: 4 });
    await expect(differing.acquire()).rejects.toMatchObject({ code: 'CONFLICT' });
    const waiting = other!.acquire({ permits: 2 });
    await expect.poll(async () => (await semaphore!.inspect()).waiters).toHaveLength(1);

    await hold.release();
    expect((await waiting).fencingToken).toBeGreaterThan(hold.fencingToken);
  });

  it('in an election, until it resigns', async () => {
    const [election, other] = [clients[first].election(first), clients[second].election(first)];
    const leadership = await election.campaign('first');

    const waiting = other.campaign('second');
    await expect.poll(() => election.candidates()).toHaveLength(2);
    await expect(other.campaign('late', { timeoutMs: 500 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await Promise.race([waiting, Promise.resolve('waiting')])).toBe('waiting');
    expect(await other.leader()).toMatchObject({ value: 'first' });

    await leadership.resign();
    expect((await waiting).fencingToken).toBeGreaterThan(leadership.fencingToken);
    expect(await election.leader()).toMatchObject({ value: 'second' });
  });
});

it('0.5 rejects a call that has no limit or cannot wait, beside a holder without a stored limit', async () => {
  await using hold = await clients['the current source'].semaphore('unstored', { limit: 2 }).acquire();
  const old = clients['0.5'].semaphore('unstored', { limit: 2 });

  await expect(clients['0.5'].semaphore('unstored').acquire()).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect(old.tryAcquire()).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect(old.acquire({ timeoutMs: 0 })).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await old.inspect()).toMatchObject({ holders: [], waiters: [{ key: hold.key }] });
});

it('a party of a double barrier that throws breaks the round for a party of 0.5', async () => {
  const barrierOf = (client: current.Conclave) => client.doubleBarrier('b', { parties: 2 });
  const oops = new Error('oops');

  const results = await Promise.allSettled([
    barrierOf(clients['the current source']).run(() => Promise.reject(oops)),
    barrierOf(clients['0.5']).run(() => {}),
  ]);

  expect(results).toMatchObject([{ reason: oops }, { reason: { code: 'BROKEN_BARRIER' } }]);
});
