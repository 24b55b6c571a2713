import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

import { connect, type ConnectOptions } from '../../src/client/connect.js';
import { figure, guardMs } from '../lock/fixture.js';
import { Certificates } from '../support/rig/certificates.js';
import { Cluster } from '../support/rig/cluster.js';
import { refusingEndpoint } from '../support/rig/ports.js';
import { Proxy } from '../support/rig/proxy.js';

/** Returns the error that `connect` failed with, and how long that took. */
async function failure(options: ConnectOptions): Promise<{ error: Error; afterMs: number }> {
  const startedAt = performance.now();
  try {
    const conclave = await connect(options);
    await conclave.close();
  } catch (error) {
    return { error: error as Error, afterMs: performance.now() - startedAt };
  }
  throw new Error('it did not fail');
}

/** Returns the message of the innermost cause, which contains etcd's own text. */
function rootCause(error: Error): string {
  return error.cause instanceof Error ? rootCause(error.cause) : error.message;
}

describe('connect without a reachable etcd', { timeout: guardMs }, () => {
  const dialTimeoutMs = 1_000;

  it.each(['nothing listens', 'nothing responds'])(
    '(%s) rejects with UNAVAILABLE and lists the endpoints',
    async (description) => {
      const refusing = await refusingEndpoint();
      await using proxy = await Proxy.start(refusing);
      await proxy.set(description === 'nothing responds' ? 'silent' : 'refuse');
      const endpoints = [proxy.endpoint, refusing];
      const { error, afterMs } = await failure({ endpoints, dialTimeoutMs });
      figure(`unavailable since ${description}, dial timeout 1000 ms`, afterMs);
      expect(error).toMatchObject({ code: 'UNAVAILABLE' });
      for (const endpoint of endpoints) expect(error.message).toContain(endpoint);
    },
  );

  it('rejects invalid options immediately', async () => {
    const endpoint = 'http://127.0.0.1:1';
    for (const options of [
      { sessionTtlMs: 1_999 },
      { sessionTtlMs: NaN },
      { sessionTtlMs: 2_500 },
      { namespace: '' },
      { namespace: '/x' },
      { dialTimeoutMs: NaN },
      { dialTimeoutMs: -1 },
      { username: 'somebody' },
      { password: 'secret' },
    ]) {
      const { error } = await failure({ endpoints: [endpoint], ...options });
      expect([options, error instanceof TypeError || error instanceof RangeError]).toEqual([options, true]);
    }
    await expect(connect('')).rejects.toThrow(TypeError);
    await expect(connect('127.0.0.1')).rejects.toThrow(TypeError);
    await expect(connect({ endpoints: [] })).rejects.toThrow(TypeError);
  });

  // Simulates a pod that starts while etcd is unavailable.
  it('waits for etcd if configured to, and reports the cause to onUnavailable', async () => {
    await using cluster = await Cluster.start();
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await proxy.set('refuse');
    const messages: string[] = [];
    const restoreEtcd = (error: Error): void => {
      messages.push(error.message);
      void proxy.set('pass');
    };
    const noTimeout = { dialTimeoutMs, connectTimeoutMs: Infinity, onUnavailable: restoreEtcd };
    await using conclave = await connect({ endpoints: [proxy.endpoint], ...noTimeout });
    await conclave.mutex(randomUUID()).run(async () => {});
    expect(messages[0]).toContain(proxy.endpoint);
    expect(messages[0]).toContain('ECONNREFUSED');
  });

  // upgrades.md: upgrades
  it('finds a live member listed after dead and unresponsive endpoints', async () => {
    await using cluster = await Cluster.start();
    const refusing = await refusingEndpoint();
    await using silent = await Proxy.start(cluster.endpoints[0]!);
    await silent.set('silent');
    const endpoints = [silent.endpoint, refusing, ...cluster.endpoints];
    for (let i = 0; i < 3; i++) {
      const startedAt = performance.now();
      await using conclave = await connect({ endpoints });
      expect(await conclave.mutex(randomUUID()).run((hold) => hold.isHeld())).toBe(true);
      figure('connected past dead and silent endpoints', performance.now() - startedAt);
    }
  });
});

