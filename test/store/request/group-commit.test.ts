import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import {
  compare,
  get,
  type Op,
  prefix,
  put,
  range,
  remove,
  txn,
  type TxnOp,
} from '../../../src/store/model/operations.js';
import type { WithHeader, TxnResult } from '../../../src/store/model/results.js';
import { nestReads } from '../../../src/store/request/nested-reads.js';
import { type CommitOptions, Store } from '../../../src/store/store.js';
import { TransportError } from '../../../src/store/transport.js';
import { ManualRuntime, settled } from '../manual-runtime.js';
import {
  header,
  neverSent,
  type ScriptedCall,
  ScriptedTransport,
  unavailable,
} from '../scripted-transport.js';

let runtime: ManualRuntime;
let transport: ScriptedTransport;
let store: Store;

beforeEach(() => {
  runtime = new ManualRuntime();
  transport = new ScriptedTransport('a');
  store = new Store(transport, { runtime });
});

afterEach(async () => {
  await runtime.advance(250); // the timer of `Failover` outlives the last write
  expect(runtime.pendingTimers, 'timers left').toBe(0);
  await store.close();
});

type Outcome = WithHeader<TxnResult>;

const writing = (key: string, ...others: readonly Op[]): TxnOp => txn({ then: [put(key, ''), ...others] });
const removing = (key: string): TxnOp => txn({ then: [remove(key)] });

/** Starts one commit, leaves it in flight, and queues `ops` behind it. */
async function gathered(
  ops: readonly TxnOp[],
  options?: CommitOptions,
): Promise<{ readonly first: Promise<Outcome>; readonly others: readonly Promise<Outcome>[] }> {
  const first = store.commit(writing('first'));
  const others = ops.map((op) => store.commit(op, options));
  for (const each of [first, ...others]) each.catch(() => {});
  await settled();
  expect(transport.calls).toHaveLength(1);
  return { first, others };
}

async function respondToFirst(): Promise<void> {
  transport.calls[0]!.respond(succeeded(put('first', '')));
  await settled();
}

const succeeded = (...ops: readonly Op[]): TxnResult => ({
  kind: 'txn',
  succeeded: true,
  responses: ops.map((op) => {
    if (op.kind === 'txn') return succeeded(...op.then);
    if (op.kind === 'get') return { kind: 'get', kvs: [], more: false, count: 0 };
    return op.kind === 'put' ? { kind: 'put' } : { kind: 'remove', deleted: 0, prevKvs: [] };
  }),
});

/** Responds at this revision as if every comparison succeeded. */
function respond(call: ScriptedCall | undefined, revision = 1n): void {
  call!.respond({ ...succeeded(...(call!.request as TxnOp).then), header: header(revision) });
}

/** For each request after the first commit, lists the first key that each of its transactions writes. */
const sentTogether = (): string[][] => transport.calls.slice(1).map(partsOf);

function partsOf({ request }: ScriptedCall): string[] {
  const { then } = request as TxnOp;
  return (then.some(({ kind }) => kind !== 'txn') ? [request as TxnOp] : then).map((op) => {
    const [write] = (op as TxnOp).then.filter(({ kind }) => kind !== 'get');
    return toText(write?.kind === 'put' ? write.key : (write as ReturnType<typeof remove>).range.key);
  });
}

async function respondToAll(): Promise<void> {
  for (const call of transport.calls) respond(call);
  await settled();
}

