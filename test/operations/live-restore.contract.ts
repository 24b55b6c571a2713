// Every primitive except job queues goes through a restore while its clients keep running. All scenarios share that restore.
import { beforeAll, expect, it } from 'vitest';
import { openOverview } from '../../src/dashboard/overview/open-overview.js';
import { type Conclave, type ConclaveOptions, type Hold, isConclaveError, prefix } from '../../src/index.js';
import { eventually } from '../support/eventually.js';
import type { RestoreKind } from '../support/rig/restore.js';

export interface Restorable extends AsyncDisposable {
  connect(options: ConclaveOptions): Promise<Conclave>;
  save(): Promise<void>;
  restore(kind: RestoreKind): Promise<void>;
}

interface Stage {
  readonly kind: RestoreKind;
  /** Two clients whose sessions are older than the snapshot, in a namespace of their own. */
  readonly a: Conclave;
  readonly b: Conclave;
}

/** Yields first for the snapshot, and then for the restore. */
type Scenario = (stage: Stage) => AsyncGenerator<'snapshot' | 'restore', void, undefined>;

/** An observer needs up to four periodic resyncs to notice that a key is missing. */
const recoveryMs = 90_000;
const sessionTtlMs = 15_000;

/** Returns a function that returns 'pending', 'resolved' or the code of the error. */
function outcomeOf(call: Promise<unknown>): () => string {
  let outcome = 'pending';
  call.then(
    () => (outcome = 'resolved'),
    (error: unknown) => (outcome = isConclaveError(error) ? error.code : String(error)),
  );
  return () => outcome;
}

/** Returns a function that returns the last item. */
function latestOf<T>(items: AsyncIterable<T>): () => T | undefined {
  let latest: T | undefined;
  const read = async (): Promise<void> => {
    for await (const item of items) latest = item;
  };
  read().catch(() => (latest = undefined));
  return () => latest;
}

function until(read: () => unknown, expected: unknown): Promise<void> {
  return eventually(async () => expect(await read()).toEqual(expected), recoveryMs, 250);
}

/** Starts a call, and resolves once it has created its ticket. */
async function queued<T>(
  client: Conclave,
  start: () => Promise<T>,
): Promise<{ call: Promise<T>; outcome: () => string }> {
  const keys = prefix(`${client.namespace}/`);
  const { revision } = (await client.store.get(keys)).header;
  const call = start();
  const outcome = outcomeOf(call);
  const isTicket = (key: Uint8Array): boolean => /\/[0-9a-f]+-[\d.]+$/.test(Buffer.from(key).toString());
  const hasTicket = async (): Promise<boolean> =>
    (await client.store.get(keys)).kvs.some((kv) => kv.createRevision > revision && isTicket(kv.key));
  await until(hasTicket, true);
  return { call, outcome };
}

/** The error of a waiter whose ticket the restore has erased. */
const erased = (kind: RestoreKind): string => (kind === 'behind' ? 'SESSION_LOST' : 'CONFLICT');

function lockScenario(acquire: (client: Conclave, name: string) => Promise<Hold>): Scenario {
  return async function* ({ kind, a, b }) {
    const [kept, revived] = [await acquire(a, 'kept'), await acquire(a, 'revived')];
    const early = await queued(b, () => acquire(b, 'kept'));
    yield 'snapshot';
    await revived.release();
    const lost = await acquire(a, 'lost');
    const late = await queued(b, () => acquire(b, 'lost'));
    yield 'restore';
    await until(() => lost.signal.aborted, true);
    await until(late.outcome, erased(kind));
    expect(kept.isHeld()).toBe(kind !== 'behind');
    if (kind !== 'behind') await kept.release();
    await until(early.outcome, kind === 'behind' ? 'SESSION_LOST' : 'resolved');
    for (const name of ['revived', 'lost']) await until(outcomeOf(acquire(b, name)), 'resolved');
  };
}

