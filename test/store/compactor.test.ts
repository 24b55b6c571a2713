import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Conclave, type ConclaveOptions } from '../../src/client/conclave.js';
import { TransportError, type Transport } from '../../src/store/transport.js';
import { Engine } from '../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../src/transport/memory/transport.js';
import { RecordingLogger } from '../client/logging/recording-logger.js';
import { mentioning } from '../support/mentioning.js';
import { ManualRuntime } from './manual-runtime.js';

const minuteMs = 60_000;
const gib = 2 ** 30;

/** The in-memory engine with a size, in which each write takes a given share of the quota. */
class SizedEtcd {
  readonly runtime = new ManualRuntime();
  readonly engine = new Engine({ runtime: this.runtime });
  readonly logger = new RecordingLogger();
  readonly clients: Conclave[] = [];
  readonly requests: string[] = [];
  /** For each compaction, the state just before it. */
  readonly compactions: { used: number; keptShare: number; keptMs: number }[] = [];
  quota = 2 * gib;
  reportsQuota = true;
  live = 0;
  peak = 0;
  reject: (method: string) => TransportError | undefined = () => undefined;
  losesResponse: (method: string) => boolean = () => false;
  #history: { revision: bigint; share: number; at: number }[] = [];
  #start = 1n;

  get used(): number {
    return this.#history.reduce((sum, { share }) => sum + share, this.live);
  }

  client(options: ConclaveOptions = {}): Conclave {
    const transport = new MemoryTransport(this.engine, ['a']);
    const unary = transport.unary.bind(transport) as (...args: unknown[]) => Promise<object>;
    const sized = async (endpoint: string, method: string, request: { revision: bigint }, last: unknown) => {
      this.requests.push(method);
      const error = this.reject(method);
      if (error) throw error;
      const response = await unary(endpoint, method, request, last);
      if (method === 'compact') this.#compacted(request.revision);
      if (this.losesResponse(method)) throw new TransportError('unavailable', 'the connection broke');
      if (method !== 'status') return response;
      const size = BigInt(Math.round(this.used * this.quota));
      const dbSizeQuotaBytes = this.reportsQuota ? BigInt(this.quota) : undefined;
      return { ...response, dbSizeBytes: size, dbSizeInUseBytes: size, dbSizeQuotaBytes };
    };
    const patched = Object.assign(transport, { admin: {}, unary: sized }) as unknown as Transport;
    const client = Conclave.over(patched, { ...options, runtime: this.runtime, logger: this.logger });
    this.clients.push(client);
    return client;
  }

  /** Writes `share` of the quota, evenly over some minutes. Every client sees each write. */
  async write(share: number, { minutes = 100, writes = 200, isLive = false } = {}): Promise<void> {
    for (let i = 0; i < writes; i++) {
      const { header } = await this.clients.at(-1)!.store.put('k', '');
      if (isLive) this.live += share / writes;
      this.#history.push({ ...header, share: isLive ? 0 : share / writes, at: this.runtime.now() });
      this.peak = Math.max(this.peak, this.used);
      for (const { store } of this.clients) await store.get('k');
      await this.runtime.advance((minutes * minuteMs) / writes);
    }
  }

  async closeClients(): Promise<void> {
    for (const client of this.clients.splice(0)) await client.close();
  }

  warnings(text: string): string[] {
    return this.logger.lines.map(({ message }) => message).filter((message) => message.includes(text));
  }

