import { describe, expect, it } from 'vitest';
import type { Engine } from '../../../src/transport/memory/engine.js';
import {
  type GetOptions,
  type RangeLike,
  compare,
  fromKey,
  get,
  prefix,
  put,
  range,
  remove,
  txn,
} from '../../../src/store/model/operations.js';
import { open, rejectionOf } from './support.js';

function filled(...keys: readonly string[]): Engine {
  const { engine } = open();
  for (const key of keys) engine.execute('put', put(key, key));
  return engine;
}

function keysOf(engine: Engine, target: RangeLike, options?: GetOptions): string {
  const { kvs } = engine.execute('get', get(target, options));
  return kvs.map(({ key }) => Buffer.from(key).toString()).join(' ');
}

describe('range reads', () => {
  it('start at revision 1, like an empty etcd', () => {
    expect(open().engine.execute('get', get('a')).header.revision).toBe(1n);
  });

  it('return keys in byte order, with a prefix before the keys that extend it', () => {
    const engine = filled('b', 'a/b', 'a', 'a/', 'a0');
    expect(keysOf(engine, prefix(''))).toBe('a a/ a/b a0 b');
    expect(keysOf(engine, prefix('a/'))).toBe('a/ a/b');
    expect(keysOf(engine, range('a', 'a0'))).toBe('a a/ a/b');
    expect(keysOf(engine, fromKey('a/b'))).toBe('a/b a0 b');
  });

  it('are empty when the end precedes the start', () => {
    expect(keysOf(filled('a', 'b'), range('b', 'a'))).toBe('');
  });

  it('report in `count` the number of keys in the range, before filters and limit', () => {
    const engine = filled('a', 'b', 'c');
    const response = engine.execute('get', get(prefix(''), { limit: 1, minModRevision: 3n }));
    expect(response).toMatchObject({ count: 3, more: true });
    expect(response.kvs).toHaveLength(1);
    expect(engine.execute('get', get(prefix(''), { limit: 3 })).more).toBe(false);
    expect(engine.execute('get', get(prefix(''), { countOnly: true, limit: 1 }))).toMatchObject({
      count: 3,
      kvs: [],
      more: false,
    });
  });

  it('are filtered by create and mod revision', () => {
    const engine = filled('a', 'b', 'c'); // 2, 3, 4
    engine.execute('put', put('a', 'again')); // 5
    expect(keysOf(engine, prefix(''), { minModRevision: 4n })).toBe('a c');
    expect(keysOf(engine, prefix(''), { maxModRevision: 3n })).toBe('b');
    expect(keysOf(engine, prefix(''), { maxCreateRevision: 3n })).toBe('a b');
    expect(keysOf(engine, prefix(''), { minCreateRevision: 4n })).toBe('c');
  });

  it('are sorted by any field before the limit is applied', () => {
    const engine = filled('a', 'b', 'c');
    engine.execute('put', put('a', 'z'));
    expect(keysOf(engine, prefix(''), { sort: ['key', 'descend'] })).toBe('c b a');
    expect(keysOf(engine, prefix(''), { sort: ['mod', 'ascend'] })).toBe('b c a');
    expect(keysOf(engine, prefix(''), { sort: ['create', 'descend'], limit: 1 })).toBe('c');
    expect(keysOf(engine, prefix(''), { sort: ['value', 'ascend'] })).toBe('b c a');
    expect(keysOf(engine, prefix(''), { sort: ['version', 'descend'] })).toBe('a b c');
  });

  it('omit values on request, even when sorting by value', () => {
    const response = filled('a', 'b').execute(
      'get',
      get(prefix(''), { keysOnly: true, sort: ['value', 'descend'] }),
    );
    expect(response.kvs.map(({ value }) => value.length)).toEqual([0, 0]);
    expect(Buffer.from(response.kvs[0]!.key).toString()).toBe('b');
  });

  it('share no buffers with the caller', () => {
    const { engine } = open();
    const key = Buffer.from('a');
    const value = Buffer.from('1');
    engine.execute('put', put(key, value));
    key[0] = 0;
    value[0] = 0;
    engine.execute('get', get('a')).kvs[0]!.value[0] = 0;
    expect(Buffer.from(engine.execute('get', get('a')).kvs[0]!.value).toString()).toBe('1');
  });

  it('scan only the keys in the range', () => {
    const engine = filled(
      ...Array.from({ length: 3000 }, (_, i) => `key/${String(i * 7919).padStart(8, '0')}`),
    );
    const before = engine.keysWalked;
    expect(engine.execute('get', get(prefix('key/00007919'))).count).toBe(1);
    expect(engine.execute('get', get('key/00007919')).count).toBe(1);
    expect(engine.keysWalked - before).toBe(2);
    expect(engine.execute('get', get(prefix(''))).count).toBe(3000);
  });

  it('report the keys that each one visits, whatever the limit, with deleted keys until a compaction', () => {
    const engine = filled('a/1', 'a/2', 'a/3', 'b/1');
    const { header } = engine.execute('remove', remove(range('a/1', 'a/3')));
    const request = txn({
      if: [compare.version(prefix('a/'), '>', 0n)],
      then: [get(prefix(''), { limit: 1 }), remove(prefix('c/'))],
      else: [get(prefix('b/'))],
    });
    const visited: number[] = [];
    engine.onVisit((_, keys) => visited.push(keys));

    engine.execute('txn', request);
    engine.execute('compact', { revision: header.revision, physical: false });
    engine.execute('txn', request);

    expect(visited).toEqual([3, 4, 0, 1, 2, 0]);
  });
});

