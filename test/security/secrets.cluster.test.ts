import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { inspect } from 'node:util';

import { afterAll, beforeAll, expect, it } from 'vitest';

import { connect, type ConnectOptions } from '../../src/index.js';
import { Certificates } from '../support/rig/certificates.js';
import { refusingEndpoint } from '../support/rig/ports.js';
import { Client } from '../transport/etcd/fixture.js';
import { pollOptions } from '../support/rig/timeouts.js';
import { Secured } from './fixture.js';

const password = 'correct-horse-battery-staple';
const wrongPassword = 'incorrect-donkey';
const value = 'the value of a job';
const names = [
  ...['acquired', 'released', 'lost', 'job-failed', 'session-opened', 'session-lost'],
  ...['keep-alive', 'retry', 'event-loop-lag'],
];

let certificates: Certificates;
let etcd: Secured;
/** All captured output: errors with all their properties, and diagnostics messages. */
const output: string[] = [];
const listener = (message: unknown, name: string | symbol): void =>
  void output.push(`${String(name)} ${show(message)}`);
const show = (value: unknown): string =>
  inspect(value, { depth: Infinity, showHidden: true, maxArrayLength: null });

beforeAll(async () => {
  certificates = await Certificates.create();
  etcd = await Secured.start({ certificates });
  await etcd.user('ann', { readwrite: ['ann/'] });
  await etcd.admin.userChangePassword({ name: 'ann', password });
  for (const name of names) subscribe(`conclave:${name}`, listener);
});

afterAll(async () => {
  for (const name of names) unsubscribe(`conclave:${name}`, listener);
  await etcd[Symbol.asyncDispose]();
  await certificates[Symbol.asyncDispose]();
});

function connecting(options: ConnectOptions = {}) {
  const { cert, key } = certificates.client;
  const tls = { ca: certificates.authority.cert, cert, key };
  return etcd.connect({ tls, username: 'ann', password, namespace: 'ann', ...options });
}

async function fails(attempt: Promise<unknown>): Promise<void> {
  const error = await attempt.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  if (!(error instanceof Error)) throw new Error('it did not fail');
  output.push(`${String(error)} ${show(error)} ${JSON.stringify(error)}`);
}

it('errors and diagnostics do not leak passwords, tokens, private keys or values', async () => {
  const ann = await connecting();
  const refusing = await refusingEndpoint('https');
  const { host } = new URL(refusing);
  await fails(connecting({ password: wrongPassword }));
  await fails(connecting({ namespace: 'other' }));
  await fails(connecting({ endpoints: [refusing], dialTimeoutMs: 500 }));
  await fails(connecting({ tls: {}, dialTimeoutMs: 500 }));
  await fails(
    connecting({ tls: { cert: certificates.client.key, key: certificates.client.key }, dialTimeoutMs: 500 }),
  );
  await fails(connecting({ endpoints: [`https://ann:${password}@${host}`] }));
  await fails(connect(`etcd://ann:${password}@${host}`));
  await ann.queue('q').enqueue(value);
  const failing = await ann.queue('q', { attempts: 1 }).receive();
  await failing.fail(new Error('no'));
  await ann.mutex('m').run(() => {});
  await fails(ann.store.put('elsewhere', value));
  await etcd.withdraw('ann', 'ann/');
  await fails(ann.queue('q').enqueue(value));
  await fails(ann.store.watch('ann/k')[Symbol.asyncIterator]().next());
  await etcd.admin.userChangePassword({ name: 'ann', password: 'another' });
  await fails(ann.mutex('m').acquire());
  await fails(ann.election('e').campaign(value));
  await ann.close({ drainTimeoutMs: 0 });

  const everything = output.join('\n');
  const [, keyText = ''] = certificates.client.key.split('\n');
  expect(output.length).toBeGreaterThan(15);
  expect(everything).toContain('permission denied'); // the useful details are still reported
  for (const secret of [password, wrongPassword, value, keyText]) expect(everything).not.toContain(secret);
  // An etcd simple token consists of 16 letters, a dot and an index.
  expect(everything).not.toMatch(/\b[A-Za-z]{16}\.\d+\b/);
});

it('etcd before 3.4.42 lets anonymous clients list and renew leases, but not revoke a lease that has keys', async () => {
  const tls = { ca: certificates.authority.cert };
  const root = await connecting({ username: 'root', password: 'root of all', namespace: 'root' });
  const own = await root.withSession();
  await using anonymous = new Client(etcd.cluster.endpoints[0]!, { tls });
  const { leases } = await anonymous.call('leaseList', {});
  expect(leases).toContain(own.leaseId);
  const { stream, messages } = anonymous.keepAlive();
  stream.send({ lease: own.leaseId });
  await expect.poll(() => messages, pollOptions).toMatchObject([{ lease: own.leaseId, ttlSeconds: 60 }]);
  expect(await anonymous.failure('leaseRevoke', { id: own.leaseId })).toMatchObject({
    detail: 'etcdserver: user name is empty',
  });
});
