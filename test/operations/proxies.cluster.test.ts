import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { DiagnosticEvents } from '../../src/base/diagnostics.js';
import { type Conclave, ConclaveError, connect, type Hold } from '../../src/index.js';
import { TransportError } from '../../src/store/transport.js';
import { eventually } from '../support/eventually.js';
import { Cluster } from '../support/rig/cluster.js';
import { skipWithout } from '../support/rig/etcd-version.js';
import { type Edit, type ProxyName, ReverseProxy } from './reverse-proxy.js';

const login = { username: 'root', password: 'secret' };
const sessionTtlMs = 15_000;
const holders = 8;

/** Sets a directive of nginx that the manual's configuration has. */
const setting =
  (name: string, value: number): Edit =>
  (block) => {
    const directive = new RegExp(`${name} \\d+`);
    expect(block).toMatch(directive);
    return block.replace(directive, `${name} ${value}`);
  };
const frequentGoaways = setting('keepalive_requests', 20);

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
  ['nginx', 'installed', 'nginx', undefined],
  ['nginx', '3.6', 'nginx', undefined],
  ['nginx with frequent GOAWAYs', '3.6', 'nginx', frequentGoaways],
  ['haproxy', 'installed', 'haproxy', undefined],
  ['haproxy', '3.6', 'haproxy', undefined],
] as const)('behind %s (etcd: %s),', (_title, version, name, edit) => {
  beforeEach(skipWithout(version));
  const startEtcd = () => Cluster.start({ version, rootPassword: login.password });

  it.each(Object.entries(faults))('locks, a leader and a worker survive %s', async (_, inject) => {
    await using etcd = await startEtcd();
    await using proxy = await ReverseProxy.start(name, etcd.endpoints[0]!, edit);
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
    await using proxy = await ReverseProxy.start(name, etcd.endpoints[0]!, edit);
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

it('frequent GOAWAYs cost no call, session or stream', async () => {
  await using etcd = await Cluster.start();
  await using proxy = await ReverseProxy.start('nginx', etcd.endpoints[0]!, frequentGoaways);
  const brokenStreams: unknown[] = [];
  const onRetry = (event: unknown): void => {
    const { what, error } = event as DiagnosticEvents['conclave:retry'];
    // A stream that is opened just as the GOAWAY arrives is refused, and has nothing to re-create.
    const wasRefused = error instanceof TransportError && error.neverSent;
    if (what.includes(' stream to ') && !wasRefused) brokenStreams.push(error);
  };
  subscribe('conclave:retry', onRetry);
  onTestFinished(() => void unsubscribe('conclave:retry', onRetry));
  await using app = await connect({ endpoints: proxy.endpoint, sessionTtlMs });
  const hold = await app.mutex('m').acquire();
  const configs = Array.from({ length: 200 }, (_, i) => app.config<number>(`c${i}`, { fallback: 0 }));
  for (const config of configs) await config.ready();

  let round = 0;
  for (const end = performance.now() + sessionTtlMs; performance.now() < end;) {
    const value = ++round;
    await Promise.all(configs.slice(0, 10).map((config) => config.set(value, { force: true })));
    await app.store.put('plain', String(value));
  }
  for (const { key } of configs) await app.store.put(key, '-1');

  await eventually(() => expect(configs.filter(({ current }) => current !== -1)).toEqual([]));
  expect(hold.isHeld()).toBe(true);
  expect(brokenStreams).toEqual([]);
});

describe('300 clients that each hold a lock', () => {
  const count = 300;

  /** Returns how many of them have acquired their lock, and still hold it one TTL later. */
  async function survivorsBehind(name: ProxyName, edit?: Edit): Promise<number> {
    await using etcd = await Cluster.start();
    await using proxy = await ReverseProxy.start(name, etcd.endpoints[0]!, edit);
    const clients: Conclave[] = [];
    const holds: Hold[] = [];
    try {
      while (holds.length < count) {
        const client = await connect({ endpoints: proxy.endpoint, sessionTtlMs });
        clients.push(client);
        holds.push(await client.mutex(`lock-${holds.length}`).acquire({ timeoutMs: sessionTtlMs }));
      }
    } catch (error) {
      if (!(error instanceof ConclaveError)) throw error;
    }
    await sleep(sessionTtlMs);
    const survivors = holds.filter(({ signal }) => !signal.aborted).length;
    await Promise.allSettled(clients.map((client) => client.close()));
    return survivors;
  }

  it.each(['nginx', 'haproxy'] as const)('keep it behind %s', async (name) => {
    expect(await survivorsBehind(name)).toBe(count);
  });

  it("exceed nginx's default of 512 worker_connections", async () => {
    expect(await survivorsBehind('nginx', setting('worker_connections', 512))).toBeLessThan(200);
  });
});
