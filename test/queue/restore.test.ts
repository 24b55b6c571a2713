import { once } from 'node:events';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Conclave, get, NotFoundError } from '../../src/index.js';
import { readHistory } from '../../src/queue/model/history.js';
import { RecentList } from '../../src/queue/model/recent-list.js';
import { Search } from '../../src/queue/model/search.js';
import { Queue } from '../../src/queue/queue.js';
import { put } from '../../src/store/model/operations.js';
import { type Transport, TransportError } from '../../src/store/transport.js';
import { Engine } from '../../src/transport/memory/engine.js';
import type { JournalEntry } from '../../src/transport/memory/journal.js';
import { MemoryTransport } from '../../src/transport/memory/transport.js';
import { ManualRuntime } from '../store/manual-runtime.js';
import { assertsFormat1, isFormat2 } from '../support/queue-format.js';
import { type RestoreKind, restoreKinds } from '../support/rig/restore.js';

const gap = 200n;
const { signal } = new AbortController();
const restored =
  'queue "q": waitFor "x": etcd was restored from a snapshot or re-created during the wait, so the job\'s outcome is ' +
  'unknown. Enqueue the job again if it still has to run.';
const maybeRestored =
  'queue "q": waitFor "x": the job is gone, and its outcome is unknown. Either etcd was restored from a snapshot that ' +
  'lacks the job, or the job finished while etcd could not be watched and its outcome was not retained. To retain ' +
  'outcomes, give jobs an id, and set keepMs longer than the longest etcd outage you expect.';

let runtime: ManualRuntime;
let journal: JournalEntry[];
let snapshot: JournalEntry[];
let engine: Engine;
let present: MemoryTransport;
let clients: Conclave[];
let client: Conclave;
let queue: Queue;
/** Runs before etcd receives a request of `client`, which it can delay or reject. */
let onRequest: (request: unknown) => unknown;

function open(before: (request: unknown) => unknown = () => {}): Conclave {
  const transport: Transport = {
    endpoints: present.endpoints,
    unary: async (endpoint, method, request, options) => {
      await before(request);
      return present.unary(endpoint, method, request, options);
    },
    watchStream: (...args) => present.watchStream(...args),
    keepAliveStream: (...args) => present.keepAliveStream(...args),
    reset: () => {},
    close: () => Promise.resolve(),
  };
  const opened = Conclave.over(transport, { runtime, sessionTtlMs: 30_000 });
  clients.push(opened);
  return opened;
}

beforeEach(() => {
  runtime = new ManualRuntime();
  runtime.randomValue = 0.5;
  journal = [];
  clients = [];
  onRequest = () => {};
  engine = new Engine({ runtime, journal: (entry) => journal.push(entry) });
  present = new MemoryTransport(engine);
  client = open((request) => onRequest(request));
  queue = client.queue('q');
});

afterEach(async () => {
  const closed = Promise.all(clients.map((each) => each.close()));
  await runtime.advance(60_000);
  await closed;
});

async function soon<T>(promise: Promise<T>, limitMs = 5_000): Promise<T> {
  const state = { isDone: false };
  const end = (): void => void (state.isDone = true);
  promise.then(end, end);
  for (let ms = 0; !state.isDone && ms < limitMs; ms += 250) await runtime.advance(250);
  expect(state.isDone, `over within ${limitMs} ms`).toBe(true);
  return promise;
}

const revisionOf = (of: Engine): bigint => of.execute('get', get('filler')).header.revision;

function advanceTo(of: Engine, revision: bigint): void {
  while (revisionOf(of) < revision) of.execute('put', put('filler', ''));
}

async function save(): Promise<void> {
  await runtime.advance(500);
  snapshot = [...journal];
  advanceTo(engine, revisionOf(engine) + gap);
}

/** See `RestorableEtcd.restore`. It takes no time, so the sessions of the snapshot survive unless it is detected. */
async function restore(
  kind: RestoreKind,
  beforeReconnect?: (direct: Queue) => Promise<unknown>,
): Promise<void> {
  const next = new Engine({ runtime, past: snapshot });
  if (kind === 'bumped') {
    advanceTo(next, revisionOf(engine) + gap);
    next.execute('compact', { revision: revisionOf(next), physical: false });
  }
  if (beforeReconnect) {
    const direct = Conclave.over(new MemoryTransport(next), { runtime });
    await soon(beforeReconnect(direct.queue('q')));
    await soon(direct.close());
  }
  if (kind === 'overtaken') advanceTo(next, revisionOf(engine) + gap);
  await moveTo(next);
}

async function moveTo(next: Engine): Promise<void> {
  const before = present;
  engine = next;
  present = new MemoryTransport(next);
  await before.close();
}