describe('on an etcd with authentication', { timeout: guardMs }, () => {
  let cluster: Cluster;
  const namespace = 'services/billing';

  beforeAll(async () => {
    cluster = await Cluster.start({ rootPassword: 'secret' });
    const etcdctl = (...args: string[]): Promise<string> => cluster.etcdctl(...args);
    await etcdctl('role', 'add', 'billing');
    await etcdctl('role', 'grant-permission', 'billing', '--prefix=true', 'readwrite', `${namespace}/`);
    await etcdctl('user', 'add', 'billing:pass');
    await etcdctl('user', 'grant-role', 'billing', 'billing');
  });

  afterAll(() => cluster.dispose());

  const login = (): ConnectOptions => ({
    endpoints: cluster.endpoints,
    username: 'billing',
    password: 'pass',
    namespace,
    sessionTtlMs: 60_000,
  });

  it.each([
    ['', {}],
    [', even with an infinite connectTimeoutMs', { connectTimeoutMs: Infinity }],
  ])('a wrong password causes a descriptive AuthError%s', async (_, options) => {
    const { error } = await failure({ ...login(), ...options, password: 'wrong' });
    expect(error).toMatchObject({ code: 'AUTH' });
    expect(error.message).toMatch(/password/);
    expect(rootCause(error)).toContain('authentication failed');
  });

  it('missing credentials cause a descriptive AuthError', async () => {
    const { error } = await failure({ endpoints: cluster.endpoints, namespace });
    expect(error).toMatchObject({ code: 'AUTH' });
    expect(error.message).toMatch(/password/);
    expect(rootCause(error)).toContain('user name is empty');
  });

  it('a role that does not cover the namespace causes a descriptive AuthError', async () => {
    const { error } = await failure({ ...login(), namespace: 'services/billing2' });
    expect(error).toMatchObject({ code: 'AUTH' });
    expect(error.message).toMatch(/permission/);
    expect(rootCause(error)).toContain('permission denied');
  });

  it('a role limited to the namespace can acquire, wait, hand over and release', async () => {
    await using one = await connect(login());
    await using other = await connect(login());
    const name = randomUUID();
    const hold = await one.mutex(name).acquire();
    expect(await other.mutex(name).tryAcquire()).toBeUndefined();
    const next = other.mutex(name).acquire();
    await expect.poll(async () => (await one.mutex(name).inspect()).waiters).toHaveLength(1);
    const local = one.mutex(name).acquire();
    await hold.release();
    const order = [(await next).fencingToken];
    await (await next).release();
    order.push((await local).fencingToken);
    await (await local).release();
    expect(order[1]).toBeGreaterThan(order[0]!);
    expect((await one.mutex(name).inspect()).holder).toBeUndefined();
  });

  it('a path outside the permissions causes an AuthError on acquire and leaves no keys', async () => {
    await using conclave = await connect(login());
    const mutex = conclave.mutex({ path: `elsewhere/${randomUUID()}` });
    await expect(mutex.acquire()).rejects.toMatchObject({ code: 'AUTH' });
    await expect(mutex.tryAcquire()).rejects.toMatchObject({ code: 'AUTH' });
    expect((await cluster.etcdctl('get', '--prefix', 'elsewhere')).trim()).toBe('');
    // Locks inside the namespace are not affected.
    await conclave.mutex('x').run(async () => {});
  });

  it('a revoked permission rejects a new waiter, and the holder can release once it is restored', async () => {
    await cluster.etcdctl('role', 'add', 'extra');
    await cluster.etcdctl('role', 'grant-permission', 'extra', '--prefix=true', 'readwrite', 'shared/');
    await cluster.etcdctl('user', 'grant-role', 'billing', 'extra');
    await using one = await connect(login());
    await using other = await connect(login());
    const hold = await one.mutex({ path: 'shared/x' }).acquire();
    expect(hold.isHeld()).toBe(true);
    await cluster.etcdctl('user', 'revoke-role', 'billing', 'extra');
    await expect(other.mutex({ path: 'shared/x' }).acquire()).rejects.toMatchObject({ code: 'AUTH' });
    await cluster.etcdctl('user', 'grant-role', 'billing', 'extra');
    await hold.release();
  });
});

describe('on an etcd with TLS', { timeout: guardMs }, () => {
  it('a certificate from an untrusted authority causes a descriptive AuthError immediately', async () => {
    await using certificates = await Certificates.create();
    await using untrusted = await Certificates.create();
    await using cluster = await Cluster.start({ certificates });
    const { endpoints } = cluster;
    const tls = { ca: untrusted.authority.cert };
    const { error, afterMs } = await failure({ endpoints, tls, connectTimeoutMs: Infinity });
    expect(error).toMatchObject({ code: 'AUTH' });
    expect(error.message).toMatch(/certificate/);
    expect(error.message).toMatch(/tls\.ca/);
    figure('a certificate that is not trusted was reported after', afterMs);
    await using conclave = await connect({ endpoints, tls: { ca: certificates.authority.cert } });
    await conclave.mutex('x').run(async () => {});
  });
});
