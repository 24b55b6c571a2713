import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';

import { toText } from '../../src/base/bytes.js';
import { systemRuntime } from '../../src/base/runtime.js';
import {
  type Compare,
  compare,
  type CompareResult,
  fromKey,
  get,
  prefix,
  put,
  range,
  remove,
  txn,
} from '../../src/store/model/operations.js';
import type { GetResult, StoreEvent } from '../../src/store/model/results.js';
import { Store } from '../../src/store/store.js';
import type { Transport } from '../../src/store/transport.js';
import type { WatchNotice, WatchOptions } from '../../src/store/watch/watch-notices.js';

/** A running etcd or engine that creates transports to itself. */
export interface Backend extends AsyncDisposable {
  transport(): Transport;
}

const results = ['=', '!=', '<', '>'] as const satisfies readonly CompareResult[];

/**
 * Tests the guarantees of `Store`, which apply on every backend. Each test has its own keys under `at('')`.
 */
export function storeContract(start: () => Promise<Backend>): void {
  let backend: Backend;
  let store: Store;
  let tests = 0;
  let root = '';

  const at = (key: string): string => root + key;
  /** Strips the per-test prefix from a key. */
  const bare = (key: Uint8Array): string => toText(key).slice(root.length);
  const keys = ({ kvs }: GetResult): string[] => kvs.map(({ key }) => bare(key));
  const pairs = ({ kvs }: GetResult): string[] =>
    kvs.map(({ key, value }) => `${bare(key)}=${toText(value)}`);
  const all = (): ReturnType<typeof prefix> => prefix(root);
  const putAll = async (entries: Record<string, string>): Promise<bigint> => {
    let revision = 0n;
    for (const [key, value] of Object.entries(entries))
      ({ revision } = (await store.put(at(key), value)).header);
    return revision;
  };
  const summarize = (events: readonly StoreEvent[]): string[] =>
    events.map(({ type, kv }) =>
      type === 'put' ? `${bare(kv.key)}=${toText(kv.value)}` : `-${bare(kv.key)}`,
    );

  beforeAll(async () => {
    backend = await start();
    store = new Store(backend.transport(), { runtime: systemRuntime });
  });

  afterAll(async () => {
    await store.close();
    await backend[Symbol.asyncDispose]();
  });

  beforeEach(() => {
    tests += 1;
    root = `contract/${tests}/`;
  });

  describe('put, get and remove', () => {
    it('a written key is read back with its revisions, version and lease', async () => {
      const first = await store.put(at('k'), 'one');
      const second = await store.put(at('k'), 'two');
      expect(second.header.revision).toBe(first.header.revision + 1n);
      const { kvs, count, more } = await store.get(at('k'));
      expect({ count, more }).toEqual({ count: 1, more: false });
      expect(kvs).toMatchObject([
        {
          createRevision: first.header.revision,
          modRevision: second.header.revision,
          version: 2n,
          lease: 0n,
        },
      ]);
      expect(toText(kvs[0]!.value)).toBe('two');
    });

    it('a missing key returns an empty list', async () => {
      expect(await store.get(at('absent'))).toMatchObject({ kvs: [], count: 0, more: false });
    });

    it('a key that is re-created after deletion gets a new create revision and version 1', async () => {
      await store.put(at('k'), '1');
      await store.remove(at('k'));
      const { header } = await store.put(at('k'), '2');
      expect((await store.get(at('k'))).kvs).toMatchObject([
        { createRevision: header.revision, version: 1n },
      ]);
    });

    it('returns the previous key-value on request', async () => {
      expect((await store.put(at('k'), 'old', { prevKv: true })).prevKv).toBeUndefined();
      expect(toText((await store.put(at('k'), 'new', { prevKv: true })).prevKv!.value)).toBe('old');
      const { prevKvs } = await store.remove(all(), { prevKv: true });
      expect(prevKvs.map(({ value }) => toText(value))).toEqual(['new']);
    });

    it('keeps the existing value or lease on request, and rejects that for a missing key', async () => {
      const { id } = await store.lease.grant({ ttlSeconds: 60 });
      await store.put(at('k'), 'value', { lease: id });
      await store.put(at('k'), 'other', { ignoreLease: true });
      await store.put(at('k'), '', { ignoreValue: true, lease: id });
      expect((await store.get(at('k'))).kvs).toMatchObject([{ lease: id, version: 3n }]);
      expect(pairs(await store.get(at('k')))).toEqual(['k=other']);
      await expect(store.put(at('absent'), '', { ignoreValue: true })).rejects.toMatchObject({
        message: expect.stringContaining('key not found') as string,
      });
      await expect(store.put(at('absent'), 'x', { ignoreLease: true })).rejects.toThrow(/key not found/);
      await store.lease.revoke(id);
    });

    it('a put without a lease detaches the key from its previous lease', async () => {
      const { id } = await store.lease.grant({ ttlSeconds: 60 });
      await store.put(at('k'), '1', { lease: id });
      await store.put(at('k'), '2');
      await store.lease.revoke(id);
      expect(pairs(await store.get(at('k')))).toEqual(['k=2']);
    });

    it('deletes a key or a range, and returns the count', async () => {
      await putAll({ a: '1', b: '2', c: '3', d: '4' });
      expect((await store.remove(at('a'))).deleted).toBe(1);
      expect((await store.remove(range(at('b'), at('d')))).deleted).toBe(2);
      expect((await store.remove(at('absent'))).deleted).toBe(0);
      expect(keys(await store.get(all()))).toEqual(['d']);
    });

    it('a delete that matches no keys creates no revision', async () => {
      const before = await store.put(at('k'), '1');
      expect((await store.remove(at('absent'))).header.revision).toBe(before.header.revision);
    });

    it('keys and values can be arbitrary bytes, and values can be empty', async () => {
      const key = new Uint8Array([...Buffer.from(root), 0, 255, 254]);
      const value = new Uint8Array([0, 1, 255, 128]);
      await store.put(key, value);
      await store.put(at('empty'), '');
      const { kvs } = await store.get(key);
      expect(kvs.map((kv) => [[...kv.key], [...kv.value]])).toEqual([[[...key], [...value]]]);
      expect(pairs(await store.get(at('empty')))).toEqual(['empty=']);
    });
  });

  describe('ranges', () => {
    beforeEach(() => putAll({ a: '3', aa: '2', b: '1', c: '0' }));

    it('can be a prefix, a half-open range or an open-ended range', async () => {
      expect(keys(await store.get(prefix(at('a'))))).toEqual(['a', 'aa']);
      expect(keys(await store.get(range(at('a'), at('b'))))).toEqual(['a', 'aa']);
      const { kvs } = await store.get(fromKey(at('b')));
      expect(kvs.slice(0, 2).map(({ key }) => bare(key))).toEqual(['b', 'c']);
    });

    it('a prefix can end in 0xff, and the empty prefix matches every key', async () => {
      const ff = new Uint8Array([...Buffer.from(root), 255]);
      await store.put(new Uint8Array([...ff, 1]), 'x');
      expect((await store.get(prefix(ff))).count).toBe(1);
      expect((await store.get(prefix(''))).count).toBeGreaterThanOrEqual(5);
    });

    it('a range whose end is not after its start is empty', async () => {
      expect(await store.get(range(at('b'), at('a')))).toMatchObject({ kvs: [], count: 0 });
    });

    it('a limit truncates the result and sets more, but count covers the whole range', async () => {
      expect(await store.get(all(), { limit: 2 })).toMatchObject({ count: 4, more: true });
      expect(keys(await store.get(all(), { limit: 2 }))).toEqual(['a', 'aa']);
      expect(await store.get(all(), { limit: 4 })).toMatchObject({ count: 4, more: false });
    });

    it('sorts by each target in both orders, before the limit', async () => {
      await store.put(at('aa'), '2'); // version 2, newest modification
      const sorted = async (target: 'key' | 'version' | 'create' | 'mod' | 'value'): Promise<string[][]> => [
        keys(await store.get(all(), { sort: [target, 'ascend'] })),
        keys(await store.get(all(), { sort: [target, 'descend'] })),
      ];
      expect(await sorted('key')).toEqual([
        ['a', 'aa', 'b', 'c'],
        ['c', 'b', 'aa', 'a'],
      ]);
      expect(await sorted('create')).toEqual([
        ['a', 'aa', 'b', 'c'],
        ['c', 'b', 'aa', 'a'],
      ]);
      expect(await sorted('mod')).toEqual([
        ['a', 'b', 'c', 'aa'],
        ['aa', 'c', 'b', 'a'],
      ]);
      expect(await sorted('value')).toEqual([
        ['c', 'b', 'aa', 'a'],
        ['a', 'aa', 'b', 'c'],
      ]);
      const [up, down] = await sorted('version');
      expect([up?.at(-1), down?.[0]]).toEqual(['aa', 'aa']);
      expect(keys(await store.get(all(), { sort: ['value', 'ascend'], limit: 1 }))).toEqual(['c']);
    });

    it('returns only the keys or only the count on request', async () => {
      const { kvs } = await store.get(all(), { keysOnly: true });
      expect(kvs.map(({ value }) => value.length)).toEqual([0, 0, 0, 0]);
      expect(await store.get(all(), { countOnly: true })).toMatchObject({ kvs: [], count: 4 });
    });

    it('filters by inclusive bounds on the create and mod revisions', async () => {
      const [a, aa, b, c] = (await store.get(all())).kvs;
      await store.put(at('a'), 'new');
      const found = async (options: Parameters<Store['get']>[1]): Promise<string[]> =>
        keys(await store.get(all(), options));
      expect(await found({ minCreateRevision: b!.createRevision })).toEqual(['b', 'c']);
      expect(await found({ maxCreateRevision: aa!.createRevision })).toEqual(['a', 'aa']);
      expect(await found({ minModRevision: c!.modRevision })).toEqual(['a', 'c']);
      expect(await found({ maxModRevision: aa!.modRevision })).toEqual(['aa']);
      expect(await found({ minCreateRevision: a!.createRevision, maxModRevision: b!.modRevision })).toEqual([
        'aa',
        'b',
      ]);
    });

    it('combines sort, limit and a revision bound to find the preceding ticket', async () => {
      const { kvs } = await store.get(all());
      const mine = kvs.at(-1)!.createRevision;
      const options = { maxCreateRevision: mine, sort: ['create', 'descend'], limit: 2 } as const;
      expect(keys(await store.get(all(), options))).toEqual(['c', 'b']);
    });

    it('can be read at an old revision, with linearizable or serializable reads', async () => {
      const { header } = await store.get(all());
      await store.remove(at('a'));
      await store.put(at('b'), 'changed');
      for (const serializable of [false, true]) {
        const historical = await store.get(all(), { revision: header.revision, serializable });
        expect(pairs(historical)).toEqual(['a=3', 'aa=2', 'b=1', 'c=0']);
      }
      expect(pairs(await store.get(all()))).toEqual(['aa=2', 'b=changed', 'c=0']);
    });

    it('a future revision is rejected with FUTURE_REVISION', async () => {
      const { header } = await store.get(all());
      await expect(store.get(all(), { revision: header.revision + 1_000n })).rejects.toMatchObject({
        code: 'FUTURE_REVISION',
      });
    });
  });

  describe('transactions', () => {
    it('run one branch in a single revision, and return the results in order', async () => {
      const before = await putAll({ a: '1' });
      const response = await store.txn({
        if: [compare.value(at('a'), '=', '1')],
        then: [put(at('a'), '2', { prevKv: true }), get(at('a')), remove(at('absent')), put(at('b'), 'x')],
        else: [get(at('a'))],
      });
      if (!response.succeeded) throw new Error('the other branch ran');
      const [puts, gets, removes] = response.responses;
      expect(response.header.revision).toBe(before + 1n);
      expect(toText(puts.prevKv!.value)).toBe('1');
      expect(pairs(gets)).toEqual(['a=2']); // an operation sees the earlier operations
      expect(removes.deleted).toBe(0);
      const { kvs } = await store.get(all());
      expect(kvs.map(({ modRevision }) => modRevision)).toEqual([before + 1n, before + 1n]);
    });

    it('run the else branch if any comparison fails', async () => {
      await putAll({ a: '1' });
      const response = await store.txn({
        if: [compare.value(at('a'), '=', '1'), compare.createRevision(at('b'), '!=', 0n)],
        then: [remove(at('a'))],
        else: [get(at('a'))],
      });
      expect(response.succeeded).toBe(false);
      expect(response.responses.map(({ kind }) => kind)).toEqual(['get']);
      expect(keys(await store.get(all()))).toEqual(['a']);
    });

    it('without comparisons always run the then branch, and may be empty', async () => {
      expect(await store.txn({})).toMatchObject({ succeeded: true, responses: [] });
      expect(await store.txn({ then: [get(at('a'))] })).toMatchObject({ succeeded: true });
    });

    it('create no revision if they only read', async () => {
      const before = await putAll({ a: '1' });
      expect((await store.txn({ then: [get(at('a'))] })).header.revision).toBe(before);
    });

    it('can be nested, and every comparison sees the state before the outermost transaction', async () => {
      await putAll({ a: '1' });
      const response = await store.txn({
        then: [
          put(at('new'), 'x'),
          txn({
            if: [compare.createRevision(at('new'), '=', 0n)],
            then: [
              put(at('inner'), 'y'),
              txn({ if: [compare.value(at('a'), '=', '2')], then: [], else: [get(at('a'))] }),
            ],
            else: [get(at('new'))],
          }),
        ],
      });
      expect(response).toMatchObject({
        succeeded: true,
        responses: [
          { kind: 'put' },
          {
            kind: 'txn',
            succeeded: true,
            responses: [{ kind: 'put' }, { kind: 'txn', succeeded: false, responses: [{ count: 1 }] }],
          },
        ],
      });
      expect(keys(await store.get(all()))).toEqual(['a', 'inner', 'new']);
    });

    it('that write a key twice are rejected and change nothing', async () => {
      const twice = store.txn({ then: [put(at('a'), '1'), put(at('a'), '2')] });
      await expect(twice).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
      const overlap = store.txn({ then: [put(at('a'), '1'), remove(all())] });
      await expect(overlap).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
      const nested = store.txn({ then: [put(at('a'), '1'), txn({ then: [put(at('a'), '2')] })] });
      await expect(nested).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
      expect((await store.get(all())).count).toBe(0);
    });

    it('can delete a key twice, and write the same key in both branches', async () => {
      await putAll({ a: '1' });
      await store.txn({ then: [remove(at('a')), remove(all())] });
      await store.txn({
        if: [compare.version(at('a'), '=', 0n)],
        then: [put(at('a'), '1')],
        else: [put(at('a'), '2')],
      });
      expect(pairs(await store.get(all()))).toEqual(['a=1']);
    });

    it('accept at most 128 operations', async () => {
      const puts = (count: number): ReturnType<typeof put>[] =>
        Array.from({ length: count }, (_, i) => put(at(`k${i}`), ''));
      await expect(store.txn({ then: puts(129) })).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
      expect((await store.get(all())).count).toBe(0);
      await store.txn({ then: puts(128) });
      expect((await store.get(all())).count).toBe(128);
    });

    it('are rejected entirely for an unknown lease, but only if it is in the branch that runs', async () => {
      const onDead = put(at('leased'), '', { lease: 12_345n });
      await expect(store.txn({ then: [put(at('a'), ''), onDead] })).rejects.toMatchObject({
        code: 'NOT_FOUND',
        message: expect.stringContaining('lease') as string,
      });
      expect((await store.get(all())).count).toBe(0);
      await store.txn({ then: [put(at('a'), '')], else: [onDead] });
      expect((await store.get(all())).count).toBe(1);
    });

    it('can be sent as operation objects with do()', async () => {
      await store.do(put(at('a'), '1'));
      expect(pairs(await store.do(get(all())))).toEqual(['a=1']);
      expect(await store.do(txn({ then: [remove(at('a'))] }))).toMatchObject({ succeeded: true });
      expect((await store.do(remove(all()))).deleted).toBe(0);
    });
  });

  describe('comparisons', () => {
    const holds = async (condition: readonly Compare[]): Promise<boolean> =>
      (await store.txn({ if: condition })).succeeded;

    it.each(['version', 'createRevision', 'modRevision', 'lease'] as const)(
      'of %s support equal, not equal, less and greater',
      async (target) => {
        const { id } = await store.lease.grant({ ttlSeconds: 60 });
        await store.put(at('k'), '1', { lease: id });
        await store.put(at('k'), '2', { lease: id });
        const actual = (await store.get(at('k'))).kvs[0]![target];
        const table: Record<CompareResult, boolean[]> = { '=': [], '!=': [], '<': [], '>': [] };
        for (const result of results)
          for (const operand of [actual - 1n, actual, actual + 1n])
            table[result].push(await holds([compare[target](at('k'), result, operand)]));
        expect(table).toEqual({
          '=': [false, true, false],
          '!=': [true, false, true],
          '<': [false, false, true],
          '>': [true, false, false],
        });
        await store.lease.revoke(id);
      },
    );

    it('of values use byte order', async () => {
      await putAll({ k: 'b' });
      const table: Record<CompareResult, boolean[]> = { '=': [], '!=': [], '<': [], '>': [] };
      for (const result of results)
        for (const operand of ['a', 'b', 'ba'])
          table[result].push(await holds([compare.value(at('k'), result, operand)]));
      expect(table).toEqual({
        '=': [false, true, false],
        '!=': [true, false, true],
        '<': [false, false, true],
        '>': [true, false, false],
      });
    });

    it('a missing key has version, revisions and lease 0, and fails every value comparison', async () => {
      for (const target of ['version', 'createRevision', 'modRevision', 'lease'] as const)
        expect(await holds([compare[target](at('absent'), '=', 0n)])).toBe(true);
      for (const result of results)
        expect(await holds([compare.value(at('absent'), result, '')])).toBe(false);
    });

    it('over a range succeed only if they hold for every key in it', async () => {
      const last = await putAll({ a: 'x', b: 'x', c: 'y' });
      expect(await holds([compare.value(range(at('a'), at('c')), '=', 'x')])).toBe(true);
      expect(await holds([compare.value(all(), '=', 'x')])).toBe(false);
      expect(await holds([compare.modRevision(all(), '<', last + 1n)])).toBe(true);
      expect(await holds([compare.modRevision(all(), '<', last)])).toBe(false);
      expect(await holds([compare.createRevision(fromKey(at('a')), '>', 0n)])).toBe(true);
    });

    it('treat an empty range like a missing key', async () => {
      expect(await holds([compare.createRevision(all(), '=', 0n)])).toBe(true);
      expect(await holds([compare.createRevision(all(), '>', 0n)])).toBe(false);
      expect(await holds([compare.value(all(), '=', 'x')])).toBe(false);
    });
  });

  describe('leases', () => {
    it('delete their keys in one revision when revoked', async () => {
      const { id, ttlSeconds, sentAt } = await store.lease.grant({ ttlSeconds: 60 });
      expect(ttlSeconds).toBe(60);
      expect(sentAt).toBeLessThanOrEqual(systemRuntime.now());
      for (const key of ['b', 'a']) await store.put(at(key), '', { lease: id });
      await putAll({ stays: '' });
      const before = (await store.get(all())).header.revision;
      const { header } = await store.lease.revoke(id);
      expect(header.revision).toBe(before + 1n);
      expect(keys(await store.get(all()))).toEqual(['stays']);
    });

    it('report their TTL and keys, and are listed', async () => {
      const { id } = await store.lease.grant({ ttlSeconds: 60 });
      for (const key of ['b', 'a']) await store.put(at(key), '', { lease: id });
      const status = await store.lease.timeToLive(id, { keys: true });
      expect(status).toMatchObject({ id, grantedTtlSeconds: 60 });
      expect(status.ttlSeconds).toBeGreaterThan(0);
      expect(status.ttlSeconds).toBeLessThanOrEqual(60);
      expect(status.keys.map(bare).sort()).toEqual(['a', 'b']);
      expect((await store.lease.timeToLive(id)).keys).toEqual([]);
      expect((await store.lease.list()).leases).toContain(id);
      await store.lease.revoke(id);
      expect((await store.lease.list()).leases).not.toContain(id);
    });

    it('that do not exist have a TTL of -1, and cannot be revoked, renewed or attached to a key', async () => {
      const dead = 987_654_321n;
      expect((await store.lease.timeToLive(dead)).ttlSeconds).toBe(-1);
      const missing = { code: 'NOT_FOUND' };
      await expect(store.lease.revoke(dead)).rejects.toMatchObject(missing);
      await expect(store.lease.keepAliveOnce(dead)).rejects.toMatchObject(missing);
      await expect(store.put(at('k'), '', { lease: dead })).rejects.toMatchObject(missing);
    });

    it('get the requested id, which cannot be granted twice', async () => {
      const id = 4_611_686_018_427_387_905n; // not a safe integer
      expect((await store.lease.grant({ id, ttlSeconds: 60 })).id).toBe(id);
      await expect(store.lease.grant({ id, ttlSeconds: 60 })).rejects.toMatchObject({
        code: 'ALREADY_EXISTS',
      });
      await store.lease.revoke(id);
    });

    it("last at least the server's minimum TTL", async () => {
      const { id, ttlSeconds } = await store.lease.grant({ ttlSeconds: 1 });
      expect(ttlSeconds).toBe(2);
      await store.lease.revoke(id);
    });

    it('are renewed once on request', async () => {
      const { id } = await store.lease.grant({ ttlSeconds: 30 });
      const before = systemRuntime.now();
      const renewal = await store.lease.keepAliveOnce(id);
      expect(renewal.ttlSeconds).toBe(30);
      expect(renewal.sentAt).toBeGreaterThanOrEqual(before);
      await store.lease.revoke(id);
    });

    it('outlive their TTL while kept alive, and expire otherwise', async () => {
      const ttlSeconds = 5; // outlasts a stall of this process
      const kept = await store.lease.grant({ ttlSeconds });
      const left = await store.lease.grant({ ttlSeconds });
      await store.put(at('kept'), '', { lease: kept.id });
      const { header } = await store.put(at('left'), '', { lease: left.id });
      const renewals = store.lease.keepAlive(kept.id, { ttlSeconds });
      await renewals.next();
      const renewing = (async () => {
        for await (const renewal of renewals) expect(renewal.ttlSeconds).toBe(ttlSeconds);
      })();
      for await (const notice of store.watch(at('left'), { startRevision: header.revision + 1n })) {
        if (notice.kind === 'events') break;
      }
      expect(keys(await store.get(all()))).toEqual(['kept']);
      await store.lease.revoke(kept.id);
      await expect(renewing).rejects.toMatchObject({ code: 'NOT_FOUND' });
    });

    it('stop being renewed on break, or on an abort, which throws its reason', async () => {
      const { id } = await store.lease.grant({ ttlSeconds: 60 });
      for await (const renewal of store.lease.keepAlive(id)) {
        expect(renewal.ttlSeconds).toBe(60);
        break;
      }
      const abort = new AbortController();
      const renewals = store.lease.keepAlive(id, { signal: abort.signal });
      await renewals.next();
      const reason = new Error('enough');
      const next = renewals.next();
      abort.abort(reason);
      await expect(next).rejects.toBe(reason);
      await store.lease.revoke(id);
    });
  });

  describe('watches', () => {
    /** Reads notices until `enough` returns true. */
    const read = async (
      options: WatchOptions,
      enough: (notices: readonly WatchNotice[]) => boolean,
      onCreated: () => Promise<unknown> = async () => {},
    ): Promise<WatchNotice[]> => {
      const notices: WatchNotice[] = [];
      for await (const notice of store.watch(all(), options)) {
        notices.push(notice);
        if (notice.kind === 'created') void onCreated();
        if (enough(notices)) break;
      }
      return notices;
    };
    const eventsOf = (notices: readonly WatchNotice[]): StoreEvent[] =>
      notices.flatMap((notice) => (notice.kind === 'events' ? notice.events : []));
    const seen =
      (count: number) =>
      (notices: readonly WatchNotice[]): boolean =>
        eventsOf(notices).length >= count;

    it('report their start revision, then every event in their range and no others', async () => {
      const { header } = await store.put(at('before'), '');
      const notices = await read({}, seen(3), async () => {
        await store.put(at('a'), '1');
        await store.put(`elsewhere/${root}`, 'x');
        await store.put(at('a'), '2');
        await store.remove(at('a'));
      });
      expect(notices[0]).toEqual({ kind: 'created', revision: header.revision });
      expect(summarize(eventsOf(notices))).toEqual(['a=1', 'a=2', '-a']);
      const events = notices.filter((notice) => notice.kind === 'events');
      expect(events.map(({ revision }) => revision)).toEqual([1n, 3n, 4n].map((n) => header.revision + n));
      expect(eventsOf(notices).map(({ kv }) => kv.modRevision)).toEqual(
        events.map(({ revision }) => revision),
      );
    });

    it('can start at a past or future revision', async () => {
      const last = await putAll({ a: '1', b: '2', c: '3' });
      const historical = await read({ startRevision: last - 1n }, seen(2));
      expect(summarize(eventsOf(historical))).toEqual(['b=2', 'c=3']);
      const future = await read({ startRevision: last + 2n }, seen(1), () => putAll({ d: '4', e: '5' }));
      expect(summarize(eventsOf(future))).toEqual(['e=5']);
    });

    it('deliver a revision in one notice', async () => {
      const { header } = await store.txn({ then: [put(at('a'), '1'), put(at('b'), '2'), put(at('c'), '3')] });
      const notices = await read({ startRevision: header.revision }, seen(1));
      expect(notices.filter(({ kind }) => kind === 'events')).toMatchObject([{ revision: header.revision }]);
      expect(summarize(eventsOf(notices))).toEqual(['a=1', 'b=2', 'c=3']);
    });

    it('deliver each revision in one notice, even if the events exceed the message size', async () => {
      const value = 'v'.repeat(400_000);
      const start = (await store.get(all())).header.revision + 1n;
      // Three revisions of about 1 MB each, which is more than the server sends in one message.
      for (const round of ['x', 'y', 'z'])
        await store.txn({
          then: [put(at(`${round}1`), value), put(at(`${round}2`), value), put(at(`${round}3`), value)],
        });
      const notices = await read({ startRevision: start }, seen(9));
      const sizes = notices.flatMap((notice) => (notice.kind === 'events' ? [notice.events.length] : []));
      expect(sizes).toEqual([3, 3, 3]);
    });

    it('include the previous key-value on request', async () => {
      await putAll({ a: 'old' });
      const notices = await read({ prevKv: true }, seen(2), async () => {
        await store.put(at('a'), 'new');
        await store.remove(at('a'));
      });
      expect(eventsOf(notices).map(({ prevKv }) => toText(prevKv!.value))).toEqual(['old', 'new']);
    });

    it('filter out puts or deletes on request', async () => {
      const work = async (): Promise<void> => {
        await store.put(at('a'), '1');
        await store.remove(at('a'));
        await store.put(at('b'), '2');
        await store.remove(at('b'));
      };
      const deletes = await read({ exclude: ['put'] }, seen(2), work);
      expect(summarize(eventsOf(deletes))).toEqual(['-a', '-b']);
      const puts = await read({ exclude: ['delete'] }, seen(2), work);
      expect(summarize(eventsOf(puts))).toEqual(['a=1', 'b=2']);
    });

    it('report a revoked lease as the deletion of its keys in one revision', async () => {
      const { id } = await store.lease.grant({ ttlSeconds: 60 });
      for (const key of ['a', 'b']) await store.put(at(key), '', { lease: id });
      const notices = await read({}, seen(2), () => store.lease.revoke(id));
      expect(notices.filter(({ kind }) => kind === 'events')).toHaveLength(1);
      expect(summarize(eventsOf(notices))).toEqual(['-a', '-b']);
    });

    it('throw COMPACTED for a compacted start revision, with the oldest available revision', async () => {
      const first = await putAll({ a: '1' });
      const last = await putAll({ a: '2', b: '3' });
      await store.compact(last);
      const reading = read({ startRevision: first }, seen(1));
      await expect(reading).rejects.toMatchObject({ code: 'COMPACTED', compactRevision: last });
      const notices = await read({ startRevision: last }, seen(1)); // the reported revision is still available
      expect(summarize(eventsOf(notices))).toEqual(['b=3']);
    });

    it('deliver progress notices on request', async () => {
      const notices = await read({ progress: true }, (all) => all.some(({ kind }) => kind === 'progress'));
      expect(notices.map(({ kind }) => kind)).toEqual(['created', 'progress']);
    });

    it('reject with the abort reason, even before the first event', async () => {
      const reason = new Error('enough');
      const abort = new AbortController();
      const reading = read(
        { signal: abort.signal },
        () => false,
        async () => abort.abort(reason),
      );
      await expect(reading).rejects.toBe(reason);
      await expect(read({ signal: AbortSignal.abort(reason) }, () => false)).rejects.toBe(reason);
    });

    it('stop without an error on break, and other watches on the connection continue', async () => {
      const reading = read({}, seen(2), async () => {
        await read({}, ([notice]) => notice?.kind === 'created');
        await putAll({ a: '1', b: '2' });
      });
      expect(summarize(eventsOf(await reading))).toEqual(['a=1', 'b=2']);
    });

    it('send no request before the first read', async () => {
      const watch = store.watch(all());
      await putAll({ unseen: '' });
      const first = await watch.next();
      expect(first.value).toMatchObject({ kind: 'created' });
      await putAll({ seen: '' });
      expect(summarize(eventsOf([(await watch.next()).value!]))).toEqual(['seen=']);
      await watch.return();
    });

    it('lose no events if the reader is slower than the writer', async () => {
      const writes = 1_500; // more than the buffer for a slow reader holds
      const seenValues: number[] = [];
      const watch = store.watch(at('n'));
      await watch.next();
      for (let n = 0; n < writes; n += 100)
        await Promise.all(Array.from({ length: 100 }, (_, i) => store.put(at('n'), String(n + i))));
      const first = (await store.get(at('n'))).kvs[0]!;
      for await (const notice of watch) {
        for (const { kv } of eventsOf([notice])) seenValues.push(Number(kv.version));
        if (seenValues.at(-1) === Number(first.version)) break;
      }
      expect(seenValues).toEqual(Array.from({ length: writes }, (_, i) => i + 1));
    });
  });

  describe('compaction', () => {
    it('keeps the given revision and later ones, and rejects reads of older revisions', async () => {
      const old = await putAll({ a: '1', b: '1' });
      const kept = await putAll({ a: '2' });
      await putAll({ a: '3' });
      await store.compact(kept, { physical: true });
      await expect(store.get(all(), { revision: old })).rejects.toMatchObject({ code: 'COMPACTED' });
      expect(pairs(await store.get(all(), { revision: kept }))).toEqual(['a=2', 'b=1']);
      expect(pairs(await store.get(all()))).toEqual(['a=3', 'b=1']);
    });

    it('is rejected for a revision that is already compacted or in the future', async () => {
      const last = await putAll({ a: '1', b: '2' });
      await store.compact(last);
      await expect(store.compact(last)).rejects.toMatchObject({ code: 'COMPACTED' });
      await expect(store.compact(last + 1_000n)).rejects.toMatchObject({ code: 'FUTURE_REVISION' });
    });
  });

  describe('before any I/O', () => {
    it('invalid arguments are rejected with TypeError or RangeError', async () => {
      await expect(store.put('', 'x')).rejects.toThrow(TypeError);
      await expect(store.get('')).rejects.toThrow(TypeError);
      await expect(store.get(all(), { limit: -1 })).rejects.toThrow(RangeError);
      await expect(store.get(all(), { revision: -1n })).rejects.toThrow(RangeError);
      await expect(store.get(all(), { timeoutMs: NaN })).rejects.toThrow(RangeError);
      await expect(store.put('k', 'v', { ignoreValue: true })).rejects.toThrow(TypeError);
      await expect(store.put('k', 'v', { ignoreLease: true, lease: 1n })).rejects.toThrow(TypeError);
      await expect(store.lease.grant({ ttlSeconds: 0 })).rejects.toThrow(RangeError);
      await expect(store.lease.grant({ ttlSeconds: 1.5 })).rejects.toThrow(RangeError);
    });

    it('an aborted signal rejects with its reason', async () => {
      const reason = new Error('enough');
      await expect(store.put(at('k'), 'v', { signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
      expect((await store.get(at('k'))).count).toBe(0);
    });
  });

  describe('once closed', () => {
    it('rejects calls, and fails its watches and keep-alives, with ClosedError', async () => {
      const other = new Store(backend.transport(), { runtime: systemRuntime });
      const { id } = await other.lease.grant({ ttlSeconds: 60 });
      const renewals = other.lease.keepAlive(id);
      const watch = other.watch(all());
      await Promise.all([renewals.next(), watch.next()]);
      const closed = { code: 'CLOSED' };
      const outcomes = [
        expect(watch.next()).rejects.toMatchObject(closed),
        expect(renewals.next()).rejects.toMatchObject(closed),
      ];
      await other.close();
      await other.close();
      await Promise.all(outcomes);
      await expect(other.get(at('k'))).rejects.toMatchObject(closed);
      await expect(other.watch(all()).next()).rejects.toMatchObject(closed);
      expect((await store.lease.timeToLive(id)).ttlSeconds).toBeGreaterThan(0);
      await store.lease.revoke(id);
    });
  });
}
