import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { whenAborted } from '../../../src/base/cancellation.js';
import { Conclave } from '../../../src/client/conclave.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import { Renewer } from '../../../src/core/session/renewer.js';
import { put } from '../../../src/store/model/operations.js';
import { hasConflictingClusters } from '../../../src/store/request/rejections.js';
import { type AdminTransport, type Transport, TransportError } from '../../../src/store/transport.js';
import { ManualRuntime } from '../manual-runtime.js';
import { neverSent } from '../scripted-transport.js';

/** What an address leads to: a cluster, an error for every request, or no response at all. */
type Target = Engine | TransportError | 'silent';

const down = neverSent();
let runtime: ManualRuntime;
let real: Engine;
let stray: Engine;
let warnings: string[];
let clients: Conclave[];

/** The endpoints `a`, `b` and so on. A client starts with `a`. */
class Network implements Transport {
  readonly endpoints: readonly string[];
  readonly sent: string[] = [];
  readonly delaysMs = new Map<string, number>();
  readonly connecting = new Set<string>();
  readonly learners = new Set<string>();
  readonly #targets = new Map<string, Target>();
  readonly #links = new Map<string, MemoryTransport>();
  readonly #connections = new Map<string, object>();

  constructor(...targets: readonly Target[]) {
    this.endpoints = targets.map((_, i) => 'abcde'[i]!);
    targets.forEach((target, i) => this.route(this.endpoints[i]!, target));
  }

  route(endpoint: string, target: Target): void {
    this.#connections.set(endpoint, {});
    this.routeBehindProxy(endpoint, target);
  }

  /** Replaces the member without breaking the client's connection. */
  routeBehindProxy(endpoint: string, target: Target): void {
    this.reset(endpoint);
    this.#targets.set(endpoint, target);
    const link =
      target instanceof Engine ? new MemoryTransport(target, [endpoint]) : new MemoryTransport(real);
    this.#links.set(endpoint, link);
  }

  readonly unary: Transport['unary'] = async (endpoint, method, request, options) => {
    this.sent.push(`${endpoint} ${method}`);
    const target = this.#targets.get(endpoint);
    const delayMs = this.delaysMs.get(endpoint);
    const link = this.#links.get(endpoint)!;
    if (target instanceof TransportError) throw target;
    if (this.learners.has(endpoint) && method !== 'status')
      throw new TransportError('unavailable', 'etcdserver: rpc not supported for learner');
    if (target === 'silent' || delayMs)
      await new Promise<void>((resolve, reject) => {
        if (delayMs) runtime.setTimer(delayMs, resolve);
        whenAborted(options.signal, () => reject(neverSent('canceled', 'cancelled')));
      });
    return link.unary(endpoint, method, request, options);
  };

  readonly admin = {
    admit: () => {},
    unary: (endpoint: string, method: string) => {
      this.sent.push(`${endpoint} ${method}`);
      const engine = this.#targets.get(endpoint) as Engine;
      if (method === 'cluster.list')
        return Promise.resolve({ ...engine.execute('status', {}), members: [{ clientUrls: [endpoint] }] });
      return Promise.resolve(method === 'maintenance.status' ? engine.execute('status', {}) : {});
    },
  } as unknown as AdminTransport;

  readonly watchStream: Transport['watchStream'] = (endpoint, listener) =>
    this.#links.get(endpoint)!.watchStream(endpoint, listener);

  readonly keepAliveStream: Transport['keepAliveStream'] = (endpoint, listener) =>
    this.#links.get(endpoint)!.keepAliveStream(endpoint, listener);

  connectionTo(endpoint: string): object | undefined {
    return this.#connections.get(endpoint);
  }

  isConnected(endpoint: string): boolean {
    return this.#targets.get(endpoint) instanceof Engine && !this.connecting.has(endpoint);
  }

  reset(endpoint: string): void {
    this.#links.get(endpoint)?.reset(endpoint);
  }