describe('an internal transaction', () => {
  it('is sent immediately and unchanged if no commit is in flight', async () => {
    for (const op of [writing('a'), writing('b')]) {
      const committed = store.commit(op);
      expect(transport.calls.at(-1)!.request).toBe(op);
      respond(transport.calls.at(-1), 7n);
      await expect(committed).resolves.toEqual({ ...succeeded(put('a', '')), header: header(7n) });
    }
  });

  it('waits for the in-flight commit, then is batched with all transactions that arrived in the meantime', async () => {
    const names = Array.from({ length: 64 }, (_, i) => `key${i}`);
    const { first, others } = await gathered(names.map((name) => writing(name, get(name))));

    await respondToFirst();
    expect(sentTogether()).toEqual([names]);
    respond(transport.calls[1], 9n);

    await first;
    const each = { ...succeeded(put('a', ''), get('a')), header: header(9n) };
    await expect(Promise.all(others)).resolves.toEqual(names.map(() => each));
    expect(transport.calls).toHaveLength(2);
  });

  it('is sent immediately again once its caller is the only one left', async () => {
    const { others } = await gathered([writing('a')]);
    await respondToFirst();
    Object.assign(runtime, { afterArrivals: () => {} });
    await respondToAll();
    await Promise.all(others);

    void store.commit(writing('b'));

    expect(sentTogether()).toEqual([['a'], ['b']]);
    await respondToAll();
  });

  it('waits at most 20 ms, so that an unresponsive etcd does not block later commits', async () => {
    await gathered([writing('a')]);
    await runtime.advance(19);
    expect(transport.calls).toHaveLength(1);
    await runtime.advance(1);
    const later = store.commit(writing('b'));
    await runtime.advance(19);
    expect(sentTogether()).toEqual([['a']]);
    await runtime.advance(1);
    expect(sentTogether()).toEqual([['a'], ['b']]);
    await respondToAll();
    await later;
  });

  it('may be sent in a later event loop turn if the backlog is large, so that each turn stays short', async () => {
    const turns: (() => void)[] = [];
    Object.assign(runtime, { afterArrivals: (callback: () => void) => void turns.push(callback) });
    const names = Array.from({ length: 1_000 }, (_, i) => `key${i}`);
    const others = ['first', ...names].map((name) => store.commit(writing(name)));
    await settled();
    expect(sentTogether().map(({ length }) => length)).toEqual([120, 120]); // full batches do not wait
    await respondToAll();
    const sent: number[] = [];
    for (let turn = turns.shift(); turn; turn = turns.shift()) {
      const before = transport.calls.length;
      turn();
      await settled();
      sent.push(
        sentTogether()
          .slice(before - 1)
          .flat().length,
      );
    }
    expect(sent.filter((count) => count > 0)).toEqual([256, 256, 248]);
    expect(sentTogether().flat()).toEqual(names);
    await respondToAll();
    await Promise.all(others);
  });

  it('includes the transactions that are built after untilNextBatch resolves, once I/O has been read again', async () => {
    const turns: (() => void)[] = [];
    Object.assign(runtime, { afterThisTurn: (callback: () => void) => void turns.push(callback) });
    const { others } = await gathered([writing('a')]);
    let key = 'early';
    const late = store.untilNextBatch().then(() => store.commit(writing(key)));
    await respondToFirst();
    key = 'late'; // stands for I/O that arrived while the response was being handled
    turns.shift()?.();
    await settled();
    expect(transport.calls).toHaveLength(1);

    await store.untilNextBatch(); // must not postpone the batch again
    turns.shift()?.();
    await settled();

    expect(sentTogether()).toEqual([['a', 'late']]);
    await respondToAll();
    await Promise.all([...others, late]);
  });

  it('makes untilNextBatch wait at most 20 ms for a request that gets no response', async () => {
    await gathered([]);
    let isDue = false;
    void store.untilNextBatch().then(() => (isDue = true));
    await runtime.advance(19);
    expect(isDue).toBe(false);
    await runtime.advance(1);
    expect(isDue).toBe(true);
    await respondToFirst();
  });

  it.each([
    ['a read in the unordered range', get(prefix('lane/')), 'lane/1', 1],
    ['a read elsewhere', get('other'), 'other', 2],
    ['a write in the unordered range', remove('lane/1'), 'lane/1', 2],
  ])('orders %s as declared', async (_, op, written, requests) => {
    const { others } = await gathered([writing('a', op), writing(written)], { unordered: prefix('lane/') });
    await respondToFirst();
    expect(sentTogether()).toHaveLength(requests);
    await respondToAll();
    await Promise.all(others);
  });

  it('is sent immediately if it is urgent and few urgent transactions are in flight', async () => {
    await gathered([]);
    const names = Array.from({ length: 6 }, (_, i) => `lock${i}`);
    const releases = names.map((name) => store.commit(removing(name), { isUrgent: true }));
    await settled();
    expect(sentTogether()).toEqual(names.slice(0, 4).map((name) => [name]));

    await respondToFirst();
    expect(sentTogether().at(-1)).toEqual(names.slice(4));
    await respondToAll();
    await Promise.all(releases);
  });

  it('does not wait if it is read-only or reads an old revision', async () => {
    await gathered([]);
    const others = [txn({ then: [get('a')] }), writing('b', get('b', { revision: 5n }))];
    const responses = others.map((op) => store.commit(op));
    await settled();
    expect(transport.calls.slice(1).map(({ request }) => request)).toEqual(others.map(nestReads));
    await respondToAll();
    await Promise.all(responses);
  });

  it.each([
    ['3.4.41', 2],
    ['3.5.28', 1],
    ['3.7.0', 1],
  ])(
    'with a login is batched only if etcd checks permissions in nested transactions: %s',
    async (version, requests) => {
      Object.assign(transport, { hasUser: true });
      const first = store.commit(writing('a')); // the version is not known yet
      expect(transport.calls.map(({ method }) => method)).toEqual(['status', 'txn']);
      transport.calls[0]!.respond({ version });
      respond(transport.calls[1]);
      await first;

      transport.calls.length = 0;
      const others = [store.commit(writing('b')), store.commit(writing('c'))];
      await settled();
      expect(transport.calls).toHaveLength(requests);
      await respondToAll();
      await respondToAll();
      await Promise.all(others);
    },
  );

  it.each([
    { isChecked: true, requests: 1 },
    { isChecked: false, requests: 2 },
  ])(
    'tests nested permissions once if etcd reports its version only to root: $isChecked',
    async ({ isChecked, requests }) => {
      const denied = new TransportError('permission-denied', 'etcdserver: permission denied');
      Object.assign(transport, { hasUser: true });
      const first = store.commit(writing('a'));
      transport.calls[0]!.fail(denied);
      respond(transport.calls[1]);
      await first;
      await settled();
      if (isChecked) transport.calls[2]!.fail(denied);
      else respond(transport.calls[2]);
      await settled();

      transport.calls.length = 0;
      const others = [store.commit(writing('b')), store.commit(writing('c'))];
      await settled();
      expect(transport.calls.map(({ method }) => method)).toEqual(Array(requests).fill('txn'));
      await respondToAll();
      await respondToAll();
      await Promise.all(others);
    },
  );

  it('requests the etcd version again if the first request failed', async () => {
    Object.assign(transport, { hasUser: true });
    for (let i = 0; i < 2; i++) {
      const committed = store.commit(writing('a'));
      transport.calls.at(-2)!.fail(unavailable());
      respond(transport.calls.at(-1));
      await committed;
    }
    expect(transport.calls.map(({ method }) => method)).toEqual(['status', 'txn', 'status', 'txn']);
  });

  it('is not batched while disconnected, so that each caller learns whether its request was sent', async () => {
    Object.assign(transport, { isConnected: () => false });
    await gathered([writing('a'), writing('b')]);
    await runtime.advance(20);
    expect(sentTogether()).toEqual([['a'], ['b']]);
    await respondToAll();
  });
});