const scenarios: Readonly<Record<string, Scenario>> = {
  mutex: lockScenario((client, name) => client.mutex(name).acquire()),
  semaphore: lockScenario((client, name) => client.semaphore(name, { limit: 2 }).acquire({ permits: 2 })),
  'read/write lock': lockScenario((client, name) => client.rwLock(name).write.acquire()),
  'multi-lock': lockScenario((client, name) => client.multiLock([`${name}-1`, `${name}-2`]).acquire()),
  election: lockScenario((client, name) => client.election(name).campaign('value')),

  async *reservation({ a, b }) {
    const ttlMs = 600_000;
    const revived = await a.mutex('revived').tryReserve({ owner: 'one', ttlMs });
    yield 'snapshot';
    await a.mutex('revived').unreserve('one');
    const lost = await a.mutex('lost').tryReserve({ owner: 'one', ttlMs });
    yield 'restore';
    await until(() => a.mutex('revived').tryReserve({ owner: 'one', ttlMs }), revived);
    expect(
      await a.mutex('lost').tryReserve({ owner: 'one', ttlMs, fencingToken: lost!.fencingToken }),
    ).toBeUndefined();
    expect(await b.mutex('lost').tryReserve({ owner: 'two', ttlMs })).toBeDefined();
    expect(await b.mutex('revived').unreserve('one')).toBe(true);
  },

  async *'election observer'({ a, b }) {
    const early = latestOf(b.election('e').observe());
    yield 'snapshot';
    await a.election('e').campaign('erased');
    const late = latestOf(a.election('e').observe());
    const leaders = (): unknown => [early()?.leader?.value, late()?.leader?.value];
    await until(leaders, ['erased', 'erased']);
    yield 'restore';
    await until(async () => (await b.election('e').leader())?.value, undefined);
    await b.election('e').campaign('next');
    await until(leaders, ['next', 'next']);
  },

  async *gate({ a, b }) {
    await a.gate('kept').close();
    await a.gate('reclosed').close();
    const early = outcomeOf(b.gate('kept').wait());
    yield 'snapshot';
    await a.gate('reclosed').open();
    await a.gate('reclosed').close();
    await a.gate('erased').close();
    const reclosed = outcomeOf(b.gate('reclosed').wait());
    const first = outcomeOf(b.gate('erased').wait());
    await b.counter('c').add();
    await b.counter('c').add();
    const second = outcomeOf(b.gate('erased').wait()); // shares the watch of the first, from a later revision
    await b.counter('c').add();
    yield 'restore';
    await until(() => [first(), second()], ['resolved', 'resolved']);
    await b.store.get('k');
    expect([early(), reclosed()]).toEqual(['pending', 'pending']);
    await a.gate('kept').open();
    await a.gate('reclosed').open();
    await until(() => [early(), reclosed()], ['resolved', 'resolved']);
  },

  async *latch({ a, b }) {
    const large = 100; // its waiters count the arrivals instead of listing them
    const latch = (client: Conclave, name: string) =>
      client.latch(name, { count: name === 'large' ? large : 3 });
    const names = ['small', 'large', 'erased'];
    await latch(a, 'small').arrive('1');
    await Promise.all(Array.from({ length: large - 2 }, () => latch(a, 'large').arrive()));
    const early = outcomeOf(latch(a, 'small').wait());
    const observed = latestOf(latch(b, 'small').observe());
    yield 'snapshot';
    for (const name of names) await latch(a, name).arrive('2');
    const late = [...names, 'absent'].map((name) => outcomeOf(latch(b, name).wait()));
    await until(() => observed()?.arrived, 2);
    await b.counter('c').add();
    yield 'restore';
    await until(() => observed()?.arrived, 1);
    for (const name of ['small', 'large'])
      for (const id of ['2', '3']) expect(await latch(a, name).arrive(id)).toBe(true);
    for (const id of ['1', '2', '3']) await latch(a, 'absent').arrive(id);
    await until(
      () => [early, ...late].map((outcome) => outcome()),
      ['resolved', 'resolved', 'resolved', 'CONFLICT', 'resolved'],
    );
  },

  async *'cyclic barrier'({ kind, a, b }) {
    const barrier = (client: Conclave, name: string) => client.cyclicBarrier(name, { parties: 2 });
    const early = await queued(a, () => barrier(a, 'kept').wait());
    const passed = await queued(a, () => barrier(a, 'revived').wait());
    yield 'snapshot';
    await Promise.all([passed.call, barrier(b, 'revived').wait()]);
    const late = await queued(a, () => barrier(a, 'erased').wait());
    const observed = latestOf(barrier(b, 'revived').observe());
    yield 'restore';
    await until(late.outcome, erased(kind));
    if (kind !== 'behind') await barrier(b, 'kept').wait();
    await until(early.outcome, kind === 'behind' ? 'SESSION_LOST' : 'resolved');
    await until(
      async () =>
        (await a.store.get(prefix(`${a.namespace}/cyclic-barrier/revived/`))).kvs.some(({ lease }) => lease),
      false,
    );
    await until(() => observed()?.arrived, 0);
    for (const name of ['revived', 'erased'])
      await Promise.all([barrier(a, name).wait(), barrier(b, name).wait()]);
  },

  async *'double barrier'({ kind, a, b }) {
    const enter = (client: Conclave, name: string) => client.doubleBarrier(name, { parties: 2 }).enter();
    const kept = await Promise.all([enter(a, 'kept'), enter(b, 'kept')]);
    const early = await queued(a, () => enter(a, 'split'));
    yield 'snapshot';
    const [first, second] = await Promise.all([early.call, enter(b, 'split')]);
    const leaving = await queued(a, () => kept[0].leave());
    yield 'restore';
    await until(() => second.signal.aborted, true);
    await until(leaving.outcome, erased(kind));
    const broken = kind === 'behind' ? 'SESSION_LOST' : 'BROKEN_BARRIER';
    for (const entry of [first, kept[1]]) await until(outcomeOf(entry.leave()), broken);
    const again = await Promise.all([enter(a, 'next'), enter(b, 'next')]);
    await Promise.all(again.map((entry) => entry.leave()));
  },

  async *once({ kind, a, b }) {
    await a.once('kept', () => 'old');
    yield 'snapshot';
    await a.once('erased', () => 'old');
    const untilLost = ({ signal }: Hold): Promise<string> =>
      new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
    const running = await queued(a, () => a.once('running', untilLost));
    const waiting = await queued(b, () => b.once('running', () => 'new'));
    yield 'restore';
    await until(running.outcome, 'HOLD_LOST');
    await until(waiting.outcome, kind === 'behind' ? 'resolved' : 'CONFLICT');
    const results = ['kept', 'erased', 'running'].map((name) => a.once(name, () => 'new'));
    expect(await Promise.all(results)).toEqual(['old', 'new', 'new']);
  },

  async *config({ a }) {
    const [changed, erased] = [a.config('changed', { fallback: 0 }), a.config('erased', { fallback: 0 })];
    await Promise.all([changed.ready(), erased.ready()]);
    await changed.set(1);
    yield 'snapshot';
    await Promise.all([changed.set(2), erased.set(2)]);
    yield 'restore';
    await until(() => [changed.current, erased.current], [1, 0]);
    await Promise.all([changed.set(3), erased.set(3)]);
    expect([changed.current, erased.current]).toEqual([3, 3]);
  },

  async *'settings that keep changing'({ a, b }) {
    const settings = a.settings<number>('s');
    await settings.ready();
    await settings.set('revived', 1);
    yield 'snapshot';
    await settings.delete('revived');
    yield 'restore';
    let writes = 0;
    await eventually(
      async () => {
        await b.settings<number>('s').set('busy', writes++, { force: true });
        expect(settings.current.get('revived')).toBe(1);
      },
      recoveryMs,
      2_000,
    );
    await settings.set('revived', 2);
  },

  async *'counter, ids and atomically'({ a, b }) {
    const key = `${a.namespace}/balance`;
    const append = (text: string): Promise<string> =>
      a.atomically(async (txn) => {
        const next = Buffer.from((await txn.get(key)) ?? '').toString() + text;
        txn.put(key, next);
        return next;
      });
    await a.counter('c').add(1);
    await append('1');
    const observed = latestOf(b.counter('c').observe());
    yield 'snapshot';
    await a.counter('c').add(10);
    await append('2');
    const ids = a.ids('i');
    const last = await ids.next();
    await until(() => observed()?.value, 11n);
    yield 'restore';
    await until(() => observed()?.value, 1n);
    expect(await a.counter('c').add(100)).toBe(101n);
    expect(await append('3')).toBe('13');
    const next = await ids.nextMany(5_000);
    expect(new Set([last, ...next]).size).toBe(5_001);
  },

  async *'rate limiter'({ a, b }) {
    const limiter = (client: Conclave) => client.rateLimiter('r', { max: 2, perMs: 600_000 });
    await limiter(a).take();
    yield 'snapshot';
    await limiter(a).take();
    const waiting = await queued(b, () => limiter(b).take());
    expect(await limiter(a).tryTake()).toBe(false);
    yield 'restore';
    await until(waiting.outcome, 'resolved');
    expect(await limiter(a).tryTake()).toBe(false);
  },

  async *group({ a, b }) {
    const kept = await a.group('g').join('old', { id: 'kept' });
    const left = await a.group('g').join('old', { id: 'left' });
    const observed = latestOf(b.group('g').watch());
    const members = (): unknown =>
      observed()
        ?.members.map(({ id, value }) => `${id} ${value}`)
        .sort();
    yield 'snapshot';
    await left.leave();
    await kept.update('rolled back');
    await b.group('g').join('old', { id: 'late' });
    await until(members, ['kept rolled back', 'late old']);
    yield 'restore';
    await kept.update('new', { timeoutMs: recoveryMs });
    await until(
      async () => (await a.group('g').members()).members.map(({ id }) => id).sort(),
      ['kept', 'late'],
    );
    await until(members, ['kept new', 'late old']);
  },

  async *shards({ a, b }) {
    const holds = new Map<Hold, Conclave>();
    const run = (client: Conclave): unknown =>
      outcomeOf(
        client
          .group('g')
          .shards(4)
          .run(async (_, hold) => {
            holds.set(hold, client);
            await new Promise((resolve) => hold.signal.addEventListener('abort', resolve));
            holds.delete(hold);
          }),
      );
    const stored = async (): Promise<unknown> => {
      const { kvs } = await a.store.get(prefix(`${a.namespace}/`));
      const exists = ({ fencingToken, key }: Hold): boolean =>
        kvs.some((kv) => kv.createRevision === fencingToken && Buffer.from(kv.key).toString() === key);
      return [a, b].map(
        (client) => [...holds].filter(([hold, owner]) => owner === client && exists(hold)).length,
      );
    };
    run(a);
    await until(stored, [4, 0]);
    yield 'snapshot';
    run(b);
    await until(stored, [2, 2]);
    yield 'restore';
    await until(stored, [2, 2]);
  },

  async *dashboard({ a, b }) {
    await using overview = openOverview(b);
    const locks = async (): Promise<unknown> =>
      (
        (await overview.read({ view: 'locks', namespace: a.namespace })) as {
          page: { rows: readonly { name: string }[] };
        }
      ).page.rows.map(({ name }) => name);
    const reserve = (name: string): Promise<unknown> =>
      a.mutex(name).tryReserve({ owner: 'o', ttlMs: 600_000 });
    await reserve('revived');
    yield 'snapshot';
    await a.mutex('revived').unreserve('o');
    await reserve('erased');
    await until(locks, ['erased']);
    yield 'restore';
    await until(locks, ['revived']);
  },
};

