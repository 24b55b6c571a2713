import { deepStrictEqual } from 'node:assert';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import * as ts from 'typescript/ast';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { serializableResponse } from '../../src/base/serializable.js';
import * as api from '../../src/index.js';
import { packError, unpackError } from '../../src/queue/worker/processes/packed-error.js';
import { World } from '../../src/testing/index.js';
import { nameOf, nodesIn } from './compiler.js';
import { membersOf, publicFunctions, publicTypes } from './public-types.js';

type Case = (conclave: api.Conclave) => Promise<unknown>;

async function first<T>(items: AsyncIterable<T>): Promise<T> {
  for await (const item of items) return item;
  throw new Error('nothing was yielded');
}

/** Calls `read` while the resource is held. */
function holding(acquire: (conclave: api.Conclave) => Promise<unknown>, read: Case): Case {
  return async (conclave) => {
    await acquire(conclave);
    return read(conclave);
  };
}

const locked = (read: Case): Case => holding((c) => c.mutex('a').acquire(), read);
const elected = (read: Case): Case => holding((c) => c.election('a').campaign('me'), read);
const stored = (read: Case): Case => holding((c) => c.store.put('k', 'v'), read);
const leased = (read: Case): Case => holding((c) => c.store.lease.grant({ ttlSeconds: 5, id: 7n }), read);
const joined = (read: Case): Case =>
  holding((c) => Promise.all([c.group('a').join('readable'), c.group('a').join('no')]), read);
const strictGroup = (c: api.Conclave) => c.group('a', { schema: z.string().min(3) });
const solo = { parties: 1 };
const facts = { key: 'k', fencingToken: 2n ** 63n - 1n };

/** A result of each method that returns bigints or maps, and an instance of each error that has bigints. */
const cases: Record<string, Case> = {
  'Conclave.list': locked((c) => first(c.list())),
  'Conclave.requestRelease': locked((c) => c.requestRelease('mutex', 'a')),
  'Conclave.forceRelease': locked((c) => c.forceRelease('mutex', 'a')),
  'Mutex.inspect': locked((c) => c.mutex('a').inspect()),
  'Mutex.tryReserve': (c) => c.mutex('a').tryReserve({ owner: 'a', ttlMs: 60_000 }),
  'MultiLock.inspect': locked((c) => c.multiLock(['a', 'size']).inspect()),
  'RwLock.inspect': holding(
    (c) => c.rwLock('a').read.acquire(),
    (c) => c.rwLock('a').inspect(),
  ),
  'Semaphore.inspect': holding(
    (c) => c.semaphore('a', { limit: 1 }).acquire(),
    (c) => c.semaphore('a').inspect(),
  ),
  'Hold.commit': (c) => c.mutex('a').run((hold) => hold.commit([api.put('k', 'v'), api.get('k')])),
  'Election.leader': elected((c) => c.election('a').leader()),
  'Election.candidates': elected((c) => c.election('a').candidates()),
  'Election.observe': elected((c) => first(c.election('a').observe())),
  'Group.members': joined((c) => strictGroup(c).members()),
  'Group.watch': joined((c) => first(strictGroup(c).watch())),
  'Shards.inspect': (c) =>
    new Promise((resolve) => {
      const shards = c.group('a').shards(1);
      shards.run(() => shards.inspect().then(resolve)).catch(() => {});
    }),
  'Counter.get': (c) => c.counter('a').get(),
  'Counter.observe': (c) => first(c.counter('a').observe()),
  'Ids.nextMany': (c) => c.ids('a').nextMany(2),
  'CountDownLatch.observe': (c) => first(c.latch('a', { count: 1 }).observe()),
  'CyclicBarrier.wait': (c) => c.cyclicBarrier('a', solo).wait(),
  'CyclicBarrier.observe': (c) => first(c.cyclicBarrier('a', solo).observe()),
  'DoubleBarrier.observe': (c) => first(c.doubleBarrier('a', solo).observe()),
  'DoubleBarrier.enter': (c) => c.doubleBarrier('a', solo).run((entry) => entry),
  'LiveSettings.changes': holding(
    (c) => c.settings('a').set('x', 1),
    (c) => first(c.settings('a').changes()),
  ),
  'LiveSettings.current': async (c) => {
    const settings = c.settings('a');
    await settings.set('x', 1);
    await settings.ready();
    return settings.current;
  },
  'LiveSettings.errors': holding(
    (c) => c.settings('a').set('x', 1),
    (c) => first(c.settings('a', { schema: z.string() }).errors()),
  ),
  'LiveValue.errors': holding(
    (c) => c.config('a').set(1),
    (c) => first(c.config('a', { schema: z.string() }).errors()),
  ),
  'Queue.inspect': (c) => c.queue('a').inspect(),
  'Queue.events': async (c) => {
    const events = c.queue('a').events();
    const watching = await events.next();
    await c.queue('a').enqueue(1);
    await (await c.queue('a').receive()).ack();
    const seen = [watching, await events.next(), await events.next()];
    await events.return();
    return seen.map(({ value }) => value);
  },
  'TypedQueue.events': (c) => first(c.queue('a', { types: { mail: api.jobType() } }).events({ id: 'a' })),
  'Store.put': stored((c) => c.store.put('k', 'w', { prevKv: true })),
  'Store.get': stored((c) => c.store.get('k')),
  'Store.remove': stored((c) => c.store.remove('k', { prevKv: true })),
  'Store.txn': stored((c) => c.store.txn({ then: [api.txn({ then: [api.get('k')] })] })),
  'Store.do': stored((c) => c.store.do(api.get('k'))),
  'Store.compact': stored((c) => c.store.compact(1n)),
  'Store.watch': stored(async (c) => {
    const notices = [];
    for await (const notice of c.store.watch('k', { startRevision: 1n }))
      if (notices.push(notice) === 2) break;
    return notices;
  }),
  'Leases.grant': (c) => c.store.lease.grant({ ttlSeconds: 5 }),
  'Leases.revoke': leased((c) => c.store.lease.revoke(7n)),
  'Leases.timeToLive': leased((c) => c.store.lease.timeToLive(7n)),
  'Leases.list': leased((c) => c.store.lease.list()),
  AlreadyHeldError: async () => new api.AlreadyHeldError('text', facts),
  CompactedError: async () => new api.CompactedError('text', 1n),
  FencedOutError: async () => new api.FencedOutError('text', facts),
  HoldLostError: async () => new api.HoldLostError('text', facts),
  InvalidValueError: async () =>
    new api.InvalidValueError('text', [], { storedAt: { key: 'k', revision: 1n } }),
  UnstorableResultError: (c) =>
    c.once('a', () => 1n as never, { keepMs: 0 }).catch((error: unknown) => error),
};