describe('batched transactions', () => {
  it.each<[string, TxnOp, TxnOp]>([
    ['two that write a key', writing('k'), txn({ then: [remove('k')] })],
    ['one that reads what the other writes', writing('k'), writing('x', get('k'))],
    ['one that writes what the other reads', writing('x', get(prefix('k'))), writing('k1')],
    [
      'one that compares what the other writes',
      writing('k'),
      txn({ if: [compare.version('k', '=', 0n)], then: [put('x', '')] }),
    ],
    [
      'one that removes a range in which the other reads',
      txn({ then: [remove(range('a', 'm'))] }),
      writing('x', get('k')),
    ],
    [
      'two that remove ranges that overlap',
      txn({ then: [remove(range('a', 'm'))] }),
      txn({ then: [remove(range('l', 'z'))] }),
    ],
    [
      'one that may write it in the other branch, deeper',
      txn({ then: [put('x', '')], else: [txn({ else: [put('k', '')] })] }),
      writing('k'),
    ],
  ])('never include %s, which go in separate requests', async (_, a, b) => {
    await gathered([a, b, writing('~')]);
    await respondToFirst();
    expect(transport.calls).toHaveLength(3);
    await respondToAll();
  });

  it('can read and compare the same keys', async () => {
    const guarded = (key: string): TxnOp =>
      txn({ if: [compare.modRevision('session', '=', 5n)], then: [put(key, ''), get(prefix('s'))] });
    await gathered([guarded('a'), guarded('b')]);
    await respondToFirst();
    expect(sentTogether()).toEqual([['a', 'b']]);
    await respondToAll();
  });

  it('never include two that must stay apart, such as two tickets in one wait queue', async () => {
    await gathered([writing('line/1'), writing('line/2')], { exclusiveRanges: [{ range: prefix('line/') }] });
    await respondToFirst();
    expect(sentTogether()).toEqual([['line/1'], ['line/2']]);
    await respondToAll();
  });

  it('keep their order if they conflict', async () => {
    await gathered([
      writing('a'),
      writing('b', get('a')),
      writing('c'),
      writing('d', get('b')),
      writing('e', get('d')),
    ]);
    await respondToFirst();
    expect(sentTogether()).toEqual([['a', 'c'], ['b'], ['d'], ['e']]);
    await respondToAll();
  });

  it("stay within etcd's operation limit, which counts the batch plus its longest transaction", async () => {
    const long = txn({ then: Array.from({ length: 60 }, (_, i) => put(`long${i}`, '')) });
    await gathered([long, ...Array.from({ length: 100 }, (_, i) => writing(`key${i}`))]);
    await respondToFirst();
    expect(sentTogether().map(({ length }) => length)).toEqual([68, 33]);
    await respondToAll();
  });

  it('stay well within the request size limit', async () => {
    const large = (key: string): TxnOp => txn({ then: [put(key, 'x'.repeat(200_000))] });
    await gathered(['a', 'b', 'c', 'd', 'e'].map(large));
    await respondToFirst();
    expect(sentTogether()).toEqual([['a', 'b'], ['c', 'd'], ['e']]);
    await respondToAll();
  });

  it('are resent individually if the batch is rejected, because only one of them may be at fault', async () => {
    const { others } = await gathered([writing('a'), writing('b'), writing('c')]);
    await respondToFirst();
    const notFound = new TransportError('not-found', 'etcdserver: requested lease not found');
    transport.calls[1]!.fail(notFound);
    await settled();
    expect(sentTogether()).toEqual([['a', 'b', 'c'], ['a'], ['b'], ['c']]);

    respond(transport.calls[2], 5n);
    transport.calls[3]!.fail(notFound);
    respond(transport.calls[4], 6n);

    await expect(others[0]).resolves.toMatchObject({ header: header(5n) });
    await expect(others[1]).rejects.toMatchObject({
      code: 'NOT_FOUND',
      message: expect.stringContaining('"b"') as string,
    });
    await expect(others[2]).resolves.toMatchObject({ header: header(6n) });
  });

  it('each fail with their own OUTCOME_UNKNOWN error if the response is lost, and are not resent', async () => {
    const { others } = await gathered([writing('a'), writing('b')]);
    await respondToFirst();
    transport.calls[1]!.fail(unavailable());
    for (const [i, key] of ['a', 'b'].entries())
      await expect(others[i]).rejects.toMatchObject({
        code: 'OUTCOME_UNKNOWN',
        message: expect.stringContaining(`"${key}"`) as string,
      });
    expect(transport.calls).toHaveLength(2);
  });

  it('are retried until their own timeouts if they were definitely not applied', async () => {
    const { others } = await gathered([writing('a')], { timeoutMs: 100 });
    const longWait = store.commit(writing('b'), { timeoutMs: 10_000 });
    await respondToFirst();
    transport.onCall = (call) => call.fail(neverSent());
    runtime.randomValue = 0.9;
    transport.calls[1]!.fail(neverSent());
    await runtime.advance(100);
    await expect(others[0]).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    transport.onCall = respond;
    await runtime.advance(1_000);
    await expect(longWait).resolves.toMatchObject({ succeeded: true });
  });
});