describe('reads at old revisions', () => {
  it('return the data as of that revision', () => {
    const engine = filled('a', 'b'); // 2, 3
    engine.execute('remove', remove('a')); // 4
    engine.execute('put', put('a', 'new')); // 5
    expect(keysOf(engine, prefix(''), { revision: 3n })).toBe('a b');
    expect(keysOf(engine, prefix(''), { revision: 4n })).toBe('b');
    expect(engine.execute('get', get('a', { revision: 2n })).kvs[0]).toMatchObject({ createRevision: 2n });
    expect(engine.execute('get', get('a')).kvs[0]).toMatchObject({ createRevision: 5n, version: 1n });
  });

  it('treat a negative revision as current, or as compacted inside a transaction', () => {
    const engine = filled('a', 'b');
    const op = { ...get('b'), revision: -2n };
    expect(engine.execute('get', op).count).toBe(1);
    expect(rejectionOf(() => engine.execute('txn', txn({ then: [op] })))).toMatch(/compacted$/);
  });

  it('are rejected before the compacted revision and after the current revision', () => {
    const engine = filled('a', 'b', 'c');
    engine.execute('compact', { revision: 3n, physical: true });
    expect(keysOf(engine, prefix(''), { revision: 3n })).toBe('a b');
    expect(rejectionOf(() => keysOf(engine, 'a', { revision: 2n }))).toBe(
      'out-of-range: etcdserver: mvcc: required revision has been compacted',
    );
    expect(rejectionOf(() => keysOf(engine, 'a', { revision: 5n }))).toBe(
      'out-of-range: etcdserver: mvcc: required revision is a future revision',
    );
  });
});

describe('compaction', () => {
  it('is rejected for a revision that is already compacted or in the future', () => {
    const engine = filled('a', 'b');
    engine.execute('compact', { revision: 2n, physical: false });
    expect(rejectionOf(() => engine.execute('compact', { revision: 2n, physical: false }))).toMatch(
      /compacted$/,
    );
    expect(rejectionOf(() => engine.execute('compact', { revision: 4n, physical: false }))).toMatch(
      /future revision$/,
    );
  });

  it('discards deleted keys, so that reads do not scan them', () => {
    const engine = filled('a', 'b');
    engine.execute('remove', remove('a'));
    engine.execute('compact', { revision: 4n, physical: true });
    const before = engine.keysWalked;
    expect(keysOf(engine, prefix(''))).toBe('b');
    expect(engine.keysWalked - before).toBe(1);
  });

  it('is allowed before the first write', () => {
    const { engine } = open();
    expect(engine.execute('compact', { revision: 0n, physical: false }).header.revision).toBe(1n);
    engine.execute('put', put('a', ''));
    expect(engine.execute('compact', { revision: 1n, physical: false }).header.revision).toBe(2n);
  });
});