/** Resolves with the error of each scenario that failed. */
async function runScenarios(etcd: Restorable, kind: RestoreKind): Promise<Map<string, unknown>> {
  const failures = new Map<string, unknown>();
  const clients: Conclave[] = [];
  const connect = async (namespace: string): Promise<Conclave> => {
    const client = await etcd.connect({ namespace, sessionTtlMs });
    clients.push(client);
    await client.mutex('opens the session').run(() => {});
    return client;
  };
  try {
    const running = await Promise.all(
      Object.entries(scenarios).map(async ([name, scenario], i) => {
        const stage = { kind, a: await connect(`n${i}`), b: await connect(`n${i}`) };
        return { name, steps: scenario(stage) };
      }),
    );
    const step = (): Promise<unknown> =>
      Promise.all(
        running.map(({ name, steps }) => steps.next().catch((error: unknown) => failures.set(name, error))),
      );
    await step();
    await etcd.save();
    await step();
    await Promise.all(clients.map(({ store }) => store.get('k'))); // each has seen the last revision
    await etcd.restore(kind);
    // The scenarios write enough to overtake the old revision.
    if (kind === 'behind') await until(() => clients.every(({ store }) => store.generation === 1), true);
    await step();
    return failures;
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}

/** Starts the restores together, because each spends about a minute waiting for periodic resyncs. */
export function testLiveRestores(kinds: readonly RestoreKind[], start: () => Promise<Restorable>): void {
  let failures: Map<string, unknown>[];
  beforeAll(async () => {
    failures = await Promise.all(
      kinds.map(async (kind) => {
        await using etcd = await start();
        return await runScenarios(etcd, kind);
      }),
    );
  }, 3 * recoveryMs);

  const cases = kinds.flatMap((kind, i) => Object.keys(scenarios).map((name) => ({ kind, name, i })));
  // guarantees.md: etcd-restore
  it.each(cases)('$name works again or reports an error after a restore: $kind', ({ name, i }) => {
    if (failures[i]!.has(name)) throw failures[i]!.get(name);
  });
}