const exempt = [
  // Tested in store/admin/admin.test.ts.
  /^(Auth|Cluster|Maintenance|Roles|Users)\./,
  // These return requests, not state.
  /^(Hold\.guard|get|put|txn|FaultyTransport\.watches|World\.(calls|watches))$/,
  // These return a client or a server, or are not called by applications.
  /^(Conclave\.withSession|World\.(open|peer)|DevServer\.open|devServer|(Admin)?Transport\.\w+)$/,
];

/** Whether a type is, or has a field with, a bigint or a map. A class with a `toJSON` is not searched. */
function needsToJson(type: ts.Node, seen = new Set<ts.Node>()): boolean {
  return nodesIn(type, (node) => ts.isFunctionLike(node) || ts.isTypeParameterDeclaration(node)).some(
    (node) => {
      if (node.kind === ts.SyntaxKind.BigIntKeyword) return true;
      const isOwnName =
        node.parent === type && (ts.isClassDeclaration(type) || ts.isInterfaceDeclaration(type));
      if (!ts.isIdentifier(node) || isOwnName) return false;
      const named = publicTypes.get(node.text);
      if (!named || seen.has(named)) return /^(Readonly)?Map$/.test(node.text);
      seen.add(named);
      return !membersOf(named).some((each) => nameOf(each) === 'toJSON') && needsToJson(named, seen);
    },
  );
}

function resultsThatNeedToJson(): string[] {
  const methods = [...publicTypes].flatMap(([owner, type]) =>
    membersOf(type).flatMap((each) =>
      ts.isFunctionLike(each) ? [[`${owner}.${nameOf(each)}`, each.type] as const] : [],
    ),
  );
  const functions = publicFunctions.map(({ name, type }) => [name!.text, type] as const);
  const errors = [...publicTypes].filter(
    ([name, type]) => name.endsWith('Error') && ts.isClassDeclaration(type),
  );
  const isBare = (type: ts.Node): boolean =>
    ts.isTypePredicateNode(type) || /^(Promise<)?bigint( \| undefined)?>?$/.test(type.getText());
  const results = [...methods, ...functions, ...errors].filter(
    ([, type]) => type && !isBare(type) && needsToJson(type),
  );
  return [...new Set(results.map(([name]) => name))];
}

/** Copies a result into plain data without any `toJSON`. With `String`, that is what JSON should contain. */
function plain(value: unknown, convert: (part: bigint) => unknown): unknown {
  if (typeof value === 'bigint') return convert(value);
  if (typeof value !== 'object' || value === null || value instanceof Date || ArrayBuffer.isView(value))
    return value;
  if (Array.isArray(value)) return value.map((each) => plain(each, convert));
  const entries = value instanceof Map ? [...(value as Map<string, unknown>)] : Object.entries(value);
  if (value instanceof Error && convert === String) entries.push(['message', value.message]);
  return Object.fromEntries(entries.map(([name, each]) => [name, plain(each, convert)]));
}