describe('full batches', () => {
  const names = Array.from({ length: 242 }, (_, i) => `key${i}`);
  const batches = [names.slice(0, 120), names.slice(120, 240), names.slice(240)];
  const times = (count: number, outcome: unknown): unknown[] => Array<unknown>(count).fill(outcome);

  /** Leaves a lone commit and two batches in flight, and two commits waiting. Resolves to revisions or codes. */
  function pipelined(): Promise<unknown[]> {
    store.commit(writing('first')).catch(() => {});
    const outcomes = names.map((name) =>
      store.commit(writing(name)).then(
        ({ header }) => header.revision,
        (error: unknown) => (error as { code: string }).code,
      ),
    );
    expect(sentTogether()).toEqual(batches.slice(0, 2));
    return Promise.all(outcomes);
  }

  it('are sent in call order without waiting, and may get their responses in any order', async () => {
    const outcomes = pipelined();
    respond(transport.calls[2], 2n);
    await settled();
    expect(sentTogether()).toEqual(batches);
    respond(transport.calls[3], 3n);
    respond(transport.calls[1], 4n);
    await respondToFirst();
    expect(await outcomes).toEqual([...times(120, 4n), ...times(120, 2n), 3n, 3n]);
  });

  it.each([119, 120, 121, 200, 240, 256])('let %i callers commit once per round trip', async (callers) => {
    const arrivals: (() => void)[] = [];
    Object.assign(runtime, { afterArrivals: (callback: () => void) => void arrivals.push(callback) });
    let commits = 0;
    const loops = Array.from({ length: callers }, async (_, i) => {
      for (; ; commits++) await store.commit(writing(`key${i}`));
    });
    const perRoundTrip: number[] = [];
    while (perRoundTrip.length < 6) {
      commits = 0;
      for (const call of transport.calls.splice(0)) {
        respond(call);
        await settled();
        for (const callback of arrivals.splice(0)) callback();
      }
      perRoundTrip.push(commits);
    }
    await Promise.allSettled([...loops, store.close()]);
    expect(perRoundTrip.slice(2)).toEqual(times(4, callers));
  });

  it('do not delay a caller of `untilNextBatch`', async () => {
    Object.assign(runtime, { afterThisTurn: (callback: () => void) => runtime.setTimer(1, callback) });
    void store.untilNextBatch().then(() => store.commit(writing('late')));
    for (const name of names.slice(0, 121)) void store.commit(writing(name));
    for (let turn = 0; turn < 3; turn++) await runtime.advance(1);
    expect(transport.calls.map(partsOf)).toEqual([batches[0], ['key120', 'late']]);
    await respondToAll();
  });

  it('do not overtake a conflicting transaction that was waiting', async () => {
    await gathered([writing('a'), writing('b', get('a'))]);
    const readers = names.slice(0, 118);
    for (const name of readers) void store.commit(writing(name, get('b')));
    expect(sentTogether()).toEqual([['a'], ['b'], readers]);
    await respondToAll();
  });

  it('fail separately if a response is lost, and are not resent', async () => {
    const outcomes = pipelined();
    transport.calls[2]!.fail(unavailable());
    await settled();
    await respondToAll();
    expect(await outcomes).toEqual([...times(120, 1n), ...times(120, 'OUTCOME_UNKNOWN'), 1n, 1n]);
    expect(sentTogether()).toEqual(batches);
  });

  it('are split separately if one is rejected', async () => {
    const outcomes = pipelined();
    const notFound = new TransportError('not-found', 'etcdserver: requested lease not found');
    transport.calls[1]!.fail(notFound);
    await settled();
    expect(sentTogether().slice(2)).toEqual(batches[0]!.map((name) => [name]));
    transport.calls[3]!.fail(notFound);
    await respondToAll();
    await respondToAll();
    expect(await outcomes).toEqual(['NOT_FOUND', ...times(241, 1n)]);
  });

  it('have an unknown outcome when the store closes, unlike the transactions behind them', async () => {
    const outcomes = pipelined();
    await store.close();
    expect(await outcomes).toEqual([...times(240, 'OUTCOME_UNKNOWN'), 'CLOSED', 'CLOSED']);
    expect(transport.calls.map(({ options }) => options.signal.aborted)).toEqual([true, true, true]);
  });

  it('are still sent without waiting after many have timed out', async () => {
    for (let round = 0; round < 3; round++) {
      transport.calls.length = 0;
      const outcomes = pipelined();
      await runtime.advance(5_000);
      expect(await outcomes).toEqual(times(242, 'OUTCOME_UNKNOWN'));
    }
  });
});

