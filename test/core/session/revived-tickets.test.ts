import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { ticketNameIn } from '../../../src/base/keys.js';
import { Conclave, get, prefix } from '../../../src/index.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import type { JournalEntry } from '../../../src/transport/memory/journal.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import { maxWaitQueues } from '../../../src/core/session/ticket-names.js';
import { put } from '../../../src/store/model/operations.js';
import { type Method, type Transport, TransportError } from '../../../src/store/transport.js';
import { World } from '../../../src/testing/index.js';
import { ManualRuntime } from '../../store/manual-runtime.js';
import { isFormat2 } from '../../support/queue-format.js';
import { maintainers } from '../../queue/stored.js';

const sweepMs = 15_000;
let runtime: ManualRuntime;
let journal: JournalEntry[];
let engine: Engine;
let present: MemoryTransport;
let transport: Transport;
let client: Conclave;
/** Runs before etcd receives a request, which it can delay or reject. */
let onRequest: (method: Method) => unknown;

beforeEach(() => {
  runtime = new ManualRuntime();
  journal = [];
  onRequest = () => {};
  engine = new Engine({ runtime, journal: (entry) => journal.push(entry) });
  present = new MemoryTransport(engine);
  transport = {
    endpoints: present.endpoints,
    unary: async (endpoint, method, request, options) => {
      await onRequest(method);
      return present.unary(endpoint, method, request, options);
    },
    watchStream: (...args) => present.watchStream(...args),
    keepAliveStream: (...args) => present.keepAliveStream(...args),
    reset: (endpoint) => present.reset(endpoint),
    close: () => present.close(),
  };
  client = Conclave.over(transport, { runtime });
});

afterEach(async () => {
  const closed = client.close();
  await runtime.advance(60_000);
  await closed;
});

async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 100) await runtime.advance(100);
}

async function soon<T>(promise: Promise<T>): Promise<T> {
  return (await Promise.all([promise, pass(200)]))[0];
}

/** Saves a snapshot, runs `work`, and restores the snapshot at a higher revision, which hides the restore. */
async function undo(work: () => Promise<unknown>): Promise<void> {
  const past = [...journal];
  await soon(work());
  const { revision } = engine.execute('get', get('bump')).header;
  engine = new Engine({ runtime, past });
  for (let i = 0n; i < revision; i++) engine.execute('put', put('bump', ''));
  const before = present;
  present = new MemoryTransport(engine);
  await before.close();
}

function keys(start = ''): string[] {
  return engine.execute('get', get(prefix(start))).kvs.map(({ key }) => toText(key));
}

/** Omits the ticket of a queue's maintenance, which outlasts the worker. */
const tickets = (): string[] =>
  keys().filter((key) => !key.includes(`/${maintainers()}`) && /\/[0-9a-f]+-[\d.]+$/.test(key));

/** Runs `act` once, before etcd receives the next request of this method. */
function beforeNext(method: Method, act: () => unknown): void {
  onRequest = (each) => {
    if (each !== method) return undefined;
    onRequest = () => {};
    return act();
  };
}

/** Starts a call that blocks. Disposing of the result aborts it. */
function waiting(wait: (signal: AbortSignal) => Promise<unknown>): Promise<AsyncDisposable> {
  const stop = new AbortController();
  const ended = wait(stop.signal).catch(() => {});
  const abort = async (): Promise<void> => {
    stop.abort();
    await ended;
  };
  return Promise.resolve({ [Symbol.asyncDispose]: abort });
}

