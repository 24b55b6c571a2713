import { expect, it } from 'vitest';

import { Conclave, prefix } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { figure } from '../support/rig/figure.js';
import { idOf, tableIn } from '../project/tables.js';

/** With `CONCLAVE_CLIENTS=10000`, the test takes minutes and needs a few gigabytes of memory. */
const clients = Number(process.env['CONCLAVE_CLIENTS'] ?? 100);
/** The time allowed for all clients to reach their idle state. */
const settlingMs = 30_000;
const minutes = 1;

const never = (): Promise<void> => new Promise(() => {});

/** The number of processes that share one lock, queue or group. */
const processesOfService = 50;

/** The activity of each kind of client, keyed by the id of its row in docs/operations/capacity.md. */
const workloads: Readonly<Record<string, (client: Conclave, service: number, index: number) => unknown>> = {
  holder: (client, _, index) => client.mutex(`own ${index}`).acquire(),
  waiter: (client, service) => client.mutex(`wanted ${service}`).run(never),
  worker: (client, service) => client.queue(`jobs ${service}`).work(never),
  member: (client, service) => client.group(`members ${service}`).join('http://10.0.0.1:8080'),
};

/** The cost of one client. Requests and renewals are per minute; the other fields are current totals. */
interface Cost {
  readonly requests: number;
  readonly renewals: number;
  readonly watches: number;
  readonly keys: number;
  readonly bytes: number;
}

/**
 * Measures the idle cost per client of `count` clients, which are assigned the named activities round-robin.
 */
async function costOf(names: readonly string[], count: number): Promise<Cost> {
  const world = await World.open({ trace: false });
  const all = Array.from({ length: count }, () => world.peer());
  all.forEach(({ transport, runtime, name }, index) => {
    // The table is for clients without a user. `world.client()` has a role lease, like a client with one.
    const client = Conclave.over(transport, { runtime, holder: name, process: { host: name, pid: index } });
    const service = Math.floor(index / names.length / processesOfService);
    const started = workloads[names[index % names.length] ?? '']?.(client, service, index);
    void Promise.resolve(started).catch(() => {}); // the world is never closed, so these calls stay pending
  });
  await world.advance(settlingMs);
  const before = all.map((client) => world.calls(client).length);
  await world.advance(minutes * 60_000);
  const sent = all
    .flatMap((client, index) => world.calls(client).slice(before[index]))
    .filter(({ method }) => method !== 'status') // sent only after writes, or once every three minutes
    .filter((call) => call.method !== 'watch' || call.request.exclude.length < 2); // a stream's heartbeat
  const renewals = sent.filter(({ method }) => method === 'keepAlive').length;
  const { kvs } = await world.store.get(prefix(''));
  const sizes = kvs.map(({ key, value }) => key.length + value.length);
  const each = (sum: number): number => sum / count;
  return {
    requests: each((sent.length - renewals) / minutes),
    renewals: each(renewals / minutes),
    watches: each(all.reduce((sum, client) => sum + world.watches(client).length, 0)),
    keys: each(kvs.length),
    bytes: each(sizes.reduce((sum, size) => sum + size, 0)),
  };
}

/** Returns the table in docs/operations/capacity.md, keyed by row id. */
function documentedCosts(): ReadonlyMap<string, Cost> {
  return new Map(
    tableIn('docs/operations/capacity.md', 'idle-cost-table').map((row) => {
      const [requests = 0, renewals = 0, watches = 0, keys = 0, bytes = 0] = row.slice(1).map(Number);
      return [idOf(row), { requests, renewals, watches, keys, bytes }];
    }),
  );
}

/**
 * Allows a 20% deviation: some work is shared by all clients, and some may fall outside the measured minute.
 */
function expectAbout(cost: Cost, expected: Cost): void {
  for (const [metric, value] of Object.entries(expected) as [keyof Cost, number][]) {
    expect(cost[metric], metric).toBeGreaterThan(0.8 * value);
    expect(cost[metric], metric).toBeLessThan(1.2 * value);
  }
}

// capacity.md: idle-cost
it('an idle process costs what docs/operations/capacity.md specifies', { timeout: 60_000 }, async () => {
  const documented = documentedCosts();
  expect([...documented.keys()]).toEqual(Object.keys(workloads));
  for (const [name, expected] of documented) expectAbout(await costOf([name], 16), expected);
});

// capacity.md: idle-cost
it(`the cost per process stays the same with ${clients} processes`, { timeout: 3_600_000 }, async () => {
  const documented = [...documentedCosts().values()];
  const mean = (metric: keyof Cost): number =>
    documented.reduce((sum, cost) => sum + cost[metric], 0) / documented.length;
  const cost = await costOf(Object.keys(workloads), clients);
  figure(`each of ${clients} processes`, JSON.stringify(cost));
  expectAbout(cost, {
    requests: mean('requests'),
    renewals: mean('renewals'),
    watches: mean('watches'),
    keys: mean('keys'),
    bytes: mean('bytes'),
  });
});