describe('an abandoned transaction', () => {
  const reason = new Error('enough');

  it('is not sent if it was still queued, and its caller gets an error', async () => {
    const over = new AbortController();
    const { others } = await gathered([writing('a')], { signal: over.signal });
    const short = store.commit(writing('b'), { timeoutMs: 10 });
    over.abort(reason);
    await expect(others[0]).rejects.toBe(reason);
    await Promise.all([expect(short).rejects.toMatchObject({ code: 'UNAVAILABLE' }), runtime.advance(10)]);
    await respondToFirst();
    expect(transport.calls).toHaveLength(1);
  });

  it('does not affect the rest of a sent batch, which is aborted when no caller is waiting', async () => {
    const over = new AbortController();
    const { others } = await gathered([writing('a')], { signal: over.signal });
    const longWait = store.commit(writing('b'), { timeoutMs: 1_000 });
    await respondToFirst();
    over.abort(reason);
    await expect(others[0]).rejects.toBe(reason);
    const { signal } = transport.calls[1]!.options;
    expect(signal.aborted).toBe(false);
    await Promise.all([
      expect(longWait).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' }),
      runtime.advance(1_000),
    ]);
    expect(signal.aborted).toBe(true);
  });

  it('fails with CLOSED, not OUTCOME_UNKNOWN, if it was still queued when the store closed', async () => {
    const { first, others } = await gathered([writing('a')]);
    const outcomes = [
      expect(first).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' }),
      expect(others[0]).rejects.toMatchObject({ code: 'CLOSED' }),
    ];
    await store.close();
    await Promise.all(outcomes);
    await expect(store.commit(writing('b'))).rejects.toMatchObject({ code: 'CLOSED' });
    expect(transport.calls).toHaveLength(1);
  });
});

