import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeEach, describe, expect, it } from 'vitest';
import { type Conclave, connect } from '../../src/index.js';
import { eventually } from '../support/eventually.js';
import { Cluster } from '../support/rig/cluster.js';
import { skipWithout } from '../support/rig/etcd-version.js';
import { ReverseProxy } from './reverse-proxy.js';

const login = { username: 'root', password: 'secret' };
const sessionTtlMs = 15_000;
const holders = 8;

const faults: Record<string, (etcd: Cluster, proxy: ReverseProxy) => Promise<void>> = {
  'a freeze': async (etcd) => {
    etcd.stop(0);
    await sleep(6_000);
    etcd.cont(0);
  },
  'a restart': async (etcd) => {
    await etcd.kill(0);
    await sleep(2_000);
    await etcd.restart(0);
  },
  'a missing route': async (_, proxy) => {
    await proxy.restart({ hasRoute: false });
    await sleep(sessionTtlMs / 3); // long enough for a renewal of every session
    await proxy.restart({ hasRoute: true });
  },
};

// Unlike the etcd of Debian, 3.6 checks the auth token of a renewal.
describe.concurrent.each([
  ['nginx', 'installed'],
  ['nginx', '3.6'],
  ['haproxy', 'installed'],
  ['haproxy', '3.6'],
] as const)('behind %s (etcd: %s),', (name, version) => {
  beforeEach(skipWithout(version));
  const startEtcd = () => Cluster.start({ version, rootPassword: login.password });

  it.each(Object.entries(faults))('locks, a leader and a worker survive %s', async (_, inject) => {
    await using etcd = await startEtcd();
    await using proxy = await ReverseProxy.start(name, etcd.endpoints[0]!);
    const options = { endpoints: proxy.endpoint, sessionTtlMs, ...login };
    const clients: Conclave[] = [];
    await using _closing = {
      [Symbol.asyncDispose]: async () => {
        await Promise.all(clients.map((client) => client.close()));
      },
    };
    const holds = [];
    for (let i = 0; i < holders; i++) {
      const client = await connect({ ...options, ...(i % 4 === 0 && { keepAlive: 'thread' }) });
      clients.push(client);
      holds.push(await client.mutex(`lock-${i}`).acquire());
      await sleep(sessionTtlMs / 3 / holders); // the fault meets each client at another point between renewals
    }

    await using app = await connect(options);
    const queue = app.queue<number>('jobs');
    const finalErrors: unknown[] = [];
    const terms: AbortSignal[] = [];
    let lastJob = 0;
    let runs = 0;
    const calls = [
      queue.work(async ({ value }) => {
        runs++;
        lastJob = value;
        await sleep(500); // the first job is acknowledged during the fault
      }),
      app.election('leader').lead(async ({ signal }) => {
        terms.push(signal);
        await once(signal, 'abort');
      }),
      app.election('periodic').lead(() => {}, { pauseMs: 100 }),
    ];
    for (const call of calls) call.catch((error: unknown) => finalErrors.push(error));
    await eventually(() => expect(terms).toHaveLength(1));
    await queue.enqueue(1);
    await eventually(() => expect(lastJob).toBe(1));

    // After one TTL, only a session that was renewed after the fault is still alive.
    await Promise.all([inject(etcd, proxy), sleep(sessionTtlMs)]);

    expect(finalErrors).toEqual([]);
    expect(holds.filter(({ signal }) => signal.aborted).length).toBe(0);
    expect(terms.map(({ aborted }) => aborted)).toEqual([false]);
    await queue.enqueue(2);
    await eventually(() => expect(lastJob).toBe(2));
    expect(runs).toBe(2);
    const next = app.mutex('lock-0').acquire();
    await holds[0]!.release();
    expect((await next).fencingToken).toBeGreaterThan(holds[0]!.fencingToken);
  });

  it('large values and administration work, and errors name their cause', async () => {
    await using etcd = await startEtcd();
    await using proxy = await ReverseProxy.start(name, etcd.endpoints[0]!);
    const options = { endpoints: proxy.endpoint, ...login };
    await using app = await connect(options);
    await app.store.put('large', new Uint8Array(1_400_000));
    expect((await app.store.cluster.list()).members).toHaveLength(1);
    await expect(connect({ ...options, password: 'wrong' })).rejects.toMatchObject({ code: 'AUTH' });

    await proxy.restart({ hasRoute: false });

    const message = expect.stringContaining('404') as string;
    await expect(connect(options)).rejects.toMatchObject({ code: 'UNSUPPORTED', message });
    await expect(app.store.cluster.list()).rejects.toMatchObject({ code: 'UNAVAILABLE', message });
  });
});
