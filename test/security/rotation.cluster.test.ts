import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import { inspect } from 'node:util';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { longRunningCalls, startCall } from '../operations/long-running-calls.js';
import { Certificates, type Identity } from '../support/rig/certificates.js';
import { refusingEndpoint } from '../support/rig/ports.js';
import { Proxy } from '../support/rig/proxy.js';
import { pollOptions } from '../support/rig/timeouts.js';
import { collectWarnings } from '../support/warnings.js';
import { Secured } from './fixture.js';

let certificates: Certificates;
let foreign: Certificates;
let etcd: Secured;

beforeAll(async () => {
  [certificates, foreign] = await Promise.all([Certificates.create(), Certificates.create()]);
  etcd = await Secured.start({ certificates, clientCertificates: true });
});

afterAll(async () => {
  for (const each of [etcd, certificates, foreign]) await each[Symbol.asyncDispose]();
});

const tlsOf = ({ cert, key }: Identity = certificates.client) => ({
  ca: certificates.authority.cert,
  cert,
  key,
});

/** Starts a server that presents a certificate of another CA. */
async function untrustedMember(): Promise<string> {
  const server = createServer(foreign.server).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function expectProgress(operator: Conclave, calls: readonly ReturnType<typeof startCall>[]) {
  for (const call of calls) call.progress = 0;
  const stalled = async () => {
    const names = calls.filter(({ progress }) => progress === 0).map(({ name }) => name);
    await Promise.all(names.map(async (name) => longRunningCalls[name]!.trigger?.(operator, name)));
    return names;
  };
  await expect.poll(stalled, { ...pollOptions, interval: 250 }).toEqual([]);
}

it.each(['password', 'authority', 'key'])('every long-running call survives a late %s', async (late) => {
  const warnings = collectWarnings();
  await etcd.user(late, { readwrite: [`${late}/`] });
  await etcd.admin.userChangePassword({ name: late, password: 's3cret-1' });
  await using proxy = await Proxy.start(etcd.cluster.endpoints[0]!);
  const files = { password: 's3cret-1', tls: tlsOf() };
  const endpoints = proxy.endpoint.replace('http:', 'https:');
  const client = await etcd.as(late, { endpoints, password: () => files.password, tls: () => files.tls });
  const operator = await etcd.connect({ namespace: late, tls: tlsOf() });
  const calls = Object.keys(longRunningCalls).map((name) => startCall(client, name));
  await expectProgress(operator, calls);

  if (late === 'authority') files.tls.ca = foreign.authority.cert;
  if (late === 'key') files.tls.key = foreign.client.key;
  await etcd.admin.userChangePassword({ name: late, password: 's3cret-2' });
  proxy.cut();
  await expect
    .poll(async () => (await client.health()).failures, pollOptions)
    .toContainEqual(expect.objectContaining({ call: 'watches', state: 'retrying', code: 'AUTH' }));
  await expect(client.store.get(`${late}/k`)).rejects.toMatchObject({ code: 'AUTH' });
  const health = await client.health();

  Object.assign(files, { password: 's3cret-2', tls: tlsOf() });
  await expectProgress(operator, calls);
  expect(calls.filter(({ ended }) => ended)).toEqual([]);
  expect(inspect([calls, warnings, health], { depth: null })).not.toMatch(/s3cret|PRIVATE KEY/);
  await client.close();
});

it('run returns its result if the password changes during the callback and arrives late', async () => {
  collectWarnings();
  await etcd.user('payer', { readwrite: ['payer/'] });
  let password = 'payer';
  const client = await etcd.as('payer', { password: () => password, tls: tlsOf() });
  let isRotated = false;
  const running = client.mutex('m').run(async () => {
    await etcd.admin.userChangePassword({ name: 'payer', password: 'new' });
    isRotated = true;
    return 'paid';
  });
  await expect.poll(() => isRotated, pollOptions).toBe(true);
  await expect(client.store.get('payer/k')).rejects.toMatchObject({ code: 'AUTH' });

  const other = await etcd.connect({ namespace: 'payer', tls: tlsOf() });
  expect(await other.mutex('m').tryAcquire()).toBeUndefined();
  password = 'new';
  expect(await running).toBe('paid');
  expect(await other.mutex('m').tryAcquire()).toBeDefined();
});

it('a wrong password from a function fails the first connect, even without a timeout', async () => {
  const options = { tls: () => tlsOf(), password: () => 'wrong', connectTimeoutMs: Infinity };
  await expect(etcd.as('root', options)).rejects.toMatchObject({ code: 'AUTH' });
});

it('members with a bad certificate are avoided, and named in a warning', async () => {
  const warnings = collectWarnings();
  const untrusted = [await untrustedMember(), await untrustedMember()];
  for (let i = 0; i < 10; i++) {
    await using client = await etcd.connect({
      endpoints: [...untrusted, ...etcd.cluster.endpoints],
      tls: tlsOf(),
    });
    await client.mutex('m').run(() => {});
  }
  for (const endpoint of untrusted)
    expect(warnings.join()).toContain(`TLS handshake with ${endpoint} failed`);
});

it('a wrong CA fails the first connect, even while a member is down', async () => {
  const endpoints = [await untrustedMember(), await untrustedMember(), await refusingEndpoint('https')];
  await expect(etcd.connect({ endpoints, tls: tlsOf(), connectTimeoutMs: Infinity })).rejects.toThrow(
    /certificate not accepted \(TLS handshake with https:/,
  );
});
