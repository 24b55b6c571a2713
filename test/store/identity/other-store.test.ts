import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { Conclave } from '../../../src/client/conclave.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import { prefix, put } from '../../../src/store/model/operations.js';
import type { Calls, Method, Transport } from '../../../src/store/transport.js';
import { readHistory } from '../../../src/queue/model/history.js';
import { Queue } from '../../../src/queue/queue.js';
import { get } from '../../../src/store/model/operations.js';
import { ManualRuntime } from '../manual-runtime.js';
import { collectWarnings } from '../../support/warnings.js';

const sessionTtlMs = 5_000;
let runtime: ManualRuntime;
let transport: Transport;
let present: MemoryTransport;
let conclave: Conclave;
let reported: unknown[];
let requests: (readonly [Method, Calls[Method]['request']])[];
const onMessage = (message: unknown): void => void reported.push(message);

/** Simulates an etcd that restarts at the same address with an empty data directory. */
async function recreate({ raftTerm = 2n, writes = 0 } = {}): Promise<Engine> {
  const engine = new Engine({ runtime });
  engine.raftTerm = raftTerm;
  for (let i = 0; i < writes; i++) engine.execute('put', put(`other/${i}`, ''));
  await moveTo(engine);
  return engine;
}

async function moveTo(engine: Engine): Promise<void> {
  const before = present;
  present = new MemoryTransport(engine);
  await before.close();
}

/** Builds an engine with the state after these requests, including all leases and revisions. */
function engineAfter(snapshot: typeof requests): Engine {
  const engine = new Engine({ runtime });
  engine.raftTerm = 7n;
  for (let i = 0; i < 100; i++) engine.execute('put', put('counter', String(i)));
  for (const [method, request] of snapshot) engine.execute(method, request);
  return engine;
}

beforeEach(async () => {
  runtime = new ManualRuntime();
  requests = [];
  present = new MemoryTransport(engineAfter([]));
  transport = {
    endpoints: present.endpoints,
    unary: (endpoint, method, request, options) => {
      requests.push([method, request]);
      return present.unary(endpoint, method, request, options);
    },
    watchStream: (...args) => present.watchStream(...args),
    keepAliveStream: (...args) => present.keepAliveStream(...args),
    reset: (endpoint) => present.reset(endpoint),
    close: () => present.close(),
  };
  conclave = Conclave.over(transport, { runtime, sessionTtlMs });
  reported = [];
  subscribe('conclave:other-store', onMessage);
});

afterEach(async () => {
  unsubscribe('conclave:other-store', onMessage);
  const closed = conclave.close();
  await runtime.advance(60_000);
  await closed;
});

async function soon<T>(promise: Promise<T>, limitMs = sessionTtlMs): Promise<T> {
  const state = { isDone: false };
  const end = (): void => void (state.isDone = true);
  promise.then(end, end);
  for (let ms = 0; !state.isDone && ms < limitMs; ms += 10) await runtime.advance(10);
  expect(state.isDone, `over within ${limitMs} ms`).toBe(true);
  return promise;
}