  async close(): Promise<void> {
    for (const link of this.#links.values()) await link.close();
  }
}

beforeEach(() => {
  runtime = new ManualRuntime();
  runtime.randomValue = 0.3; // selects the first endpoint, and lets time pass between retries
  real = new Engine({ runtime, clusterId: 0xaan });
  stray = new Engine({ runtime, clusterId: 0xbbn });
  // With a higher revision and the same term, only the id gives the stray member away.
  for (let i = 0; i < 100; i++) stray.execute('put', put('key', 'stray'));
  clients = [];
  warnings = [];
  vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
});

afterEach(async () => {
  const closed = Promise.all(clients.map((client) => client.close()));
  await runtime.advance(60_000);
  await closed;
  vi.restoreAllMocks();
});

function clientOf(network: Network): Conclave {
  const client = Conclave.over(network, { runtime, sessionTtlMs: 30_000 });
  clients.push(client);
  return client;
}

async function run<T>(promise: Promise<T>): Promise<T> {
  const state = { isSettled: false };
  const settle = (): void => void (state.isSettled = true);
  promise.then(settle, settle);
  for (let ms = 0; !state.isSettled && ms < 20_000; ms += 50) await runtime.advance(50);
  expect(state.isSettled).toBe(true);
  return promise;
}

async function clusterOf({ store }: Conclave): Promise<bigint> {
  return (await run(store.get('key'))).header.clusterId;
}

async function connected(size = 3) {
  const network = new Network(...Array.from({ length: size }, () => real));
  const client = clientOf(network);
  await clusterOf(client);
  return { network, client, store: client.store };
}

describe('when the member in use becomes a cluster of its own', () => {
  it('reads fail over, with one warning', async () => {
    const { network, client } = await connected();
    network.route('a', stray);
    expect(await clusterOf(client)).toBe(0xaan);
    expect(warnings).toEqual([expect.stringMatching(/^a .* bb .* aa/)]);
  });

  it('a write is applied only in the real cluster', async () => {
    const { network, store } = await connected();
    network.route('a', stray);
    expect((await run(store.put('key', 'mine'))).header.clusterId).toBe(0xaan);
    expect(network.sent).not.toContain('a put');
  });

  it('a write that a proxy delivered to it has an unknown outcome', async () => {
    const { network, store } = await connected();
    network.routeBehindProxy('a', stray);
    await expect(run(store.put('key', 'mine'))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  it('"lease not found" is believed only from the real cluster', async () => {
    const { network, store } = await connected();
    real.execute('leaseGrant', { id: 7n, ttlSeconds: 60 });
    network.routeBehindProxy('a', stray);
    expect((await run(store.put('key', '', { lease: 7n }))).header.clusterId).toBe(0xaan);
    await expect(run(store.put('key', '', { lease: 8n }))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  // guarantees.md: stray-member
  it('holds and watches survive a short outage of the other members', async () => {
    const { network, client, store } = await connected();
    const hold = await run(client.mutex('m').acquire());
    const watch = store.watch('key');
    await run(watch.next()); // confirms the creation
    const notice = watch.next();
    network.route('a', stray);
    for (const endpoint of 'bc') network.route(endpoint, down);
    await expect(clusterOf(client)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await runtime.advance(8_000);
    for (const endpoint of 'bc') network.route(endpoint, real);
    await runtime.advance(40_000);
    const { revision } = real.execute('put', put('key', 'real')).header;
    expect(hold.isHeld()).toBe(true);
    expect((await run(notice)).value).toMatchObject({ revision });
    expect(warnings).toHaveLength(1);
  });

  it('administration calls avoid it, except for its own status', async () => {
    const { network, store } = await connected();
    network.route('a', stray);
    await run(store.maintenance.disarm({ memberId: 1n, type: 'nospace' }));
    await run(store.maintenance.moveLeader(2n));
    expect(network.sent.filter((each) => /^a .*(disarm|moveLeader)/.test(each))).toEqual([]);
    expect((await run(store.maintenance.status({ endpoint: 'a' }))).header.clusterId).toBe(0xbbn);
  });

  it('it provides no snapshot', async () => {
    const { network, store } = await connected();
    network.route('a', stray);
    const pieces = store.context.transport.admin!.snapshot('a', new AbortController().signal);
    await expect(run(pieces.next())).rejects.toMatchObject({ status: 'unavailable' });
  });

  it('a keep-alive thread that can reach no other member does not report the lease as gone', async () => {
    const network = new Network(stray, down, down);
    const events: string[] = [];
    const client = Conclave.over(new Network(real, real, real), {
      runtime,
      keepAlive: 'thread',
      startThread: (settings) => {
        const send = ({ kind }: { kind: string }): void => void events.push(kind);
        const renewer = new Renewer({ ...settings, runtime, openTransport: () => network, send });
        return {
          send: (message) => renewer.receive(message),
          receive: () => undefined,
          terminate: () => renewer.close(),
        };
      },
    });
    clients.push(client);
    await run(client.mutex('m').acquire());
    await runtime.advance(8_000);
    expect(events).toEqual([]);
    network.route('b', real);
    await runtime.advance(20_000);
    expect(new Set(events)).toEqual(new Set(['renewed']));
  });
});

describe('a new cluster id', () => {
  it.each([1, 3])('is followed from a majority of %i endpoints, after the holds were lost', async (size) => {
    const { network, client, store } = await connected(size);
    const hold = await run(client.mutex('m').acquire());
    for (const endpoint of network.endpoints.slice(0, 2)) network.route(endpoint, stray);
    const read = store.get('key').then(({ header }) => [header.clusterId, hold.signal.aborted]);
    expect(await run(read)).toEqual([0xbbn, true]);
    expect((await run(client.mutex('m').acquire())).fencingToken).toBeGreaterThan(100n);
    expect(store.generation).toBe(1);
    expect(warnings[0]).toContain('replaced');
  });

  it('is kept after a late response of the former cluster', async () => {
    const { network, client, store } = await connected(1);
    network.delaysMs.set('a', 500);
    const late = store.get('key');
    await runtime.advance(50);
    network.delaysMs.clear();
    network.route('a', stray);
    await clusterOf(client);
    expect((await run(late)).header.clusterId).toBe(0xbbn);
    expect(store.generation).toBe(1);
  });

  it('is not followed from half of the endpoints', async () => {
    const { network, client } = await connected(2);
    network.route('a', stray);
    expect(await clusterOf(client)).toBe(0xaan);
  });

  it('is not followed from members that were stray at different times', async () => {
    const { network, client, store } = await connected();
    for (let i = 0; i < 3; i++) {
      const { endpoint } = store;
      network.route(endpoint, stray);
      expect(await clusterOf(client)).toBe(0xaan);
      network.route(endpoint, real);
    }
    expect(store.generation).toBe(0);
  });
});

describe('at startup', () => {
  it('the majority wins although the stray member responds first', async () => {
    const network = new Network(stray, real, real);
    network.delaysMs.set('b', 1_000).set('c', 1_000);
    expect(await clusterOf(clientOf(network))).toBe(0xaan);
    expect(warnings).toHaveLength(1);
  });

  it('a watch waits for the comparison too', async () => {
    const network = new Network(stray, real, real);
    real.execute('put', put('other', ''));
    const { revision } = real.execute('put', put('key', 'real')).header;
    const notice = await run(clientOf(network).store.watch('key', { startRevision: 1n }).next());
    expect(notice.value).toMatchObject({ revision });
  });

  it.each([
    { name: 'one silent', others: (): Target[] => [real, 'silent'], maxMs: 50 },
    { name: 'two refusing', others: (): Target[] => [down, down], maxMs: 50 },
    { name: 'two silent', others: (): Target[] => ['silent', 'silent'], maxMs: 550 },
  ])('$name of three endpoints cost at most $maxMs ms', async ({ others, maxMs }) => {
    const startedAt = runtime.now();
    await clusterOf(clientOf(new Network(real, ...others())));
    expect(runtime.now() - startedAt).toBeLessThanOrEqual(maxMs);
  });

  it('calls fail until a tie is resolved', async () => {
    const network = new Network(stray, real, down);
    const client = clientOf(network);
    await expect(clusterOf(client)).rejects.toThrow('a (bb), b (aa)');
    network.route('c', real);
    expect(await clusterOf(client)).toBe(0xaan);
  });

  it.each(['unimplemented', 'unauthenticated', 'permission-denied'] as const)(
    'a proxy that responds with %s is skipped',
    async (status) => {
      const proxy = new TransportError(status, 'the server is not etcd');
      expect(await clusterOf(clientOf(new Network(proxy, real)))).toBe(0xaan);
    },
  );

  it('a learner is identified', async () => {
    const network = new Network(stray, real, real);
    network.learners.add('c');
    expect(await clusterOf(clientOf(network))).toBe(0xaan);
  });

  it('a wrong password does not lead to the member that has no users', async () => {
    const denied = neverSent('invalid user ID or password', 'invalid-argument');
    await expect(clusterOf(clientOf(new Network(stray, denied, denied)))).rejects.toMatchObject({
      code: 'AUTH',
    });
  });

  it('a client that found only the stray member leaves it when the majority is back', async () => {
    const network = new Network(stray, down, down);
    const client = clientOf(network);
    const hold = await run(client.mutex('m').acquire());
    await runtime.advance(15_000);
    for (const endpoint of 'bc') network.route(endpoint, real);
    await runtime.advance(10_000);
    expect(hold.signal.aborted).toBe(true);
    expect(await clusterOf(client)).toBe(0xaan);
  });
});

describe('a provisional choice', () => {
  async function lateTie() {
    const network = new Network(stray, real, down);
    network.connecting.add('b');
    network.delaysMs.set('b', 700);
    const client = clientOf(network);
    const hold = await run(client.mutex('m').acquire());
    await runtime.advance(500);
    return { network, client, hold };
  }

  it('is suspended by a late tie, with a neutral warning', async () => {
    const { network, client, hold } = await lateTie();
    await expect(run(client.store.put('key', ''))).rejects.toSatisfy(hasConflictingClusters);
    expect(network.sent).not.toContain('a put');
    await runtime.advance(30_000);
    expect(hold.signal.aborted).toBe(true);
    expect(warnings.filter((each) => each.startsWith('b '))).toEqual([
      expect.stringContaining('either may be'),
    ]);
    network.route('c', real);
    expect(await clusterOf(client)).toBe(0xaan);
  });

  it('accepts no response during a tie, even to an earlier request', async () => {
    const network = new Network(stray, real, down);
    network.connecting.add('b');
    network.delaysMs.set('b', 700);
    const client = clientOf(network);
    await clusterOf(client);
    network.delaysMs.set('a', 500);
    await expect(run(client.store.put('key', ''))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  it('resumes when the other cluster is gone, but does not move without a majority', async () => {
    const { network, client } = await lateTie();
    network.route('a', down);
    await expect(clusterOf(client)).rejects.toSatisfy(hasConflictingClusters);
    network.route('a', stray);
    network.route('b', down);
    expect(await clusterOf(client)).toBe(0xbbn);
  });

  it('is not made permanent by cluster.sync', async () => {
    const network = new Network(stray, down, down);
    const client = clientOf(network);
    await run(client.store.cluster.sync());
    for (const endpoint of 'bc') network.route(endpoint, real);
    await runtime.advance(10_000);
    expect(await clusterOf(client)).toBe(0xaan);
    expect((await run(client.store.cluster.sync())).endpoints).toHaveLength(1);
  });
});

describe('the comparison costs', () => {
  it('one request per endpoint at startup, and none afterward', async () => {
    const { network, store } = await connected();
    await run(store.put('key', ''));
    await runtime.advance(60_000);
    const sent = network.sent.filter((each) => each !== 'a status'); // the periodic quota check
    expect(sent).toEqual(['a txn', 'b txn', 'c txn', 'a get', 'a put']);
  });

  it('nothing with a single endpoint', async () => {
    const { network, store } = await connected(1);
    network.route('a', stray);
    await run(store.put('key', '', { lease: 7n })).catch(() => {});
    await run(store.put('key', ''));
    expect(network.sent).toEqual(['a get', 'a put', 'a put']);
  });
});