  #compacted(revision: bigint): void {
    const latest = this.engine.execute('status', {}).header.revision;
    const kept = this.#history.filter((each) => each.revision >= revision);
    const keptShare = Number(latest - revision) / Number(latest - this.#start);
    this.compactions.push({ used: this.used, keptShare, keptMs: this.runtime.now() - kept[0]!.at });
    [this.#history, this.#start] = [kept, revision];
  }
}

let etcd: SizedEtcd;

beforeEach(() => {
  etcd = new SizedEtcd();
});

afterEach(async () => {
  await etcd.closeClients();
  expect(etcd.runtime.pendingTimers, 'timers left').toBe(0);
});

function expectGentleCompactions(): void {
  expect(etcd.compactions).not.toEqual([]);
  for (const { used, keptShare } of etcd.compactions) {
    expect(used).toBeGreaterThan(0.5);
    expect(keptShare).toBeGreaterThanOrEqual(0.5);
  }
}

const denied = new TransportError('permission-denied', 'etcdserver: permission denied');

describe('an etcd that nobody compacts', () => {
  it.each([1, 5])('stays below its quota with %i clients, and keeps ten minutes', async (clients) => {
    for (let i = 0; i < clients; i++) etcd.client({ namespace: `app${i}` });
    await etcd.write(3, { minutes: 120, writes: 600 });

    expectGentleCompactions();
    expect(etcd.peak).toBeLessThan(0.8);
    for (const { keptMs } of etcd.compactions) expect(keptMs).toBeGreaterThan(10 * minuteMs);
  });

  it('keeps less if it would fill sooner, even after an idle hour, and warns once', async () => {
    etcd.client();
    await etcd.write(0.01, { writes: 1, minutes: 60 });
    await etcd.write(4, { minutes: 4, writes: 480 });

    expectGentleCompactions();
    expect(etcd.peak).toBeLessThan(0.85);
    expect(etcd.warnings('compacted the history')).toEqual([
      expect.stringMatching(mentioning('--auto-compaction-retention', 'autoCompact')),
    ]);
    expect(etcd.warnings('guess')).toEqual([]);
  });

  it('is compacted by clients that each live for a minute', async () => {
    for (let i = 0; i < 100; i++) {
      etcd.client();
      await etcd.write(0.02, { minutes: 1, writes: 4 });
      await etcd.closeClients();
    }
    expectGentleCompactions();
    expect(etcd.peak).toBeLessThan(0.8);
  });

  it('keeps the newer half of a history that was already long', async () => {
    etcd.client({ autoCompact: false });
    await etcd.write(0.7);
    for (let i = 0; i < 5; i++) etcd.client();
    await etcd.write(0.25);

    expectGentleCompactions();
    expect(etcd.compactions).toHaveLength(1);
  });

  it('is compacted far enough if most of its revisions are small', async () => {
    etcd.client();
    await etcd.write(0.01, { writes: 3_000 });
    await etcd.write(2, { writes: 200, minutes: 200 });
    expectGentleCompactions();
    expect(etcd.peak).toBeLessThan(0.85);
  });

  it.each([0.7, 0.87, 0.92])('is compacted after a backlog of %d of the quota has drained', async (share) => {
    etcd.client();
    await etcd.write(share, { isLive: true });
    etcd.live = 0;
    await etcd.write(share, { writes: 1, minutes: 1 });
    await etcd.write(1, { writes: 400, minutes: 400 });
    expect(etcd.peak).toBeLessThan(1);
    expect(etcd.used).toBeLessThan(0.8);
  });

  it('is compacted although the key of the plan has a foreign value', async () => {
    await etcd.client().store.put('conclave:compaction', 'not JSON');
    await etcd.write(1);
    expectGentleCompactions();
  });

  it.each([2, 4])('assumes a quota before etcd 3.6, which fits one of %i GiB', async (quota) => {
    Object.assign(etcd, { reportsQuota: false, quota: quota * gib, live: quota === 4 ? 0.55 : 0 });
    etcd.client();
    await etcd.write(1.5, { writes: 300, minutes: 300 });

    expect(etcd.peak).toBeLessThan(0.95);
    for (const { keptMs } of etcd.compactions) expect(keptMs).toBeGreaterThan(10 * minuteMs);
    expect(etcd.warnings('guess')).toHaveLength(1);
  });

  it('is compacted after a client failed between its plan and its compaction', async () => {
    etcd.client();
    etcd.reject = (method) => (method === 'compact' ? new TransportError('internal', 'failed') : undefined);
    await etcd.write(0.7);
    await etcd.closeClients();
    etcd.reject = () => undefined;
    etcd.client();
    await etcd.write(2);

    expect(etcd.compactions.length).toBeGreaterThan(2);
    expect(etcd.peak).toBeLessThan(0.9);
  });

  it.each([
    ['the response to its plan was lost', 'txn', false],
    ['its compaction failed', 'compact', false],
    ['its compaction failed and its client exited', 'compact', true],
  ])('is compacted at the next check after %s', async (_, failing, exits) => {
    etcd.client();
    await etcd.write(0.55);
    etcd.requests.length = 0;
    if (failing === 'txn') etcd.losesResponse = (method) => method === failing;
    else
      etcd.reject = (method) => (method === failing ? new TransportError('internal', 'failed') : undefined);
    while (!etcd.requests.includes(failing)) await etcd.write(0.005, { minutes: 1, writes: 2 });
    Object.assign(etcd, { losesResponse: () => false, reject: () => undefined });
    if (exits) {
      await etcd.closeClients();
      etcd.client();
    }
    expect(etcd.compactions).toEqual([]);

    await etcd.write(0, { minutes: 3, writes: 3 });

    expect(etcd.compactions).toHaveLength(1);
  });
});

describe('a client does not compact', () => {
  it('with autoCompact: false', async () => {
    etcd.client({ autoCompact: false });
    await etcd.write(0.99);
    expect(etcd.requests.filter((method) => method === 'compact' || method === 'txn')).toEqual([]);
    expect(() => etcd.client({ autoCompact: 'false' as never })).toThrow(mentioning('autoCompact'));
  });

  it.each([0.1, 0.4, 0.9])('once someone else has, after %d of the quota was written', async (before) => {
    const { store } = etcd.client();
    await etcd.write(before);
    await store.compact((await store.get('k')).header.revision - 5n);
    etcd.compactions.length = 0;
    await etcd.write(0.95, { minutes: 300 });
    expect(etcd.compactions).toEqual([]);
  });

  it('while live data that fills most of the quota stays as it is', async () => {
    etcd.live = 0.7;
    etcd.client();
    await etcd.write(0.1, { minutes: 600 });
    expect(etcd.compactions).toEqual([]);
  });

  it('again after a compaction that live data made useless', async () => {
    etcd.client();
    await etcd.write(0.7, { isLive: true });
    expect(etcd.compactions).toHaveLength(1);
    await etcd.write(0.05, { minutes: 600 });
    expect(etcd.compactions).toHaveLength(1);
  });

  it.each(['txn', 'compact'])(
    'if its role forbids a %s, but warns, and retries once per hour',
    async (name) => {
      etcd.client();
      etcd.reject = (method) => (method === name ? denied : undefined);
      await etcd.write(0.99, { minutes: 50 });

      expect(etcd.requests.filter((method) => method === name)).toHaveLength(1);
      expect(etcd.warnings('compacted the history')).toEqual([]);
      expect(etcd.warnings('no lock can be acquired')).toHaveLength(2);
    },
  );
});

it('sends one request per minute while less than a quarter of the quota is in use', async () => {
  etcd.client();
  await etcd.write(0.2, { minutes: 100, writes: 200 });
  const others = etcd.requests.length - 2 * 200;
  expect(others).toBeLessThanOrEqual(102);
});
