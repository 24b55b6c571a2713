import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

import { toText } from '../../src/base/bytes.js';
import type { Conclave } from '../../src/client/conclave.js';
import { connect } from '../../src/client/connect.js';
import { get } from '../../src/store/model/operations.js';
import { Cluster } from '../support/rig/cluster.js';
import { EtcdctlLock } from '../support/rig/etcdctl-program.js';
import { figure, guardMs, untilWaiting } from './fixture.js';
import { expectNoHandOverPast } from './foreign-waiter.js';

let cluster: Cluster;
let one: Conclave;
let other: Conclave;

beforeAll(async () => {
  cluster = await Cluster.start();
  one = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  other = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
});

afterAll(async () => {
  await one.close();
  await other.close();
  await cluster.dispose();
});

const ttl = 60;
const lock = (path: string, ...command: string[]): EtcdctlLock =>
  new EtcdctlLock(cluster.endpoints, ttl, path, ...command);

describe('a path shared with etcdctl lock', { timeout: guardMs }, () => {
  it('is granted to Conclave only after etcdctl unlocks', async () => {
    const path = randomUUID();
    await using theirs = lock(path);
    const key = await theirs.holds();
    expect(key.startsWith(`${path}/`)).toBe(true);
    const mutex = one.mutex({ path });
    expect(await mutex.tryAcquire()).toBeUndefined();
    await expect(mutex.acquire({ timeoutMs: 50 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    const next = mutex.acquire();
    const { holder } = await untilWaiting(mutex, 1);
    expect(holder).toEqual({ key, fencingToken: holder?.fencingToken });
    await theirs.interrupt();
    await using hold = await next;
    expect(hold.fencingToken).toBeGreaterThan(holder!.fencingToken);
    expect((await one.store.get(key)).count).toBe(0);
  });

  it('is granted to etcdctl only after Conclave releases', async () => {
    const path = randomUUID();
    const hold = await one.mutex({ path }).acquire();
    await using theirs = lock(path);
    await untilWaiting(one.mutex({ path }), 1);
    expect(theirs.output).toBe('');
    const releasedAt = performance.now();
    await hold.release();
    const key = await theirs.holds();
    figure('etcdctl printed its key after our release', performance.now() - releasedAt);
    expect(await one.mutex({ path }).inspect()).toMatchObject({ holder: { key }, waiters: [] });
    await theirs.interrupt();
  });

  // guarantees.md: lock-fifo
  it('is granted to two clients and two etcdctl processes in order of arrival', async () => {
    const path = randomUUID();
    const first = await one.mutex({ path }).acquire();
    await using second = lock(path);
    await untilWaiting(one.mutex({ path }), 1);
    const third = other.mutex({ path }).acquire();
    await untilWaiting(one.mutex({ path }), 2);
    await using fourth = lock(path);
    await untilWaiting(one.mutex({ path }), 3);
    const fifth = one.mutex({ path }).acquire(); // waits in the first client's local queue, behind the others
    await first.release();

    await second.holds();
    await untilWaiting(one.mutex({ path }), 3);
    await second.interrupt();
    const hold = await third;
    expect(fourth.output).toBe('');
    await hold.release();
    await fourth.holds();
    await fourth.interrupt();
    await (await fifth).release();
    expect(await one.mutex({ path }).inspect()).toMatchObject({ holder: undefined, waiters: [] });
  });

  it('is reserved only while etcdctl does not hold it, and granted to etcdctl only after unreserve', async () => {
    const path = randomUUID();
    const mutex = one.mutex({ path });
    const options = { owner: 'run-7', ttlMs: 60_000 };
    await using first = lock(path);
    await first.holds();
    expect(await mutex.tryReserve(options)).toBeUndefined();
    expect(await mutex.unreserve('run-7')).toBe(false);
    await first.interrupt();

    const reservation = await mutex.tryReserve(options);
    await using second = lock(path);
    await untilWaiting(mutex, 1);
    const { kvs } = await one.store.get(reservation!.key);
    expect(await other.mutex({ path }).tryReserve(options)).toEqual(reservation);
    await expect.poll(() => cluster.etcdctl('lease', 'list')).not.toContain(kvs[0]!.lease.toString(16));
    expect(second.output).toBe('');
    expect(await other.mutex({ path }).unreserve('run-7')).toBe(true);
    await second.holds();
    await second.interrupt();
  });

  it('is not handed over past a waiting etcdctl', async () => {
    const path = randomUUID();
    await expectNoHandOverPast(one, path, { lock: () => lock(path), unlock: (theirs) => theirs.interrupt() });
  });

  it('is freed when the lease of a killed etcdctl expires', async () => {
    const path = randomUUID();
    await using theirs = new EtcdctlLock(cluster.endpoints, 2, path);
    const key = await theirs.holds();
    const next = one.mutex({ path }).acquire();
    await untilWaiting(one.mutex({ path }), 1);
    await theirs[Symbol.asyncDispose]();
    await using hold = await next;
    expect(hold.isHeld()).toBe(true);
    expect((await one.store.get(key)).count).toBe(0);
  });

  it('is held while the etcdctl command runs, and ETCD_LOCK_KEY is its ticket', async () => {
    const path = randomUUID();
    const hold = await one.mutex({ path }).acquire();
    await using theirs = lock(path, 'sh', '-c', 'echo $ETCD_LOCK_KEY; true');
    await untilWaiting(one.mutex({ path }), 1);
    const after = other.mutex({ path }).acquire();
    const { waiters } = await untilWaiting(one.mutex({ path }), 2);
    await hold.release();
    await using next = await after;
    expect(await theirs.ended).toBe(0);
    expect(theirs.output.trim()).toBe(waiters[0]?.key);
    expect(next.key).toBe(waiters[1]?.key);
  });

  it('uses the key layout of the Go client, with no other keys under the path', async () => {
    const path = randomUUID();
    await using hold = await one.mutex({ path }).acquire();
    const { kvs } = await one.store.do(get(hold.key));
    expect(hold.key).toMatch(new RegExp(`^${path}/[0-9a-f]+-\\d+$`));
    expect(kvs).toMatchObject([{ createRevision: hold.fencingToken, lease: expect.any(BigInt) as bigint }]);
    const listed = await cluster.etcdctl('get', '--prefix', '--keys-only', path);
    expect(listed.trim()).toBe(hold.key);
    expect(JSON.parse(toText(kvs[0]!.value))).toMatchObject({ v: 1 });
  });
});

describe('names with a common prefix', { timeout: guardMs }, () => {
  it('are different locks: a and a/b', async () => {
    const name = randomUUID();
    await using a = await one.mutex(name).acquire();
    await using b = await other.mutex(`${name}/b`).acquire({ timeoutMs: guardMs });
    await using c = await other.mutex(`${name}%2Fb`).acquire({ timeoutMs: guardMs });
    expect([a, b, c].map((hold) => hold.isHeld())).toEqual([true, true, true]);
    expect((await one.mutex(name).inspect()).waiters).toEqual([]);
  });
});
