import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';

import { toText } from '../../../src/base/bytes.js';
import {
  compare,
  type Compare,
  type CompareResult,
  fromKey,
  get,
  type GetOptions,
  prefix,
  put,
  range,
  remove,
  type SortOrder,
  type SortTarget,
  txn,
} from '../../../src/store/model/operations.js';
import { Cluster } from '../../support/rig/cluster.js';
import { Client } from './fixture.js';

let cluster: Cluster;
let client: Client;

beforeAll(async () => {
  cluster = await Cluster.start();
  client = new Client(cluster.endpoints[0]!);
});

afterAll(async () => {
  await client.transport.close();
  await cluster.dispose();
});

beforeEach(async () => {
  await client.call('remove', remove(prefix('')));
});

const succeeds = async (...conditions: Compare[]): Promise<boolean> =>
  (await client.call('txn', txn({ if: conditions }))).succeeded;

const keysOf = async (options: GetOptions): Promise<string[]> =>
  (await client.call('get', get(prefix('k'), options))).kvs.map((kv) => toText(kv.key));

describe('a comparison', () => {
  const holds = (result: CompareResult, sign: number): boolean =>
    ({ '=': sign === 0, '!=': sign !== 0, '<': sign < 0, '>': sign > 0 })[result];
  const results: CompareResult[] = ['=', '!=', '<', '>'];

  // All four numbers differ, so confusing two targets produces a wrong result.
  it.each(['version', 'createRevision', 'modRevision', 'lease'] as const)(
    'of %s is evaluated correctly with each of the four operators',
    async (target) => {
      const { id: lease } = await client.call('leaseGrant', { id: 0n, ttlSeconds: 60 });
      await client.call('put', put('k', 'a'));
      await client.call('put', put('k', 'b'));
      await client.call('put', put('k', 'c', { lease }));
      const { kvs } = await client.call('get', get('k'));
      const actual = kvs[0]![target];
      for (const result of results)
        for (const sign of [-1, 0, 1])
          expect([result, sign, await succeeds(compare[target]('k', result, actual - BigInt(sign)))]).toEqual(
            [result, sign, holds(result, sign)],
          );
    },
  );

  it('of value is evaluated correctly with each of the four operators', async () => {
    await client.call('put', put('k', 'm'));
    for (const result of results)
      for (const [operand, sign] of [
        ['a', 1],
        ['m', 0],
        ['z', -1],
      ] as const)
        expect([result, operand, await succeeds(compare.value('k', result, operand))]).toEqual([
          result,
          operand,
          holds(result, sign),
        ]);
  });

  it('over a range succeeds only if it holds for every key in the range', async () => {
    await client.call('put', put('r1', 'x'));
    await client.call('put', put('r2', 'x'));
    await client.call('put', put('s', 'y'));
    expect(await succeeds(compare.value(prefix('r'), '=', 'x'))).toBe(true);
    expect(await succeeds(compare.value(range('r1', 'r2'), '=', 'x'))).toBe(true);
    expect(await succeeds(compare.value(range('r1', 't'), '=', 'x'))).toBe(false);
    expect(await succeeds(compare.value(fromKey('r2'), '=', 'x'))).toBe(false);
  });

  it('of a single key ignores the keys after it', async () => {
    await client.call('put', put('a', 'x'));
    await client.call('put', put('b', 'y'));
    expect(await succeeds(compare.value('a', '=', 'x'))).toBe(true);
    expect(await succeeds(compare.createRevision('0', '=', 0n))).toBe(true);
  });

  it('is combined with the other comparisons by logical AND', async () => {
    const yes = compare.version('absent', '=', 0n);
    const no = compare.version('absent', '>', 0n);
    expect(await succeeds(yes, yes)).toBe(true);
    expect(await succeeds(yes, no)).toBe(false);
  });
});