describe('after a restore that the session survives', () => {
  it('a multi-lock is removed even if one of its mutexes is acquired again', async () => {
    const both = await client.multiLock(['a', 'b']).acquire();
    await undo(() => both.release());

    const one = await soon(client.mutex('a').acquire());
    await pass(sweepMs);

    expect(tickets()).toEqual([one.key]);
  });

  it('a ticket on the role lease is removed, and one that is in use stays', async () => {
    client = Conclave.over(transport, { runtime, mayBeRejected: true });
    const keepers = (): string[] => keys().filter((key) => key.includes(`/${maintainers()}`));
    await soon(waiting((signal) => client.queue('kept').work(() => {}, { signal })));
    const kept = keepers();
    const worker = await soon(waiting((signal) => client.queue('q').work(() => {}, { signal })));
    await undo(async () => {
      await worker[Symbol.asyncDispose]();
      while (keepers().length > 1) await pass(1_000);
    });
    expect(keepers()).toHaveLength(2);

    await pass(sweepMs);

    expect(keepers()).toEqual(kept);
  });

  // guarantees.md: etcd-restore
  it.each<[string, () => Promise<AsyncDisposable>]>([
    ['mutex', () => client.mutex('m').acquire()],
    ['mutex at a path', () => client.mutex({ path: '/m' }).acquire()],
    ['multi-lock', () => client.multiLock(['a', 'b']).acquire()],
    ['reader', () => client.rwLock('rw').read.acquire()],
    ['permit', () => client.semaphore('s', { limit: 2 }).acquire()],
    ['leader', () => client.election('e').campaign('me')],
    ['leader at a path', () => client.election({ path: '/e' }).campaign('me')],
    ['member', () => client.group('g').join('me')],
    ['waiter', () => waiting((signal) => client.multiLock(['kept', 'b']).acquire({ signal }))],
    ['party', () => waiting((signal) => client.cyclicBarrier('b', { parties: 2 }).wait({ signal }))],
    [
      'entering party',
      () => waiting((signal) => client.doubleBarrier('b', { parties: 2 }).enter({ signal })),
    ],
    ['worker', () => waiting((signal) => client.queue('q').work(() => {}, { signal }))],
  ])('the released ticket of a %s is removed, and a held lock stays', async (what, create) => {
    const kept = await client.mutex('kept').acquire();
    const created = await soon(create());
    await undo(async () => {
      await created[Symbol.asyncDispose]();
      // In format 2, an unused worker keeps its key for a minute.
      if (what === 'worker' && isFormat2()) while (tickets().length > 1) await pass(1_000);
    });
    expect(tickets().length).toBeGreaterThan(1);

    await pass(sweepMs);

    expect(tickets()).toEqual([kept.key]);
    expect(kept.isHeld()).toBe(true);
  });

  it('the ticket of a candidate that had yielded is removed', async () => {
    const election = client.election('e');
    const first = await election.campaign('first');
    const low = soon(election.campaign('low'));
    await pass(200);
    const high = election.campaign('high', { priority: 1 });
    await pass(200);
    await first.resign();
    await (await soon(high)).resign();
    const last = await soon(low);
    expect(last.key).toMatch(/\.1$/);
    await undo(() => last.resign());
    await pass(sweepMs);
    expect(tickets()).toEqual([]);
  });

  it('a job that was running at the snapshot is delivered again', async () => {
    const queue = client.queue<string>('q');
    await soon(queue.enqueue('x'));
    const job = await soon(queue.receive());
    await undo(() => job.ack());
    const again = queue.receive({ timeoutMs: 2 * sweepMs });
    await pass(2 * sweepMs);
    expect((await again).id).toBe(job.id);
  });

  it('a ticket on a lease extension is removed', async () => {
    client = Conclave.over(transport, { runtime, keysPerLease: 2 });
    for (const name of ['a', 'b', 'c']) await client.mutex(name).acquire();
    const kept = tickets();
    const hold = await client.mutex('m').acquire();
    await undo(() => hold.release());
    await pass(sweepMs);
    expect(tickets()).toEqual(kept);
  });

  it('delay markers, gates and application keys stay, even if named after a ticket', async () => {
    const session = await client.withSession();
    const hold = await session.mutex({ path: '/m' }, { lockDelayMs: 1_000 }).acquire();
    const name = ticketNameIn(hold.key);
    for (const key of [`results/${name}`, `conclave/mine/${name}`, '/m/note'])
      await session.store.put(key, '', { lease: session.leaseId });
    await session.gate(name).close({ whileAlive: true });
    await session.mutex('later').run(() => {});
    await undo(() => hold.release());
    const others = keys().filter((key) => key !== hold.key);
    await pass(sweepMs);
    expect(keys()).toEqual(others);
  });

  it.each(['acquire', 'tryAcquire'] as const)(
    '%s does not adopt a revived ticket whose name it reuses',
    async (method) => {
      const hold = await client.mutex('m').acquire();
      await undo(() => hold.release());
      const next = await soon(client.mutex('m')[method]());
      expect(next?.fencingToken).toBeGreaterThan(hold.fencingToken);
      expect(tickets()).toEqual([next?.key]);
    },
  );

  it('a local waiter does not inherit a revived ticket', async () => {
    const mutex = client.mutex('m');
    const [first, second, third, fourth] = [
      mutex.acquire(),
      mutex.acquire(),
      mutex.acquire(),
      mutex.acquire(),
    ];
    await soon((await first).release());
    await undo(async () => (await second).release());
    const undone = await third;

    await expect(undone.release()).rejects.toMatchObject({ code: 'HOLD_LOST' });

    expect((await soon(fourth)).fencingToken).toBeGreaterThan(undone.fencingToken);
  });

  it('a pending call at a barrier does not delay the removal', async () => {
    const party = await waiting((signal) => client.cyclicBarrier('b', { parties: 2 }).wait({ signal }));
    const hold = await soon(client.mutex('m').acquire());
    await undo(() => hold.release());
    await pass(sweepMs);
    expect(tickets()).toEqual([expect.stringContaining('cyclic-barrier')]);
    await party[Symbol.asyncDispose]();
  });

  it('a ticket that reuses the name during the sweep stays', async () => {
    const hold = await client.mutex('m').acquire();
    await undo(() => hold.release());
    beforeNext('get', async () => {
      await client.store.remove(hold.key);
      await client.mutex('m').acquire();
      await client.mutex('later').run(() => {});
    });
    await pass(sweepMs);
    expect(tickets()).toEqual([hold.key]);
  });

  it('a delayed removal spares a newer key, and the name is not reused', async () => {
    const hold = await client.mutex('m').acquire();
    const lease = (await client.store.get(hold.key)).kvs[0]?.lease ?? 0n;
    await undo(() => hold.release());
    const replace = async (): Promise<void> => {
      await client.store.remove(hold.key);
      await client.store.put(hold.key, '', { lease });
    };
    beforeNext('get', () => beforeNext('txn', replace));
    await pass(2 * sweepMs);
    expect(tickets()).toEqual([hold.key]);
    await client.store.remove(hold.key);
    expect((await client.mutex('m').acquire()).key).not.toBe(hold.key);
  });

  it('a denied key does not delay the others', async () => {
    const hold = await client.multiLock(['a', 'b']).acquire();
    await undo(() => hold.release());
    beforeNext('get', () => {
      throw new TransportError('permission-denied', 'etcdserver: permission denied');
    });
    await pass(sweepMs);
    expect(tickets()).toHaveLength(1);
    await pass(sweepMs);
    expect(tickets()).toEqual([]);
  });

  it('only the most recently used paths are remembered', async () => {
    const old = await client.mutex({ path: '/old' }).acquire();
    const recent = await client.mutex({ path: '/recent' }).acquire();
    for (let i = 1; i < maxWaitQueues; i++) old.session.revived.recordLocation(`/${i}/ticket`);
    await undo(() => Promise.all([old.release(), recent.release()]));
    await pass(sweepMs);
    expect(tickets()).toEqual([old.key]);
  });

  it.each(['acquire', 'commit'])('%s ends a session whose epoch was rolled back', async (call) => {
    const hold = await client.mutex('m').acquire();
    await undo(() => hold.session.epoch.fenceThenRead([]));
    let requests = 0;
    onRequest = () => {
      if (++requests === 20) throw new Error('the call retries forever');
    };
    const calling = call === 'commit' ? hold.commit([put('k', '')]) : client.mutex('n').acquire();
    calling.catch(() => {});
    await pass(1_000);
    expect(hold.signal.reason).toMatchObject({ cause: { reason: 'revoked' } });
  });
});

it('the sweep costs one request per resync, and none before the first release', async () => {
  await using world = await World.open();
  const idle = await world.client();
  const requestsPerMinute = async (): Promise<number> => {
    const before = world.calls(idle).length;
    await world.advance(60_000);
    const sent = world.calls(idle).slice(before);
    return sent.filter(({ method }) => ['txn', 'get', 'leaseTimeToLive'].includes(method)).length;
  };
  await idle.mutex('kept').acquire();
  await world.advance(61_000);
  expect(await requestsPerMinute()).toBe(4);
  for (let i = 0; i < 50; i++) await idle.mutex(`m${i}`).run(() => {});
  expect(await requestsPerMinute()).toBe(8);
});