const textOf = (request: unknown): string =>
  JSON.stringify(request, (_, value: unknown) => {
    if (value instanceof Uint8Array) return Buffer.from(value).toString();
    return typeof value === 'bigint' ? String(value) : value;
  });
const readsHistory = /"revision":"[1-9]/;

/** Restores etcd just before it receives the next matching request of `client`. */
function restoreBefore(pattern: RegExp, kind: RestoreKind): void {
  onRequest = (request) => {
    if (!pattern.test(textOf(request))) return undefined;
    onRequest = () => {};
    return restore(kind);
  };
}

/** Starts a wait for the job "x", and returns its outcome or its error. */
async function startWaiting(): Promise<() => Promise<unknown>> {
  const end = queue.waitFor('x').catch((error: unknown) => error);
  await runtime.advance(500);
  return () => soon(end, 20_000);
}

function startWorker(of: Queue = queue): unknown[] {
  const ran: unknown[] = [];
  of.work((job) => void ran.push(job.value), { onError: () => {} }).catch((error: unknown) =>
    ran.push(error),
  );
  return ran;
}

async function complete(of: Queue, result: unknown): Promise<void> {
  await (await of.receive()).ack(result);
}

describe.each(restoreKinds)('after a restore (%s)', (kind) => {
  const unknownOutcome = new NotFoundError(kind === 'bumped' ? maybeRestored : restored);

  it('waitFor rejects if the job was erased', async () => {
    await save();
    await soon(queue.enqueue(1, { id: 'x' }));
    const end = await startWaiting();
    await restore(kind);
    expect(await end()).toEqual(unknownOutcome);
  });

  it('waitFor does not report the outcome of an earlier run', async () => {
    await soon(queue.enqueue(1, { id: 'x' }));
    await soon(complete(queue, 'earlier'));
    await save();
    await soon(queue.enqueue(2, { id: 'x', reuseId: true }));
    const end = await startWaiting();
    await restore(kind);
    expect(await end()).toEqual(unknownOutcome);
  });

  it('waitFor does not follow an earlier run that is back in the queue', async () => {
    await soon(queue.enqueue(1, { id: 'x' }));
    await save();
    await soon(complete(queue, 'earlier'));
    await soon(queue.enqueue(2, { id: 'x', reuseId: true }));
    const end = await startWaiting();
    await restore(kind);
    await soon(complete(open().queue('q'), 'earlier'));
    expect(await end()).toEqual(unknownOutcome);
  });

  it('waitFor rejects if the next run was erased', async () => {
    await save();
    await soon(queue.enqueue(1, { id: 'x' }));
    await soon(queue.receive());
    await soon(queue.enqueue(2, { id: 'x', replace: true }));
    const end = await startWaiting();
    await restore(kind);
    expect(await end()).toEqual(unknownOutcome);
  });

  it('waitFor reports a job that finished before the client reconnected', async () => {
    await soon(queue.enqueue(1, { id: 'x' }));
    await save();
    const end = await startWaiting();
    await restore(kind, (direct) => complete(direct, 'done'));
    expect(await end()).toEqual({ state: 'completed', result: 'done' });
  });

  it('waitFor continues if the deletion that it saw was undone', async () => {
    await soon(queue.enqueue(1, { id: 'x' }));
    await save();
    const end = await startWaiting();
    restoreBefore(readsHistory, kind);
    await soon(open().queue('q').cancel('x'));
    await runtime.advance(2_000);
    await soon(complete(open().queue('q'), 'done'));
    expect(await end()).toEqual({ state: 'completed', result: 'done' });
  });

  it('waitFor continues if the removal of the next run was undone', async () => {
    const other = open().queue('q');
    await soon(other.enqueue(1, { id: 'x' }));
    await soon(other.receive());
    await soon(other.enqueue(2, { id: 'x', replace: true }));
    await save();
    const end = await startWaiting();
    restoreBefore(readsHistory, kind);
    await soon(open().store.remove(Queue.contextOf(other).layout.heldOf('x')));
    await runtime.advance(2_000);
    open()
      .queue('q')
      .work((job) => job.value)
      .catch(() => {});
    await soon(open().queue('q').forceRelease('x'));
    await runtime.advance(70_000);
    expect(await end()).toEqual({ state: 'completed', result: 2 });
  });

  it('the events of a running job repeat its state if its claim was undone', async () => {
    const other = open().queue('q');
    await soon(other.enqueue(1, { id: 'x' }));
    await save();
    await soon(other.receive());
    const stream = queue.events({ id: 'x' });
    await soon(stream.next());
    const next = stream.next();
    await runtime.advance(500);
    await restore(kind);
    expect((await soon(next, 60_000)).value).toMatchObject({ kind: 'state', job: { state: 'ready' } });
    await stream.return();
  });

  it('the events of a job repeat its state if the move that they saw was undone', async () => {
    const other = open().queue('q');
    await soon(other.enqueue(1, { id: 'x' }));
    await soon(other.change('x', { priority: 1 })); // only a job that has moved can be located without its body
    await save();
    const delivery = await soon(other.receive());
    const stream = queue.events({ id: 'x' });
    await soon(stream.next());
    const next = stream.next();
    restoreBefore(readsHistory, kind);
    await soon(delivery.ack());
    expect((await soon(next)).value).toMatchObject({ kind: 'state', job: { state: 'ready' } });
    await stream.return();
  });

  it('an ack without a response does not succeed if the claim was erased', async () => {
    await soon(queue.enqueue(1));
    await save();
    const delivery = await soon(queue.receive());
    onRequest = async (request) => {
      if (!textOf(request).includes('"remove"')) return;
      onRequest = () => {};
      await restore(kind);
      throw new TransportError('unavailable', 'connection reset');
    };
    await expect(soon(delivery.ack())).rejects.toMatchObject({
      // In format 2, a receipt that is unchanged shows that the ack was not applied.
      code: kind === 'overtaken' || (kind === 'bumped' && isFormat2()) ? 'HOLD_LOST' : 'OUTCOME_UNKNOWN',
    });
  });

  it('a worker runs the jobs below the floor that it knew', async () => {
    assertsFormat1('floors');
    const ran = startWorker();
    await soon(queue.enqueue('first'));
    await save();
    await soon(queue.enqueue('erased'));
    const search = new Search(client.store, Queue.contextOf(queue).layout.ready);
    await soon(search.first(1, signal));
    await soon(search.moveFloors());
    await runtime.advance(16_000);
    await restore(kind, (direct) => direct.enqueue('hidden'));
    await soon(open().queue('q').enqueue('later'));
    await runtime.advance(40_000);
    expect(ran).toEqual(['first', 'erased', 'hidden', 'later']);
  });

  it('a worker survives in the middle of a search', async () => {
    await soon(queue.enqueue('kept'));
    await save();
    restoreBefore(readsHistory, kind);
    const ran = startWorker();
    await runtime.advance(40_000);
    expect(ran).toEqual(['kept']);
  });

  it('a schedule keeps firing', async () => {
    const ran = startWorker();
    await soon(queue.schedule('s', { everyMs: 10_000 }, 'tick'));
    await save();
    await soon(queue.schedule('s', { everyMs: 86_400_000 }, 'erased'));
    await moveTo(engine); // the resync after this reconnect verifies the change
    await runtime.advance(75_000);
    await restore(kind);
    ran.length = 0;
    await runtime.advance(70_000);
    expect(new Set(ran)).toEqual(new Set(['tick']));
  });

  it('a delayed job that had run long ago runs again', async () => {
    const ran = startWorker();
    await soon(queue.enqueue('delayed', { delayMs: 5_000 }));
    await save();
    await runtime.advance(120_000);
    await restore(kind);
    await runtime.advance(80_000);
    expect(ran).toEqual(['delayed', 'delayed']);
  });

  it('a worker applies limits that have the revision of erased ones', async () => {
    await save();
    const { limits } = Queue.contextOf(queue).layout;
    let running = 0;
    const stop = new AbortController();
    const run = (): Promise<unknown> => {
      running++;
      return once(stop.signal, 'abort');
    };
    queue.work(run, { concurrency: 5, onError: () => {} }).catch(() => {});
    await soon(queue.setLimits({ concurrency: 1 }));
    const [kv] = engine.execute('get', get(limits)).kvs;
    await runtime.advance(500);
    advanceTo(engine, revisionOf(engine) + gap);
    await runtime.advance(15_000);
    await restore(kind, async (direct) => {
      const { store } = Queue.contextOf(direct).client;
      while ((await store.put('filler', '')).header.revision < kv!.modRevision - 1n);
      await store.put(
        limits,
        Buffer.from(kv!.value).toString().replace('"concurrency":1', '"concurrency":3'),
      );
    });
    await soon(
      open()
        .queue('q')
        .enqueueAll([1, 2, 3, 4].map((value) => ({ value }))),
    );
    await runtime.advance(60_000);
    stop.abort();
    expect(running).toBe(3);
  });

  it('a trim deletes nothing if the record that it cuts at was erased', async () => {
    const keeping = client.queue('q', { keepRecent: 10 });
    const { layout } = Queue.contextOf(keeping);
    const finish = (id: string): Promise<unknown> =>
      soon(keeping.enqueue(1, { id }).then(() => keeping.cancel(id)));
    await finish('kept');
    await save();
    await finish('erased');
    const [list] = await RecentList.read(client.store, layout, { states: ['cancelled'] });
    const [newest] = (await client.store.get(list!.from())).kvs;
    await restore(kind);
    expect(await soon(list!.trimAt(list!.nameOf(newest!), signal))).toBe(false);
    expect((await soon(keeping.recent())).jobs.map(({ id }) => id)).toEqual(['kept']);
  });
});