describe('a get', () => {
  // Each sort target orders these three keys differently.
  const orders: Record<SortTarget, string[]> = {
    key: ['k1', 'k2', 'k3'],
    version: ['k2', 'k3', 'k1'],
    create: ['k3', 'k1', 'k2'],
    mod: ['k3', 'k2', 'k1'],
    value: ['k2', 'k1', 'k3'],
  };

  async function writeKeys(): Promise<void> {
    for (const key of ['k3', 'k1', 'k1', 'k2']) await client.call('put', put(key, ''));
    await client.call('put', put('k3', 'c'));
    await client.call('put', put('k1', 'b'));
    await client.call('remove', remove('k2'));
    await client.call('put', put('k2', 'a')); // re-created: the newest create revision, and version 1
    await client.call('put', put('k1', 'b'));
  }

  it.each(Object.keys(orders) as SortTarget[])('sorts by %s in both orders', async (target) => {
    await writeKeys();
    for (const order of ['ascend', 'descend'] satisfies SortOrder[]) {
      const expected = order === 'ascend' ? orders[target] : orders[target].toReversed();
      expect(await keysOf({ sort: [target, order] })).toEqual(expected);
    }
  });

  it('applies a limit and reports that there are more keys', async () => {
    await writeKeys();
    const limited = await client.call('get', get(prefix('k'), { limit: 2 }));
    expect([limited.kvs.length, limited.more, limited.count]).toEqual([2, true, 3]);
    const whole = await client.call('get', get(prefix('k')));
    expect([whole.kvs.length, whole.more, whole.count]).toEqual([3, false, 3]);
  });

  it('reads a single key without the keys after it, even inside a transaction', async () => {
    await writeKeys();
    expect((await client.call('get', get('k1'))).kvs).toHaveLength(1);
    const response = await client.call('txn', txn({ then: [get('k1')] }));
    expect(response.responses[0]).toMatchObject({ kind: 'get', count: 1 });
  });

  it('reads at an old revision', async () => {
    const { header } = await client.call('put', put('k', 'old'));
    await client.call('put', put('k', 'new'));
    const { kvs } = await client.call('get', get('k', { revision: header.revision }));
    expect(toText(kvs[0]!.value)).toBe('old');
  });

  it('returns only the keys or only the count on request', async () => {
    await client.call('put', put('k', 'value'));
    const keys = await client.call('get', get('k', { keysOnly: true, serializable: true }));
    expect(keys.kvs.map((kv) => [toText(kv.key), kv.value.length])).toEqual([['k', 0]]);
    const count = await client.call('get', get(prefix('k'), { countOnly: true }));
    expect([count.kvs, count.count]).toEqual([[], 1]);
  });

  it('filters by creation and modification revision', async () => {
    const first = (await client.call('put', put('k1', ''))).header.revision;
    const second = (await client.call('put', put('k2', ''))).header.revision;
    const third = (await client.call('put', put('k1', ''))).header.revision;
    expect(await keysOf({ minModRevision: third })).toEqual(['k1']);
    expect(await keysOf({ maxModRevision: second })).toEqual(['k2']);
    expect(await keysOf({ minCreateRevision: second })).toEqual(['k2']);
    expect(await keysOf({ maxCreateRevision: first })).toEqual(['k1']);
  });

  it('supports arbitrary bytes and returns plain Uint8Arrays', async () => {
    const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
    await client.call('put', put(bytes, bytes));
    const { kvs } = await client.call('get', get(bytes));
    expect(kvs[0]!.key).toEqual(bytes);
    expect(kvs[0]!.value).toEqual(bytes);
    expect(kvs[0]!.value.constructor).toBe(Uint8Array);
  });
});

describe('a put', () => {
  it('returns the previous key-value on request', async () => {
    expect((await client.call('put', put('k', 'a', { prevKv: true }))).prevKv).toBeUndefined();
    expect((await client.call('put', put('k', 'b'))).prevKv).toBeUndefined();
    const { prevKv } = await client.call('put', put('k', 'c', { prevKv: true }));
    expect([toText(prevKv!.value), prevKv!.version]).toEqual(['b', 2n]);
  });

  it('keeps the existing value or lease on request', async () => {
    const { id: lease } = await client.call('leaseGrant', { id: 0n, ttlSeconds: 60 });
    await client.call('put', put('k', 'a'));
    await client.call('put', put('k', '', { lease, ignoreValue: true }));
    await client.call('put', put('k', 'b', { ignoreLease: true }));
    const { kvs } = await client.call('get', get('k'));
    expect([toText(kvs[0]!.value), kvs[0]!.lease, kvs[0]!.version]).toEqual(['b', lease, 3n]);
  });
});

describe('a remove', () => {
  it('deletes a key or a range, and returns the deleted key-values on request', async () => {
    for (const key of ['a', 'b', 'c']) await client.call('put', put(key, key));
    const one = await client.call('remove', remove('a', { prevKv: true }));
    expect([one.deleted, one.prevKvs.map((kv) => toText(kv.value))]).toEqual([1, ['a']]);
    const rest = await client.call('remove', remove(fromKey('a')));
    expect([rest.deleted, rest.prevKvs]).toEqual([2, []]);
  });
});

describe('a transaction', () => {
  it('runs one branch and returns the results in order, including nested transactions', async () => {
    const nested = txn({
      if: [compare.version('k', '=', 0n)], // sees the state before the outer transaction
      then: [put('n', '1'), txn({ else: [get('never')] })],
      else: [get('wrong')],
    });
    const response = await client.call(
      'txn',
      txn({ then: [put('k', 'a'), get('k'), nested, remove('k2', { prevKv: true })] }),
    );
    expect(response).toMatchObject({
      succeeded: true,
      responses: [
        { kind: 'put' },
        { kind: 'get', count: 1 },
        { kind: 'txn', succeeded: true, responses: [{ kind: 'put' }, { kind: 'txn', responses: [] }] },
        { kind: 'remove', deleted: 0 },
      ],
    });
    const { kvs } = await client.call('get', get(prefix('')));
    expect(new Set(kvs.map((kv) => kv.modRevision))).toEqual(new Set([response.header.revision]));
  });

  it('runs the else branch if a comparison fails', async () => {
    const operation = txn({ if: [compare.version('k', '>', 0n)], then: [put('k', '')], else: [get('k')] });
    const response = await client.call('txn', operation);
    expect(response).toMatchObject({ succeeded: false, responses: [{ kind: 'get', count: 0 }] });
  });
});
