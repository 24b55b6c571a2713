import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { connect, prefix, toText } from '../../src/index.js';
import { ConclaveProgram, until } from '../cli/conclave-program.js';
import type { Call } from '../recipes/outside-service.js';
import { delayEndedByStdin, edited, untilRefused } from '../recipes/recipe-programs.js';
import { Cluster } from '../support/rig/cluster.js';
import { errorsOf, programOf } from '../project/compiler.js';
import { programFolder, root } from '../project/program.js';
import { idOf, startCarrier } from './service/carrier.js';
import { LoadBalancer } from './service/load-balancer.js';

const admin = { authorization: `Basic ${btoa('admin:secret')}` };

/** Only timing changes: work is more frequent, and a stall of the machine causes no timeout or skipped run. */
const timing = {
  "'0 16 * * 1-5'": "'* * * * * *'",
  '}, null)': "}, null, { catchUp: 'all' })",
  'sleep(1_000,': 'sleep(20,',
  "namespace: 'shipping'": "namespace: 'shipping', sessionTtlMs: 60_000",
  'timeoutMs: 1_000': 'timeoutMs: 60_000',
  'timeoutMs: 10_000': 'timeoutMs: 60_000',
  'drainTimeoutMs: 20_000': 'drainTimeoutMs: 60_000',
  'sleep(5_000)': delayEndedByStdin,
};

interface Replica {
  readonly name: string;
  readonly program: ConclaveProgram;
  readonly url: string;
}