function objectsIn(value: unknown): object[] {
  if (typeof value !== 'object' || value === null) return [];
  return [value, ...(value instanceof Map ? [...value.values()] : Object.values(value)).flatMap(objectsIn)];
}

async function resultOf(run: Case): Promise<unknown> {
  await using world = await World.open();
  world.allowKeys('k');
  const conclave = await world.client();
  const result = await world.run(run(conclave));
  await world.run(conclave.close());
  await world.advance(6_000);
  return result;
}

describe('JSON.stringify', () => {
  it('has a case for every public result that contains a bigint or a map', () => {
    const needed = resultsThatNeedToJson().filter((name) => !exempt.some((pattern) => pattern.test(name)));
    expect(Object.keys(cases).sort()).toEqual(needed.sort());
  });

  it.each(Object.entries(cases))('serializes %s, and each of its parts alone', async (_, run) => {
    const parts = objectsIn(await resultOf(run));

    expect(parts.some((part) => 'toJSON' in part)).toBe(true);
    for (const part of parts) {
      expect(JSON.stringify(part)).toBe(JSON.stringify(plain(part, String)));
      expect(Object.keys(part)).not.toContain('toJSON');
    }
  });

  it('serializes the payload of a diagnostics channel', async () => {
    const payloads: unknown[] = [];
    const listener = (payload: unknown): void => void payloads.push(payload);
    subscribe('conclave:acquired', listener);
    onTestFinished(() => void unsubscribe('conclave:acquired', listener));

    const token = await resultOf((c) => c.mutex('a').run(({ fencingToken }) => String(fencingToken)));

    expect(JSON.parse(JSON.stringify(payloads))).toMatchObject([{ fencingToken: token }]);
  });

  it('serializes an error that came from another process', () => {
    const error = new api.HoldLostError('text', facts);
    expect(JSON.parse(JSON.stringify(unpackError(packError(error))))).toEqual(plain(error, String));
  });

  it('still passes errors and maps to a replacer', async () => {
    const error = new api.HoldLostError('text', facts, { cause: 'why' });
    const locks = await resultOf((c) => c.multiLock(['a']).inspect());
    const replacer = (_: string, part: unknown): unknown => {
      if (part instanceof Map) return [...part.keys()];
      return part instanceof api.HoldLostError
        ? [part.message, part.stack, part.cause, Reflect.get(part, 'toJSON')]
        : part;
    };

    expect(JSON.parse(JSON.stringify([error, locks], replacer))).toEqual([
      ['text', error.stack, 'why', null],
      ['a'],
    ]);
  });

  it("keeps the format of an application's own BigInt.prototype.toJSON", async () => {
    const state = await resultOf((c) => c.ids('a').nextMany(1));
    expect('toJSON' in BigInt.prototype).toBe(false);
    Reflect.set(BigInt.prototype, 'toJSON', () => 'custom');
    onTestFinished(() => void Reflect.deleteProperty(BigInt.prototype, 'toJSON'));

    expect(JSON.stringify(state)).toBe('["custom"]');
  });
});

it.each(['Mutex.inspect', 'MultiLock.inspect', 'Ids.nextMany', 'Store.get'])(
  'the result of %s deeply equals a copy without toJSON',
  async (name) => {
    const result = await resultOf(cases[name]!);
    const copy = structuredClone(result);

    deepStrictEqual(result, copy);
    expect(result).toStrictEqual(copy);
  },
);

it('a frozen response of a custom transport is returned as it is', () => {
  const response = Object.freeze({ header: Object.freeze({ revision: 1n }) });
  expect(serializableResponse(response)).toBe(response);
});

it('locks and jobs do not pay for toJSON', async () => {
  await using world = await World.open();
  const conclave = await world.client();
  const [mutex, queue] = [conclave.mutex('a'), conclave.queue('a')];
  let handled = 0;
  const stop = new AbortController();
  const working = queue.work(() => ++handled, { signal: stop.signal });
  const cycles = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await world.run(Promise.all([mutex.run(() => {}), queue.enqueue(i)]));
    await world.settle();
  };
  await cycles(2);

  const define = vi.spyOn(Reflect, 'defineProperty');
  onTestFinished(() => define.mockRestore());
  await cycles(20);

  expect(define.mock.calls.filter(([, name]) => name === 'toJSON').length).toBe(0);
  expect(handled).toBe(22);
  stop.abort();
  await world.run(working);
});