describe('after etcd is re-created', () => {
  // guarantees.md: etcd-restore
  it.each([
    { raftTerm: 2n, writes: 0 },
    { raftTerm: 7n, writes: 0 },
    { raftTerm: 2n, writes: 500 },
  ])('a lock can be acquired and stays held: %o', async (recreated) => {
    const lost = await soon(conclave.mutex('m').acquire());
    await recreate(recreated);
    await runtime.advance(sessionTtlMs / 2); // the next renewal detects the change
    const held = await soon(conclave.mutex('m').acquire({ timeoutMs: 4_900 }));
    expect(lost.isHeld(), 'what was held there is lost').toBe(false);
    await runtime.advance(5 * sessionTtlMs);
    expect(held.isHeld()).toBe(true);
    expect(reported).toHaveLength(1);
  });

  it.each(['state', 'progress'])(
    'the events of one job repeat the state, even if the consumer was handling a %s event',
    async (kind) => {
      const queue = conclave.queue('q');
      await soon(queue.enqueue(1, { id: 'x' }));
      const delivery = await soon(queue.receive());
      const stream = queue.events({ id: 'x' });
      await soon(stream.next());
      if (kind === 'progress') await soon(Promise.all([stream.next(), delivery.progress(1)]));
      await soon(delivery.ack());
      await runtime.advance(100);
      await recreate();
      await runtime.advance(sessionTtlMs);

      expect((await soon(stream.next())).value).toMatchObject({ kind: 'state', job: undefined });
    },
  );

  it("a read of a job's history stops waiting for a revision of the old cluster", async () => {
    const queue = conclave.queue('q');
    await soon(queue.enqueue(1));
    const { header } = await soon(conclave.store.get('k'));
    await recreate();

    const reads = [get('k', { revision: header.revision })];
    expect(
      await soon(readHistory(Queue.contextOf(queue), reads, new AbortController().signal)),
    ).toBeUndefined();
  });

  it("live configuration reflects the new cluster's data", async () => {
    const limit = conclave.config('limit', { fallback: 1 });
    await soon(limit.set(5));
    await soon(limit.ready());
    expect(limit.current).toBe(5);
    const engine = await recreate();
    await runtime.advance(sessionTtlMs);
    expect(limit.current).toBe(1);
    const other = Conclave.over(new MemoryTransport(engine), { runtime });
    await soon(other.config('limit', { fallback: 1 }).set(9));
    await runtime.advance(1_000);
    expect(limit.current).toBe(9);
    await soon(limit.set(10));
    expect(limit.current).toBe(10);
    await soon(other.close());
  });

  it.each([0, 500])(
    "live configuration reflects the new cluster's data, even at an identical mod revision %i revisions ago",
    async (writesSince) => {
      const limit = conclave.config('limit', { fallback: 1 });
      const limits = conclave.settings('limits');
      const modRevision = await soon(limit.set(5));
      await soon(limits.set('one', 5));
      await soon(limit.ready());
      await soon(limits.ready());
      const engine = new Engine({ runtime });
      for (let i = 2n; i < modRevision; i++) engine.execute('put', put('other', ''));
      engine.execute('put', put(limit.key, '7'));
      engine.execute('put', put(`${limits.prefix}one`, '7'));
      for (let i = 0; i < writesSince; i++) engine.execute('put', put('other', ''));
      await moveTo(engine);
      await runtime.advance(sessionTtlMs);
      expect([limit.current, limits.current.get('one')]).toEqual([7, 7]);
    },
  );

  it('the client warns once', async () => {
    const warnings = collectWarnings();
    await conclave.store.get('k');
    await recreate({ writes: 3 });
    for (let i = 0; i < 2; i++) await soon(conclave.store.put('k', ''));
    expect(warnings).toEqual([expect.stringMatching(/re-created or restored.*schedules.*fencing tokens/)]);
  });

  it('an existing watch fails with COMPACTED, and a new watch sees later events', async () => {
    const watch = conclave.store.watch('k');
    await watch.next();
    const next = watch.next();
    next.catch(() => {});
    const engine = await recreate({ writes: 3 });
    await expect(soon(next)).rejects.toMatchObject({ code: 'COMPACTED', compactRevision: 4n });
    const again = conclave.store.watch('k');
    await again.next();
    engine.execute('put', put('k', 'new'));
    const { value } = await again.next();
    expect(value?.kind === 'events' && value.events.map(({ kv }) => toText(kv.value))).toEqual(['new']);
    await again.return();
  });

  it('values that this process set earlier can be set again', async () => {
    const limit = conclave.config('limit', { fallback: 1 });
    await soon(limit.set(5));
    await recreate();
    await runtime.advance(sessionTtlMs);
    await soon(limit.set(6));
    const counter = conclave.counter('c');
    expect(await soon(counter.add(1n))).toBe(1n);
  });

  it('a counter is not confused with a different value at the same revision', async () => {
    const counter = conclave.counter('c');
    await soon(counter.add(1n));
    const { kvs } = await conclave.store.get(prefix(''));
    const { key, modRevision } = kvs.find(({ value }) => toText(value) === '1')!;
    const engine = await recreate({ writes: Number(modRevision) - 2 });
    engine.execute('put', put(key, '40'));
    await runtime.advance(sessionTtlMs);
    expect(await soon(counter.add(1n))).toBe(41n);
  });

  it('a worker finds jobs', async () => {
    const queue = conclave.queue<number>('jobs');
    const done: number[] = [];
    const stop = new AbortController();
    const working = queue.work((job) => void done.push(job.value), { signal: stop.signal });
    for (let i = 1; i <= 50; i++) await soon(queue.enqueue(i));
    await runtime.advance(60_000); // by now, job scans start at later revisions
    const other = Conclave.over(new MemoryTransport(await recreate()), { runtime });
    await soon(other.queue<number>('jobs').enqueue(51));
    await runtime.advance(3 * sessionTtlMs);
    await soon(other.close());
    expect(done).toHaveLength(51);
    stop.abort();
    await soon(working, 60_000);
  });

  it.each(['below', 'at', 'above'])(
    'a waiter proceeds if the new revision is %s the old one',
    async (where) => {
      const gate = conclave.gate('g');
      await soon(gate.close());
      const passed = gate.wait();
      await runtime.advance(100);
      const { revision } = (await conclave.store.get('k')).header;
      await recreate({ writes: { below: 0, at: Number(revision) - 1, above: 500 }[where] });
      await soon(passed); // a gate that was never closed is open
    },
  );
});

describe("after etcd is restored quickly enough that the process's lease survives", () => {
  const writeMore = async (): Promise<void> => {
    for (let i = 0; i < 20; i++) await soon(conclave.store.put('k', String(i)));
  };

  it('other clients can acquire a lock that the process released after the snapshot', async () => {
    const hold = await soon(conclave.mutex('m').acquire());
    const snapshot = [...requests];
    await soon(hold.release());
    await writeMore();
    const engine = engineAfter(snapshot);
    await moveTo(engine);
    const other = Conclave.over(new MemoryTransport(engine), { runtime });
    await soon(other.mutex('m').acquire(), 2 * sessionTtlMs);
    expect(hold.session.signal.reason).toMatchObject({ reason: 'revoked' });
    await soon(other.close());
  });

  it("the process's writes are applied, starting with the first", async () => {
    const counter = conclave.counter('c');
    await soon(counter.add(1n));
    const snapshot = [...requests];
    for (let i = 0; i < 20; i++) await soon(counter.add(1n));
    await moveTo(engineAfter(snapshot));
    await soon(counter.set(100n));
    expect(await soon(counter.add(1n))).toBe(101n);
  });

  it('the process detects the loss of a ticket that it created after the snapshot', async () => {
    await soon(conclave.mutex('other').acquire());
    const snapshot = [...requests];
    await writeMore();
    const holder = await soon(conclave.withSession());
    await soon(holder.mutex('m').acquire());
    const waiting = conclave.mutex('m').acquire();
    waiting.catch(() => {});
    await runtime.advance(500);
    await moveTo(engineAfter(snapshot));
    await expect(soon(waiting)).rejects.toMatchObject({ code: 'SESSION_LOST', reason: 'revoked' });
    await soon(conclave.mutex('m').acquire());
  });
});