it('a rolling deploy under load fails no request, and cuts off or repeats no job', async () => {
  await using cluster = await Cluster.start();
  const options = { endpoints: cluster.endpoints, namespace: 'shipping' };
  await using conclave = await connect(options);
  using carrier = await startCarrier();
  await using balancer = await LoadBalancer.start();
  const script = editedService();
  const start = async (name: string): Promise<Replica> => {
    const env = { CONCLAVE_ENDPOINTS: cluster.endpoints.join(','), CARRIER_URL: carrier.urlFor(name) };
    const replica = { name, ...(await listening(script, env)) };
    balancer.add(replica.url);
    await until(() => balancer.routesTo(replica.url), `${name} is ready`);
    return replica;
  };
  const callsTo = (path: string): Call[] => carrier.calls.filter((call) => call.path === path);
  const idsSentTo = (path: string): string[] => callsTo(path).map(idOf).sort();

  /** Stops the leader with a request, a job of each queue and a poll in flight, and a request waiting. */
  async function stopWhileBusy({ name, program, url }: Replica): Promise<void> {
    const stream = await fetch(`${url}/admin/live?request={"view":"home"}`, { headers: admin });
    expect(stream.status).toBe(200);
    await using other = await connect({ ...options, sessionTtlMs: 60_000 });
    const order = load.nextOrder();
    const lock = other.mutex(`orders/${order}`);
    const hold = await lock.acquire();
    const waiting = ship(url, order);
    await until(async () => (await lock.inspect()).waiters.length > 0, 'a request waits for its lock');
    const delays = ['parcels', 'notifications', 'pickups', 'deliveries'].map((path) =>
      carrier.delayNext((call) => call.caller === name && call.path === path),
    );
    await until(() => delays.every(({ call }) => call !== undefined), `${name} is busy`);

    program.child.kill('SIGTERM');
    await stream.text(); // An open dashboard would keep the server from closing.
    await until(() => !balancer.routesTo(url), `${name} is not ready`);
    expect((await fetch(`${url}/live`)).status).toBe(200);
    const booked = callsTo('parcels').length;
    await until(() => callsTo('parcels').length >= booked + 10, 'the other replica takes the load');
    program.feed('\n');
    await untilRefused(url);

    expect(delays.map(({ call }) => call?.state)).toEqual(['open', 'open', 'open', 'open']);
    for (const delay of delays) delay.end();
    await until(() => callsTo('deliveries').at(-1)?.caller !== name, 'the other replica leads');
    await hold.release(); // By now, only the HTTP server keeps the drain from ending.
    expect(await waiting).toBe(`200 parcel-${order}`);
    expect(await program.ended).toMatchObject({ status: 0, stderr: '' });
  }

  const first = await start('old-1');
  await until(() => callsTo('deliveries').length > 0, 'old-1 leads');
  const second = await start('old-2');
  const load = new Load(balancer.url);
  onTestFinished(() => load.stop());
  await stopWhileBusy(first);
  const third = await start('new-1');
  await stopWhileBusy(second);
  const fourth = await start('new-2');
  await until(() => callsTo('parcels').some(({ caller }) => caller === 'new-2'), 'new-2 ships an order');
  await load.stop();
  const notified = load.orders.flatMap((order) => [`shipped/${order}`, `delivered/${order}`]).sort();
  await until(() => new Set(idsSentTo('notifications')).size >= notified.length, 'all jobs have run');
  for (const { program } of [fourth, third]) {
    program.feed('\n').child.kill('SIGTERM');
    expect(await program.ended).toMatchObject({ status: 0, stderr: '' });
  }

  expect(load.failures).toEqual([]);
  expect(callsTo('accounts').map(({ caller }) => caller)).toEqual(['old-1']);
  expect(carrier.calls.filter(({ state }) => state !== 'completed')).toEqual([]);
  expect(idsSentTo('parcels')).toEqual([...load.orders].sort());
  expect(idsSentTo('notifications')).toEqual(notified);

  // An occurrence during the last shutdown may still be waiting.
  const { jobs: waiting } = await conclave.queue('pickups').jobs({ state: 'ready' });
  const pickups = [...idsSentTo('pickups'), ...waiting.map(({ id }) => id)].sort();
  const times = pickups.map((id) => Date.parse(id.replace('pickup@', '')));
  expect(times).toEqual(times.map((_, index) => times[0]! + index * 1_000));

  const polls = callsTo('deliveries');
  expect(polls.filter(({ concurrent }) => concurrent.some(({ path }) => path === 'deliveries'))).toEqual([]);
  const leaders = polls.map(({ caller }) => caller).filter((caller, i, all) => caller !== all[i - 1]);
  expect(leaders).toEqual(['old-1', 'old-2', 'new-1']);

  // Only the result of a finished job keeps a lease, which expires after `keepMs`.
  const { kvs } = await conclave.store.get(prefix('shipping/'));
  const leased = kvs.filter(({ lease }) => lease !== 0n).map(({ key }) => toText(key));
  expect(leased.filter((key) => !/^shipping\/queue\/\w+\/result\//.test(key))).toEqual([]);
  for (const name of ['notifications', 'pickups'])
    expect(await conclave.queue(name).inspect()).toMatchObject({ running: [], delayed: 0, dead: 0 });
});

it('runs unchanged with the stand-in carrier, and shows the dashboard only to the administrator', async () => {
  const carrier = await listening('examples/service/carrier.js', {});
  const env = { CONCLAVE_ENDPOINTS: 'memory:', CARRIER_URL: carrier.url };
  const { url } = await listening('examples/service/server.js', env);
  const statusOf = async (headers = {}): Promise<number> =>
    (await fetch(`${url}/admin/`, { headers })).status;

  expect(await ship(url, '42')).toBe('200 parcel-42');
  await carrier.program.printed('/notifications shipped/42');
  await carrier.program.printed('/notifications delivered/42');
  const notification = async (): Promise<string> => (await fetch(`${url}/orders/42/notification`)).text();
  await until(async () => (await notification()) === 'message-shipped/42', 'the result is stored');
  expect(await statusOf(admin)).toBe(200);
  expect(await statusOf({ authorization: `Basic ${btoa('admin:wrong')}` })).toBe(401);
  expect(await statusOf()).toBe(401);
});

it('compiles under the settings of tsc --init', () => {
  const path = 'examples/service/server.js';
  const flags = ['--allowJs', '--noUncheckedIndexedAccess', '--verbatimModuleSyntax'];
  using program = programOf(new Map([[path, readFileSync(join(root, path), 'utf8')]]), ...flags);
  expect(errorsOf(program, path)).toEqual([]);
});

/** Sends orders until it is stopped. Each is sent twice concurrently, so two replicas compete for its lock. */
class Load {
  readonly orders: string[] = [];
  readonly failures: string[] = [];
  readonly #clients: Promise<void>[];
  #isStopped = false;

  constructor(url: string) {
    this.#clients = [1, 2, 3, 4].map(() => this.#send(url));
  }

  nextOrder(): string {
    const order = String(this.orders.length);
    this.orders.push(order);
    return order;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients);
  }

  async #send(url: string): Promise<void> {
    while (!this.#isStopped) {
      const order = this.nextOrder();
      const responses = await Promise.all([ship(url, order), ship(url, order)]);
      this.failures.push(...responses.filter((response) => response !== `200 parcel-${order}`));
      await sleep(20); // Leaves the workers enough CPU time to keep up.
    }
  }
}

function ship(url: string, order: string): Promise<string> {
  return fetch(`${url}/orders/${order}/ship`, { method: 'POST' }).then(
    async (response) => `${response.status} ${await response.text()}`,
    String,
  );
}

/** Returns the path of a copy of the service with the test's `timing`. */
function editedService(): string {
  const folder = programFolder();
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const path = join(folder, 'server.mjs');
  writeFileSync(path, edited(readFileSync(join(root, 'examples/service/server.js'), 'utf8'), timing));
  return relative(root, path);
}

async function listening(script: string, env: Record<string, string>): Promise<Omit<Replica, 'name'>> {
  const program = new ConclaveProgram([], { ...env, PORT: '0', ADMIN_PASSWORD: 'secret' }, script);
  onTestFinished(() => program[Symbol.asyncDispose]());
  await program.printed('listening on port');
  return { program, url: `http://127.0.0.1:${/port (\d+)/.exec(program.stdout)![1]!}` };
}
