import { once } from 'node:events';
import { createServer, type OutgoingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Conclave, connect, type Queue } from '../../src/index.js';
import { type ConclaveProgram, until } from '../cli/conclave-program.js';
import { Cluster } from '../support/rig/cluster.js';
import { RecipePrograms } from './recipe-programs.js';

/** The first response of a tenant. All others are 200. */
const rejections = new Map<string, readonly [number, OutgoingHttpHeaders]>();
const requests: { readonly tenant: string; readonly id: unknown; readonly at: number }[] = [];
const requestsOf = (group: string): typeof requests => requests.filter(({ tenant }) => tenant === group);
const server = createServer(({ url = '', headers }, response) => {
  const tenant = decodeURIComponent(url.slice(1));
  requests.push({ tenant, id: headers['webhook-id'], at: Date.now() });
  response.writeHead(...(rejections.get(tenant) ?? [200, {}])).end();
  rejections.delete(tenant);
});

let cluster: Cluster;
let conclave: Conclave;
let queue: Queue;
let programs: RecipePrograms;
let replicas: ConclaveProgram[];

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cluster = await Cluster.start();
  const endpoint = cluster.endpoints[0]!;
  conclave = await connect({ endpoints: endpoint, sessionTtlMs: 60_000 });
  queue = conclave.queue('webhooks');
  programs = new RecipePrograms({ endpoint });
  const WEBHOOK_URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  replicas = [1, 2].map(() => programs.start('webhooks', { WEBHOOK_URL }));
  await until(async () => (await queue.inspect()).workers === 2, 'both replicas have started');
});

afterAll(async () => {
  await programs[Symbol.asyncDispose]();
  await conclave.close();
  await cluster.dispose();
  server.close();
});

async function enqueue(group: string, length: number, attempts = 1): Promise<void> {
  await queue.enqueueAll(Array.from({ length }, (_, value) => ({ value, group, attempts })));
}

function untilRequested(group: string, count: number): Promise<void> {
  return until(() => requestsOf(group).length === count, `${group} has received ${count} requests`);
}

const date = 'Wed, 21 Oct 2015 07:28:00 GMT';

it.concurrent.each([
  ['seconds', 429, { 'retry-after': '120' }, 120_000],
  ['a date by another clock', 429, { date, 'retry-after': date.replace(':28', ':33') }, 300_000],
  ['status 503', 503, { 'retry-after': '90' }, 90_000],
  ['no value', 429, {}, 60_000],
  ['a word', 429, { 'retry-after': 'soon' }, 60_000],
  ['a negative number', 429, { 'retry-after': '-5' }, 60_000],
  ['a huge number', 429, { 'retry-after': '9'.repeat(400) }, 3_600_000],
  ['a distant date', 429, { 'retry-after': 'Fri, 31 Dec 9999 23:59:59 GMT' }, 3_600_000],
])('Retry-After with %s pauses only that tenant', async (group, status, headers, forMs) => {
  rejections.set(group, [status, headers]);
  await enqueue(group, 1);
  await until(async () => (await queue.limits({ group })).paused !== undefined, 'the tenant is paused');

  await enqueue(group, 3);
  await enqueue(`beside ${group}`, 3);
  await untilRequested(`beside ${group}`, 3);

  expect(requestsOf(group)).toHaveLength(1);
  const pausedAt = (await queue.limits({ group })).paused!.until!.getTime() - forMs;
  expect(pausedAt).toBeGreaterThanOrEqual(requestsOf(group)[0]!.at);
  expect(pausedAt).toBeLessThanOrEqual(Date.now());
});

it.concurrent.each(['1', '0', date])(
  'Retry-After: %s delays all webhooks of the tenant for a second, and uses no attempt',
  async (group) => {
    rejections.set(group, [429, { 'retry-after': group }]);
    await queue.setLimits({ group, concurrency: 1 });

    await enqueue(group, 3);
    await untilRequested(group, 4);

    const [rejected, ...delivered] = requestsOf(group);
    expect(delivered[0]!.at - rejected!.at).toBeGreaterThanOrEqual(990); // timers round
    expect(new Set(delivered.map(({ id }) => id)).size).toBe(3);
  },
);

it.concurrent('each tenant gets its own rate from all replicas together', async () => {
  await queue.setLimits({ group: 'trial', rate: { max: 3, perMs: 3_600_000 } });
  const from = Date.now();

  await Promise.all([enqueue('trial', 21), enqueue('default', 21)]);
  await untilRequested('default', 21);

  expect(requestsOf('default')[20]!.at - from).toBeGreaterThanOrEqual(2_000);
  await untilRequested('trial', 3);
});

it.concurrent('any other failure is retried with the same id', async () => {
  rejections.set('failing', [503, {}]);

  await enqueue('failing', 1, 2);
  await untilRequested('failing', 2);

  expect(new Set(requestsOf('failing').map(({ id }) => id)).size).toBe(1);
});

it('the replicas exit on SIGTERM while tenants are paused', async () => {
  for (const { child } of replicas) child.kill('SIGTERM');
  await Promise.all(replicas.map(({ ended }) => ended));

  expect(replicas.map(({ child }) => child.exitCode)).toEqual([0, 0]);
  expect(await queue.inspect()).toMatchObject({ dead: 0, running: [] });
});
