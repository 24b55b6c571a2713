import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';

import { systemRuntime } from '../../../../src/base/runtime.js';
import { Conclave } from '../../../../src/client/conclave.js';
import { HoldLostError, prefix, type ReleaseRequest, UnsupportedError } from '../../../../src/index.js';
import { outcome } from '../../../lock/observe.js';
import type { Backend } from '../../../store/contract.js';
import { eventually } from '../../../support/eventually.js';

/** Defines the tests that `requestRelease` and `forceRelease` must pass on every backend. */
export function requestReleaseContract(start: () => Promise<Backend>): void {
  let backend: Backend;
  let holder: Conclave;
  let requester: Conclave;
  const namespace = randomUUID();

  const open = (name: string): Conclave =>
    Conclave.over(backend.transport(), {
      runtime: systemRuntime,
      sessionTtlMs: 600_000, // long enough that no test can pass because of a periodic resync
      holder: name,
      namespace,
    });
  const aborted = (signal: AbortSignal): Promise<void> => eventually(() => expect(signal.aborted).toBe(true));
  /** Counts the release messages that are still stored under session keys. */
  const countMessages = async (): Promise<number> => {
    const { kvs } = await requester.store.get(prefix(`${namespace}/session/`), { keysOnly: true });
    return kvs.filter(({ key }) => /\/(ask|forced)\//.test(Buffer.from(key).toString())).length;
  };

  beforeAll(async () => {
    backend = await start();
    holder = open('holder');
    requester = open('requester');
  });
  afterAll(async () => {
    await Promise.all([holder.close(), requester.close()]);
    await backend[Symbol.asyncDispose]();
  });

  it('a holder receives a release request, and releasing removes the request', async () => {
    const hold = await holder.mutex('m').acquire();
    const requested = await requester.requestRelease('mutex', 'm', { reason: 'deploy', deadlineMs: 5_000 });
    expect(requested.map(({ key }) => key)).toEqual([hold.key]);
    await aborted(hold.releaseRequested);
    expect(hold.releaseRequested.reason).toMatchObject({ by: { name: 'requester' }, reason: 'deploy' });
    expect(hold.isHeld()).toBe(true);
    expect(await countMessages()).toBe(1);
    await hold.release();
    await eventually(async () => expect(await countMessages()).toBe(0)); // removed in the background
    expect(await requester.requestRelease('mutex', 'm', { reason: 'deploy' })).toEqual([]);
  });

  it('every reader receives a release request, and only the first one', async () => {
    const holds = [await holder.rwLock('l').read.acquire(), await holder.rwLock('l').read.acquire()];
    await requester.requestRelease('rwLock', 'l', { reason: 'first' });
    await requester.requestRelease('rwLock', 'l', { reason: 'second' });
    for (const hold of holds) {
      await aborted(hold.releaseRequested);
      expect((hold.releaseRequested.reason as ReleaseRequest).reason).toBe('first');
      await hold.release();
    }
    await eventually(async () => expect(await countMessages()).toBe(0)); // removed in the background
  });

  it('a release request on a shared path reaches a Conclave holder but not another application', async () => {
    const path = `/raw/${randomUUID()}`;
    const hold = await holder.mutex({ path }).acquire();
    await requester.requestRelease('mutex', { path }, { reason: 'deploy' });
    await aborted(hold.releaseRequested);
    await hold.release();

    await requester.store.put(`${path}/694d`, '');
    const rejected = await outcome(requester.requestRelease('mutex', { path }, { reason: 'deploy' }));
    expect(rejected).toBeInstanceOf(UnsupportedError);
    const hit = await requester.forceRelease('mutex', { path }, { reason: 'stuck' });
    expect(hit?.key).toBe(`${path}/694d`);
    expect((await requester.store.get(prefix(path))).count).toBe(0);
  });

  it('a force-release notifies the holder immediately and passes the lock to the next waiter', async () => {
    const hold = await holder.mutex('m').acquire();
    const waiting = requester.mutex('m').acquire();
    await eventually(async () => expect((await holder.mutex('m').inspect()).waiters).toHaveLength(1));

    expect((await requester.forceRelease('mutex', 'm', { reason: 'stuck' }))?.key).toBe(hold.key);

    const next = await waiting;
    await aborted(hold.signal);
    expect(hold.signal.reason).toBeInstanceOf(HoldLostError);
    expect(hold.signal.reason).toMatchObject({ cause: { by: { name: 'requester' }, reason: 'stuck' } });
    await next.release();
    await eventually(async () => expect(await countMessages()).toBe(0));
    expect(await requester.forceRelease('mutex', 'm', { reason: 'stuck' })).toBeUndefined();
  });

  it('a force-released waiter learns which client removed it, and the holder is unaffected', async () => {
    const hold = await holder.mutex('m').acquire();
    const waiting = outcome(requester.mutex('m').acquire());
    const ticket = await eventually(async () => {
      const [waiter] = (await holder.mutex('m').inspect()).waiters;
      expect(waiter).toBeDefined();
      return waiter?.key ?? '';
    });

    await holder.forceRelease('mutex', 'm', { reason: 'wrong place', ticket });

    expect(await waiting).toMatchObject({
      code: 'CONFLICT',
      message: expect.stringMatching(/holder.*wrong place/) as unknown,
    });
    expect(hold.isHeld()).toBe(true);
    await hold.release();
    await eventually(async () => expect(await countMessages()).toBe(0)); // removed in the background
  });

  it('a multi-lock can be asked to release, or be force-released, through any of its locks', async () => {
    const hold = await holder.multiLock(['a', 'b']).acquire();
    await requester.requestRelease('mutex', 'b', { reason: 'deploy' });
    await aborted(hold.releaseRequested);
    await requester.forceRelease('mutex', 'a', { reason: 'stuck' });
    await aborted(hold.signal);
    const next = await requester.multiLock(['b', 'a']).acquire();
    await next.release();
    await eventually(async () => expect(await countMessages()).toBe(0)); // removed in the background
  });

  it('health reports a responsive etcd and the session', async () => {
    const { connected, endpoint, sessionRemainingMs = 0, lagMs } = await holder.health();
    expect([connected, holder.store.endpoints.includes(endpoint)]).toEqual([true, true]);
    expect(sessionRemainingMs).toBeGreaterThan(0);
    expect(lagMs).toBeGreaterThanOrEqual(0);
  });
}
