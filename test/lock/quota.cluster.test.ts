import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Conclave, connect, isConclaveError, prefix, ResourceExhaustedError } from '../../src/index.js';
import { Cluster } from '../support/rig/cluster.js';

let cluster: Cluster;
let conclave: Conclave;

beforeAll(async () => {
  cluster = await Cluster.start({ flags: ['--quota-backend-bytes=2000000'] });
  conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  await conclave.mutex('first').run(() => {}); // opens the session while etcd has space
});
afterAll(async () => {
  await conclave.close();
  await cluster.dispose();
});

/** Writes until etcd raises the `NOSPACE` alarm, after which it rejects puts. */
async function fillStore(): Promise<void> {
  for (let i = 0; i < 100; i++) {
    const error: unknown = await conclave.store
      .put(`ballast/${i}`, 'x'.repeat(200_000))
      .catch((e: unknown) => e);
    if (isConclaveError(error)) return;
  }
  throw new Error('the store never filled up');
}

/** Resolves after `count` successful renewals of the lease. */
async function renewals(leaseId: bigint, count: number): Promise<void> {
  let left = count;
  await new Promise<void>((resolve) => {
    const onRenewal = (message: unknown): void => {
      if ((message as { leaseId: bigint }).leaseId !== leaseId || --left > 0) return;
      unsubscribe('conclave:keep-alive', onRenewal);
      resolve();
    };
    subscribe('conclave:keep-alive', onRenewal);
  });
}

describe('while etcd is over quota', () => {
  // guarantees.md: etcd-quota
  // runbooks.md: runbooks
  it('a hold is renewed and released, and new acquisitions are rejected without leaving keys', async () => {
    await using session = await conclave.withSession({ ttlMs: 9_000 });
    const hold = await session.mutex('held').acquire();
    await fillStore();
    await renewals(session.leaseId, 2); // the first may have been sent before the alarm

    expect(hold.isHeld()).toBe(true);
    await expect(conclave.mutex('other').acquire({ timeoutMs: 10_000 })).rejects.toThrow(
      ResourceExhaustedError,
    );
    await expect(conclave.mutex('other').tryAcquire()).rejects.toThrow(ResourceExhaustedError);
    await hold.release();

    const { kvs } = await conclave.store.get(prefix('conclave/lock/'));
    expect(kvs).toEqual([]);
  });

  it.each<[string, () => { acquire(): Promise<unknown>; tryAcquire(): Promise<unknown> }]>([
    ['reader', () => conclave.rwLock('other').read],
    ['writer', () => conclave.rwLock('other').write],
    ['permit', () => conclave.semaphore('other', { limit: 1 })],
    ['multi-lock', () => conclave.multiLock(['other', 'another'])],
    ['lock with a delay', () => conclave.mutex('other', { lockDelayMs: 1 })],
  ])('acquiring a %s fails and leaves no keys', async (_, lock) => {
    await fillStore();

    await expect(lock().acquire()).rejects.toThrow(ResourceExhaustedError);
    await expect(lock().tryAcquire()).rejects.toThrow(ResourceExhaustedError);

    for (const folder of ['lock', 'rw', 'semaphore', 'delay'])
      expect((await conclave.store.get(prefix(`conclave/${folder}/`))).kvs).toEqual([]);
  });

  // guarantees.md: etcd-quota
  it('a process cannot open a session, and the error names the quota', async () => {
    const late = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
    const error: unknown = await late
      .mutex('other')
      .tryAcquire()
      .catch((e: unknown) => e);
    await late.close();
    expect(error).toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining('quota') as string,
    });
  });
});
