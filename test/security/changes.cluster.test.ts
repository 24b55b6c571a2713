import { afterAll, beforeAll, describe, expect, it } from 'vitest';

import { AuthError, type Hold, isConclaveError, prefix } from '../../src/index.js';
import { pollOptions } from '../support/rig/timeouts.js';
import { Proxy } from '../support/rig/proxy.js';
import { Secured } from './fixture.js';
import { maintainers } from '../queue/stored.js';

let etcd: Secured;

beforeAll(async () => {
  etcd = await Secured.start();
});

afterAll(() => etcd[Symbol.asyncDispose]());

const codeOf = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => 'done',
    (error: unknown) => (isConclaveError(error) ? error.code : error),
  );

describe('revoking access', () => {
  it('makes later calls fail with AuthError; an existing waiter survives, and acquires the lock once access is restored', async () => {
    await etcd.user('ann', { readwrite: ['ann/'] });
    const ann = await etcd.as('ann');
    const { conclave: other, transport } = etcd.recorded('ann');
    const hold = await ann.mutex('held').acquire();
    const waiting = other.mutex('held').acquire();
    // The waiter needs access until it watches both its session and the holder's ticket.
    const progress = () => ({ watches: transport.watchesCreated, pending: transport.inFlight });
    await expect.poll(progress, pollOptions).toEqual({ watches: 2, pending: 0 });
    const watch = ann.store.watch('ann/k')[Symbol.asyncIterator]();
    await watch.next();

    await etcd.withdraw('ann', 'ann/');
    const rejected = [
      ann.mutex('other').acquire(),
      ann.mutex('another').tryAcquire(),
      ann.election('e').campaign('x'),
      ann.semaphore('s', { limit: 1 }).inspect(),
      ann.queue('q').enqueue(1),
      ann.queue('q').receive(),
      ann.gate('g').wait(),
      ann.latch('l', { count: 1 }).wait(),
      ann.doubleBarrier('d', { parties: 2 }).enter(),
      ann.withSession(),
      ann.list().next(),
      hold.commit([]),
      hold.release(),
    ].map(codeOf);
    expect(new Set(await Promise.all(rejected))).toEqual(new Set(['AUTH']));

    await etcd.grant('ann', 'Readwrite', 'ann/');
    await (await waiting).release();
    await watch.return();
    await ann.mutex('other').run(() => {});
  });

  it("hands a queue's maintenance to another process", async () => {
    for (const user of ['old', 'new']) await etcd.user(user, { readwrite: ['jobs/'] });
    const denied = await etcd.as('old', { namespace: 'jobs', sessionTtlMs: 3_000 });
    const healthy = await etcd.as('new', { namespace: 'jobs' });
    await denied.queue('q').schedule('s', { everyMs: 3_600_000 }, 'later');
    const candidates = async () => (await healthy.store.get(prefix(`jobs/queue/q/${maintainers()}`))).count;
    await expect.poll(candidates, pollOptions).toBe(1);

    await etcd.admin.userRevokeRole({ name: 'old', role: 'old' });
    await healthy.queue('q').enqueue('due', { delayMs: 100 });

    await using delivery = await healthy.queue('q').receive({ timeoutMs: 30_000 });
    expect(delivery.value).toBe('due');
  });

  it("by deleting the user makes its login fail with AuthError, and the user's keys expire with their lease", async () => {
    await etcd.user('bob', { readwrite: ['bob/'] });
    const bob = await etcd.as('bob', { sessionTtlMs: 2_000 });
    await bob.mutex('m').acquire();
    await etcd.admin.userDelete({ name: 'bob' });
    await expect(bob.mutex('n').acquire()).rejects.toThrow(AuthError);
    await bob.close({ drainTimeoutMs: 0 });
    await etcd.user('bob2', { readwrite: ['bob/'] });
    const successor = await etcd.as('bob2', { namespace: 'bob' });
    await (await successor.mutex('m').acquire()).release();
  });
});

describe('enabling authentication while clients are running', () => {
  it('gives anonymous clients an AuthError with a hint, does not affect clients with credentials, and can be reverted', async () => {
    await using cluster = await Secured.start();
    await cluster.user('ann', { readwrite: ['ann/'] });
    await cluster.cluster.etcdctl('auth', 'disable');
    const anonymous = await cluster.connect({ namespace: 'ann' });
    const ann = await cluster.as('ann');
    const theirs = await anonymous.mutex('theirs').acquire();
    const ours = await ann.mutex('ours').acquire();
    const lost: Hold[] = [];
    for (const hold of [theirs, ours]) hold.signal.addEventListener('abort', () => lost.push(hold));
    const waiting = ann.mutex('ours').acquire();

    await cluster.enable();
    const needsLogin = { code: 'AUTH', message: expect.stringContaining('password') as string };
    await expect(anonymous.mutex('m').acquire()).rejects.toMatchObject(needsLogin);
    await expect(anonymous.store.watch('ann/k')[Symbol.asyncIterator]().next()).rejects.toThrow(AuthError);
    await expect(cluster.connect({ namespace: 'ann' })).rejects.toMatchObject(needsLogin);
    await ours.commit([]);
    await ours.release();
    await (await waiting).release();
    await ann.store.watch('ann/k')[Symbol.asyncIterator]().next();

    await cluster.cluster.etcdctl('auth', 'disable');
    await anonymous.mutex('m').run(() => {});
    await ann.mutex('m').run(() => {});
    expect(lost).toEqual([]);
    expect(theirs.isHeld()).toBe(true);
    await theirs.release();
  });
});

it('the token that is shared after a lost login is replaced when etcd rejects it', async () => {
  const password = 'only sent in a login';
  const invalidateTokens = () => etcd.admin.userChangePassword({ name: 'shared', password });
  await etcd.user('shared', { readwrite: ['shared/'] });
  await invalidateTokens();
  await using proxy = await Proxy.start(etcd.cluster.endpoints[0]!);
  let logins = 0;
  proxy.onRequest = (connection, bytes) => {
    if (bytes.includes(password)) logins++;
    if (connection > 1 || logins === 0) return;
    // Only the first connection hangs. Muting would end with a reset, which fails the login instead of losing it.
    void proxy.set({ kind: 'delay', delayMs: 3_600_000 });
    queueMicrotask(() => void proxy.set('pass'));
  };
  await using client = await etcd.as('shared', {
    endpoints: [proxy.endpoint],
    password,
    connectTimeoutMs: Infinity,
  });
  const { store } = client;
  await store.watch('shared/a').next();
  expect(logins).toBe(2);

  await invalidateTokens();
  await store.watch('shared/b').next();
  await invalidateTokens();
  await store.get('shared/a');
  expect(logins).toBe(4);
});
