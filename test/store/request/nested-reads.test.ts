import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { setInvariantCheck } from '../../../src/base/invariant.js';
import {
  compare,
  fromKey,
  get,
  InvalidRequestError,
  prefix,
  put,
  range,
  type RangeLike,
  remove,
  txn,
} from '../../../src/index.js';
import { nestReads } from '../../../src/store/request/nested-reads.js';
import { World } from '../../../src/testing/index.js';

const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));
const exists = (target: RangeLike) => compare.version(target, '>', 0n);

describe('in a transaction that writes', () => {
  it.each([
    ['without a comparison', [], get('a')],
    ['of a key that is only written', [], get('written')],
    ['of another key than the compared one', [exists('a')], get('ab')],
    ['of a range that starts at the compared key', [exists('a')], get(prefix('a'))],
    ['that starts before the compared range', [exists(range('b', 'd'))], get(range('a', 'c'))],
    ['that ends after the compared range', [exists(range('b', 'd'))], get(range('c', 'e'))],
    ['of the end of the compared range', [exists(range('b', 'd'))], get('d')],
    ['without an upper bound', [exists(range('b', 'd'))], get(fromKey('c'))],
    ['of an empty range', [exists(range('a', 'z'))], get(range('c', 'b'))],
    ['with a revision', [exists('a')], get('a', { revision: 1n })],
  ])('a read %s is nested in both branches', (_, compares, read) => {
    const write = put('written', '');
    const nested = txn({ then: [read] });
    expect(nestReads(txn({ if: compares, then: [write, read], else: [read] }))).toEqual(
      txn({ if: compares, then: [write, nested], else: [nested] }),
    );
  });

  it.each([
    ['the compared key', exists('a'), get('a')],
    ['a key in the compared range', exists(prefix('a/')), get('a/b')],
    ['the compared range', exists(prefix('a/')), get(prefix('a/'))],
    ['a part of the compared range', exists(prefix('a/')), get(prefix('a/b/'))],
    ['a part of an unbounded range', exists(fromKey('a')), get(fromKey('b'))],
  ])('a read of %s stays, so that only one member runs it', (_, comparison, read) => {
    const op = txn({ if: [exists('other'), comparison], then: [remove('k'), read] });
    expect(nestReads(op)).toBe(op);
  });

  it('a nested comparison covers no read, because older servers do not check it', () => {
    const write = txn({ if: [exists('a')], then: [put('k', '')] });
    expect(nestReads(txn({ then: [write, get('a')] })).then[1]).toEqual(txn({ then: [get('a')] }));
  });
});

it('a transaction that only reads stays flat, so that it bypasses the Raft log', () => {
  const op = txn({ then: [get('a'), get('b', { revision: 1n })] });
  expect(nestReads(op)).toBe(op);
});

it('the response is the one of the transaction as it was written', async () => {
  const key = fc.constantFrom('a', 'b', 'c');
  const read = fc.oneof(
    key.map((each) => get(each)),
    fc.constantFrom(get(fromKey('a')), get('a', { revision: 2n })),
  );
  const step = fc.oneof(
    read,
    read.map((each) => txn({ then: [each] })),
  );
  const branch = fc
    .tuple(fc.array(step, { maxLength: 3 }), key, fc.array(step, { maxLength: 3 }))
    .map(([before, written, after]) => [...before, put(written, 'new'), ...after]);
  const parts = fc.record({ if: fc.array(key.map(exists), { maxLength: 2 }), then: branch, else: branch });

  await fc.assert(
    fc.property(parts, async (each) => {
      await using world = await World.open({ trace: false });
      await using reference = await World.open({ trace: false });
      for (const { store } of [world, reference]) await store.put('a', 'old');
      const { succeeded, responses } = reference.engine.execute('txn', txn(each));
      expect(await world.store.txn(each)).toMatchObject({ succeeded, responses });
    }),
    { seed: 1, numRuns: 100 },
  );
});

it('a write with 127 reads still fits the default limit', async () => {
  await using world = await World.open({ trace: false });
  const { responses } = await world.store.txn({ then: [put('k0', 'v'), ...times(127, (i) => get(`k${i}`))] });
  expect(responses).toMatchObject([{ kind: 'put' }, { count: 1 }, ...times(126, () => ({ count: 0 }))]);
  expect(world.store.txnLimit.maxOps).toBe(128);
});

it('128 comparisons leave room only for reads that they cover', async () => {
  await using world = await World.open({ trace: false });
  const compares = times(128, (i) => compare.version(`k${i}`, '=', 0n));
  const send = (key: string) => world.store.txn({ if: compares, then: [put('written', ''), get(key)] });

  await expect(send('other')).rejects.toThrow(InvalidRequestError);
  expect((await world.store.get('written')).kvs).toEqual([]);
  await expect(send('k0')).resolves.toMatchObject({ succeeded: true });
});

it('a transaction that reaches the in-memory engine with such a read violates an invariant', async () => {
  await using world = await World.open();
  const { store } = world;
  const violations: string[] = [];
  const previous = setInvariantCheck((holds, statement) => {
    if (!holds) violations.push(statement);
  });
  try {
    const options = { signal: new AbortController().signal, requireLeader: true };
    await store.context.transport.unary(
      store.endpoint,
      'txn',
      txn({ then: [put('a', ''), get('b')] }),
      options,
    );
  } finally {
    setInvariantCheck(previous);
  }
  expect(violations).toEqual([expect.stringContaining('diverge')]);
});