describe("etcd's quota", () => {
  const noSpace = new TransportError('resource-exhausted', 'etcdserver: mvcc: database space exceeded');
  const probe = (call: ScriptedCall | undefined): readonly Op[] => (call!.request as TxnOp).else;

  it('applies to nested puts, through a top-level put that never runs', async () => {
    const nested = txn({ then: [txn({ else: [put('deep', 'value')] })] });
    const committed = store.commit(nested);
    expect(transport.calls[0]!.request).toEqual(txn({ then: [nested], else: [put('deep', '')] }));
    respond(transport.calls[0]);
    await expect(committed).resolves.toMatchObject({ responses: [{ kind: 'txn' }] });
  });

  it('is not checked for a batch that only deletes', async () => {
    await gathered([removing('a'), removing('b')]);
    await respondToFirst();
    expect(probe(transport.calls[1])).toEqual([]);
    await respondToAll();
  });

  it('causes deletes and puts to be batched separately once exceeded, until a put succeeds', async () => {
    const mixed = [writing('a'), removing('b'), writing('c'), removing('d')];
    const { others } = await gathered(mixed);
    await respondToFirst();
    expect(sentTogether()).toEqual([['a', 'b', 'c', 'd']]);
    expect(probe(transport.calls[1])).toEqual([put('a', '')]);
    transport.calls[1]!.fail(noSpace);
    for (const other of others) await expect(other).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });

    const next = async (ending: (call: ScriptedCall) => void): Promise<string[][]> => {
      transport.calls.length = 0;
      await gathered(mixed);
      ending(transport.calls[0]!);
      await settled();
      const sent = sentTogether();
      await respondToAll();
      return sent;
    };
    expect(await next((call) => call.fail(noSpace))).toEqual([
      ['a', 'c'],
      ['b', 'd'],
    ]);
    expect(await next(respond)).toEqual([['a', 'b', 'c', 'd']]);
  });
});