// A bumped restore compacts the history that would tell the two jobs apart.
describe.each(['behind', 'overtaken'] as const)('after a restore (%s) and a reuse of the id', (kind) => {
  async function enqueueLater(direct: Queue): Promise<void> {
    const { store } = Queue.contextOf(direct).client;
    const erasedAt = revisionOf(engine) - gap;
    while ((await store.put('filler', '')).header.revision < erasedAt);
    await direct.enqueue('later', { id: 'x' });
  }

  it.each([
    ['job', 'is waiting'],
    ['job', 'has finished'],
    ['next run', 'is waiting'],
  ])('waitFor rejects for an erased %s while the later job %s', async (erased, later) => {
    await save();
    await soon(queue.enqueue(1, { id: 'x' }));
    if (erased === 'next run') {
      await soon(queue.receive());
      await soon(queue.enqueue(2, { id: 'x', replace: true }));
    }
    const end = await startWaiting();
    advanceTo(engine, revisionOf(engine) + gap);
    await soon(client.store.get('filler'));
    await restore(kind, async (direct) => {
      await enqueueLater(direct);
      if (later === 'has finished') await complete(direct, 'later');
    });
    expect(await end()).toEqual(new NotFoundError(restored));
  });
});

describe('a search', () => {
  assertsFormat1('floors');
  /** Returns a search that knows a floor from after the snapshot. */
  async function searchAhead(): Promise<Search> {
    await soon(queue.enqueue(1, { id: 'x' }));
    await save();
    await soon(queue.cancel('x'));
    const search = new Search(client.store, Queue.contextOf(queue).layout.ready);
    await search.first(1, signal);
    await search.moveFloors();
    await search.first(1, signal);
    return search;
  }

  it.each(restoreKinds)('that is in flight restarts at the restored floor (%s)', async (kind) => {
    const search = await searchAhead();
    restoreBefore(/floor/, kind);
    expect((await soon(search.first(1, signal))).jobs.map(({ id }) => id)).toEqual(['x']);
  });

  it('is not misled by a late response from before the restore', async () => {
    const search = await searchAhead();
    const late = search.prepare(1, []);
    const { header, responses } = await client.store.txn({ then: late.reads });
    await restore('overtaken');
    await soon(search.first(1, signal));
    const inFlight = search.first(1, signal);
    await late.finish({ revision: header.revision, results: responses as never }, { signal, enough: 0 });
    for (const found of [inFlight, search.first(1, signal)])
      expect((await soon(found)).jobs.map(({ id }) => id)).toEqual(['x']);
  });

  it('expects jobs if its probe started above the restored floor', async () => {
    const search = await searchAhead();
    await restore('bumped');
    const { responses } = await soon(client.store.txn({ then: search.probeReads() }));
    expect(search.observeProbe(responses as never)).toBe(true);
  });

  it('moves a floor that has an older revision than the one that it knew', async () => {
    const search = await searchAhead();
    const { floorKey } = Queue.contextOf(queue).layout.ready.lane(0);
    const [floor] = (await client.store.get(floorKey)).kvs;
    advanceTo(engine, revisionOf(engine) + gap);
    await save();
    await client.store.put(floorKey, floor!.value);
    await search.first(1, signal);
    await restore('bumped');
    await soon(search.first(1, signal));
    await soon(search.moveFloors());
    expect((await client.store.get(floorKey)).kvs[0]?.version).toBe(floor!.version + 1n);
  });

  it('moves no floor past the restored revision', async () => {
    await soon(queue.enqueue(1, { id: 'low' }).then(() => queue.cancel('low')));
    await soon(queue.enqueue(1, { priority: 1 }));
    await save();
    const search = new Search(client.store, Queue.contextOf(queue).layout.ready);
    await search.first(2, signal);
    restoreBefore(/floor/, 'behind');
    await soon(search.first(1, signal));
    await soon(search.moveFloors());
    expect(await soon(queue.enqueue(2))).toMatchObject({ created: true });
  });
});

it('a read of the history does not wait for a revision that an earlier restore erased', async () => {
  await save();
  const { header } = await client.store.put('key', '');
  await restore('behind');
  await soon(client.store.put('key', ''));
  const reads = [get('key', { revision: header.revision })];
  expect(await soon(readHistory(Queue.contextOf(queue), reads, signal))).toBeUndefined();
});
