import { copyFileSync } from 'node:fs';
import nodeTls from 'node:tls';

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';

import { AuthError, type Conclave, type ConnectOptions } from '../../src/index.js';
import { Certificates, type Identity } from '../support/rig/certificates.js';
import { pollOptions } from '../support/rig/timeouts.js';
import { Proxy } from '../support/rig/proxy.js';
import { mentioning } from '../support/mentioning.js';
import { Secured } from './fixture.js';
import { uses } from './uses.js';

let certificates: Certificates;
let etcd: Secured;
/** Client certificates by common name. */
let identities: Readonly<Record<'carl' | 'unknown' | '', Identity>>;

beforeAll(async () => {
  certificates = await Certificates.create();
  const [carl, unknown, none] = await Promise.all(
    ['carl', 'unknown', ''].map((name) => certificates.issue(name)),
  );
  identities = { carl: carl!, unknown: unknown!, '': none! };
  etcd = await Secured.start({ certificates, clientCertificates: true });
  await etcd.cluster.etcdctl('user', 'add', 'carl', '--no-password');
  await etcd.cluster.etcdctl('role', 'add', 'carl');
  await etcd.grant('carl', 'Readwrite', 'carl/');
  await etcd.cluster.etcdctl('user', 'grant-role', 'carl', 'carl');
  await etcd.user('paul', { readwrite: ['paul/'] });
});

afterAll(async () => {
  await etcd[Symbol.asyncDispose]();
  await certificates[Symbol.asyncDispose]();
});

function showing(name: keyof typeof identities, options: ConnectOptions = {}): Promise<Conclave> {
  const { cert, key } = identities[name];
  return etcd.connect({ tls: { ca: certificates.authority.cert, cert, key }, ...options });
}

describe('with --client-cert-auth and authentication', () => {
  it.each(Object.entries(uses))('a certificate authenticates without a password: %s', async (_, use) => {
    await use(await showing('carl', { namespace: 'carl' }));
  });

  it("the common name's user can do only what its roles allow", async () => {
    await expect(showing('carl', { namespace: 'paul' })).rejects.toThrow(AuthError);
  });

  it('a username and password take precedence over the common name', async () => {
    const login = { username: 'paul', password: 'paul' };
    await (await showing('carl', { namespace: 'paul', ...login })).mutex('m').run(() => {});
    await expect(showing('carl', { namespace: 'carl', ...login })).rejects.toThrow(AuthError);
    await (await showing('', { namespace: 'paul', ...login })).mutex('m').run(() => {});
  });

  it('a password for a passwordless user fails promptly with an AuthError that says what to do', async () => {
    const login = { username: 'carl', password: 'x', dialTimeoutMs: 60_000 };
    await expect(showing('carl', { namespace: 'carl', ...login })).rejects.toMatchObject({
      code: 'AUTH',
      message: expect.stringMatching(mentioning('certificate', 'username', 'password')) as string,
    });
  });

  it.each(['unknown', ''] as const)('a common name that is not a user (%j) is rejected', async (name) => {
    await expect(showing(name)).rejects.toThrow(AuthError);
  });

  it('a waiter acquires its lock after the client and server certificates are rotated', async () => {
    await using proxy = await Proxy.start(etcd.cluster.endpoints[0]!);
    const { authority, server } = certificates;
    const current = { ...identities.carl };
    let calls = 0;
    const tls = () => {
      calls++;
      return { ca: authority.cert, cert: current.cert, key: current.key };
    };
    const rotating = await etcd.connect({ endpoints: [proxy.endpoint], namespace: 'carl', tls });
    const holder = await showing('carl', { namespace: 'carl' });
    const hold = await holder.mutex('rotation').acquire();
    const waiting = rotating.mutex('rotation').acquire();
    await expect
      .poll(async () => (await holder.mutex('rotation').inspect()).waiters.length, pollOptions)
      .toBe(1);

    await using next = await Certificates.create(authority);
    copyFileSync(next.server.certFile, server.certFile); // etcd reads them on every handshake
    copyFileSync(next.server.keyFile, server.keyFile);
    Object.assign(current, await next.issue('carl'));
    const before = calls;
    proxy.cut();

    await expect.poll(() => calls, pollOptions).toBeGreaterThan(before);
    await hold.release();
    await (await waiting).release();
  });
});

it('administration verifies an IP address without sending it as the server name, which Node rejects', async () => {
  const { authority, client } = certificates;
  const connecting = vi.spyOn(nodeTls, 'connect');
  onTestFinished(() => connecting.mockRestore());
  const tls = { ca: authority.cert, cert: client.cert, key: client.key, serverName: '127.0.0.1' };
  const [right, wrong] = [await etcd.connect({ tls: () => tls }), await etcd.connect({ tls: () => tls })];
  connecting.mockClear();
  await right.store.maintenance.alarms();
  expect(connecting).toHaveBeenCalled();
  expect(connecting).not.toHaveBeenCalledWith(
    expect.objectContaining({ servername: '127.0.0.1' }),
    expect.anything(),
  );

  tls.serverName = '127.0.0.2';
  await expect(wrong.store.maintenance.alarms()).rejects.toThrow(AuthError);
});
