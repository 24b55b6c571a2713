import { getEventListeners } from 'node:events';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Reporter } from '../../../src/base/reporter.js';
import {
  AuthError,
  ClosedError,
  NotFoundError,
  OutcomeUnknownError,
  UnavailableError,
} from '../../../src/base/errors.js';
import { Caller } from '../../../src/store/request/caller.js';
import { Endpoints } from '../../../src/store/request/endpoints.js';
import { HighWater } from '../../../src/store/request/high-water.js';
import { compare, get, put, remove, txn } from '../../../src/store/model/operations.js';
import { type Calls, type Method, TransportError } from '../../../src/store/transport.js';
import { errorMatching } from '../../support/error-matching.js';
import { ManualRuntime, settled } from '../manual-runtime.js';
import {
  header,
  neverSent,
  type ScriptedCall,
  ScriptedTransport,
  unavailable,
} from '../scripted-transport.js';

const dialTimeoutMs = 5_000;
let runtime: ManualRuntime;
let transport: ScriptedTransport;
let endpoints: Endpoints;
let highWater: HighWater;
let caller: Caller;

function open(...names: readonly string[]): void {
  runtime = new ManualRuntime();
  transport = new ScriptedTransport(...names);
  endpoints = new Endpoints(runtime, names);
  highWater = new HighWater(new Reporter());
  caller = new Caller({ transport, runtime, reporter: new Reporter(), endpoints, highWater }, dialTimeoutMs);
}

beforeEach(() => open('a', 'b', 'c'));
afterEach(() => expect(runtime.pendingTimers, 'timers left').toBe(0));

const contacted = (): string[] => transport.calls.map(({ endpoint }) => endpoint);
const last = (): ScriptedCall => transport.calls.at(-1)!;
const rejectAll = (): void => void (transport.onCall = (call) => call.fail(neverSent()));

/** Records how and when a call settled. The result is empty while the call is in flight. */
function watched<T>(promise: Promise<T>): { at?: number; value?: T; error?: unknown } {
  const seen: { at?: number; value?: T; error?: unknown } = {};
  promise.then(
    (value) => Object.assign(seen, { at: runtime.now(), value }),
    (error: unknown) => Object.assign(seen, { at: runtime.now(), error }),
  );
  return seen;
}

const mutations: readonly (readonly [string, Method, Calls[Method]['request']])[] = [
  ['a put', 'put', put('k', 'v')],
  ['a removal', 'remove', remove('k')],
  ['a transaction that writes', 'txn', txn({ else: [txn({ then: [put('k', 'v')] })] })],
  ['a compaction', 'compact', { revision: 5n, physical: false }],
  ['a grant', 'leaseGrant', { id: 7n, ttlSeconds: 5 }],
  ['a revocation', 'leaseRevoke', { id: 7n }],
];
const reads: readonly (readonly [string, Method, Calls[Method]['request']])[] = [
  ['a get', 'get', get('k')],
  [
    'a transaction that only reads',
    'txn',
    txn({ if: [compare.version('k', '=', 0n)], then: [txn({ then: [get('k')] })] }),
  ],
  ['a time to live', 'leaseTimeToLive', { id: 7n, keys: false }],
  ['a list of leases', 'leaseList', {}],
  ['a status', 'status', {}],
];

describe('a read', () => {
  it.each(reads)(
    '(%s) is retried on the next endpoint until it gets a response, whether or not it was sent',
    async (_, method, request) => {
      const response = caller.call(method, request);
      last().fail(neverSent());
      await runtime.advance(0);
      last().fail(unavailable());
      await runtime.advance(0);
      last().respond({ kvs: [] });
      await expect(response).resolves.toMatchObject({ kvs: [] });
      expect(contacted()).toEqual(['a', 'b', 'c']);
    },
  );

  it('fails over from an unresponsive endpoint after 1.5 s', async () => {
    const response = caller.call('get', get('k'));
    await runtime.advance(1_499);
    expect(contacted()).toEqual(['a']);
    await runtime.advance(1);
    expect(contacted()).toEqual(['a', 'b']);
    expect(transport.calls[0]!.options.signal.aborted).toBe(true);
    last().respond();
    await response;
  });

  it('gets a longer timeout in the next round after timing out on every endpoint', async () => {
    open('a');
    const response = caller.call('get', get('k'), { timeoutMs: 60_000 });
    await runtime.advance(1_500 + 2_900);
    last().respond();
    await expect(response).resolves.toBeDefined();
    expect(contacted()).toEqual(['a', 'a']);
  });

  it('is not retried after a compaction error', async () => {
    const response = caller.call('get', get('k'));
    last().fail(new TransportError('out-of-range', 'etcdserver: mvcc: required revision has been compacted'));
    await expect(response).rejects.toMatchObject({ code: 'COMPACTED' });
    expect(contacted()).toEqual(['a']);
  });

  it('requires a leader unless it is serializable', async () => {
    transport.onCall = (call) => call.respond();
    await caller.call('get', get('k'));
    await caller.call('get', get('k', { serializable: true }));
    expect(transport.calls.map(({ options }) => options.requireLeader)).toEqual([true, false]);
  });
});

describe('a mutation', () => {
  it.each(mutations)('(%s) is retried only if it was definitely not applied', async (_, method, request) => {
    const response = caller.call(method, request);
    last().fail(neverSent());
    await runtime.advance(0);
    last().fail(new TransportError('unknown', 'etcdserver: too many requests'));
    await runtime.advance(0);
    last().fail(unavailable());
    await expect(response).rejects.toBeInstanceOf(OutcomeUnknownError);
    expect(contacted()).toEqual(['a', 'b', 'b']);
  });

  it('on an unresponsive endpoint is canceled at its timeout, with an unknown outcome', async () => {
    const call = watched(caller.call('put', put('k', 'v')));
    await runtime.advance(dialTimeoutMs - 1);
    expect(call.at).toBeUndefined();
    await runtime.advance(1);
    expect(call.error).toBeInstanceOf(OutcomeUnknownError);
    expect(contacted()).toEqual(['a']);
    expect(last().options.signal.aborted).toBe(true);
  });

  it('fails with UnavailableError if it was never sent before its timeout', async () => {
    transport.sends = false; // for example, a login that hangs
    const call = watched(caller.call('put', put('k', 'v')));
    await runtime.advance(dialTimeoutMs);
    expect(call.error).toBeInstanceOf(UnavailableError);
  });

  it('is not retried when etcd rejects it', async () => {
    const response = caller.call('put', put('k', 'v', { lease: 7n }));
    last().fail(new TransportError('not-found', 'etcdserver: requested lease not found'));
    await expect(response).rejects.toBeInstanceOf(NotFoundError);
    expect(contacted()).toEqual(['a']);
  });
});

describe('an unreachable cluster', () => {
  it.each([0.05, 0.5, 0.999])(
    'fails a call at the timeout with an error that names all endpoints (jitter %d)',
    async (random) => {
      runtime.randomValue = random;
      rejectAll();
      for (const [method, request] of [
        ['get', get('k')],
        ['put', put('k', 'v')],
      ] as const) {
        const startedAt = runtime.now();
        const call = watched(caller.call(method, request));
        await runtime.advance(dialTimeoutMs + 2_000);
        expect(call.error).toBeInstanceOf(UnavailableError);
        expect(call.error).toMatchObject({
          message: expect.stringMatching(/a, b, c.*\b5000\b/) as string,
        });
        expect(call.at! - startedAt).toBeLessThanOrEqual(dialTimeoutMs);
        expect(new Set(contacted())).toEqual(new Set(['a', 'b', 'c']));
      }
    },
  );

  it('that never responds fails a call at the timeout, after every endpoint was tried', async () => {
    runtime.randomValue = 0.999;
    const call = watched(caller.call('get', get('k')));
    await runtime.advance(20_000);
    expect(call.error).toBeInstanceOf(UnavailableError);
    expect(call.at).toBe(dialTimeoutMs);
    expect(new Set(contacted())).toEqual(new Set(['a', 'b', 'c']));
  });

  it('gets no request after the timeout, and the error reports the earlier failure', async () => {
    runtime.randomValue = 0.999;
    const times: number[] = [];
    transport.onCall = (call) => {
      times.push(runtime.now());
      call.fail(neverSent());
    };
    const call = watched(caller.call('put', put('k', 'v'), { timeoutMs: 30 }));
    await runtime.advance(100);
    expect(call).toMatchObject({
      at: 30,
      error: { message: expect.stringContaining('ECONNREFUSED') as string },
    });
    expect(Math.max(...times)).toBeLessThan(30);
  });

  it('is tried once with a timeout of 0', async () => {
    rejectAll();
    await expect(caller.call('get', get('k'), { timeoutMs: 0 })).rejects.toBeInstanceOf(UnavailableError);
    expect(contacted()).toHaveLength(1);
  });

  it('is retried forever with a timeout of Infinity', async () => {
    runtime.randomValue = 0.999;
    rejectAll();
    const abort = new AbortController();
    const call = watched(caller.call('get', get('k'), { timeoutMs: Infinity, signal: abort.signal }));
    await runtime.advance(60_000);
    expect(call.at).toBeUndefined();
    abort.abort('enough');
    await settled();
    expect(call.error).toBe('enough');
  });
});

it('a certificate that every endpoint rejects fails with AuthError after one attempt on each', async () => {
  for (let i = 0; i < 5; i++) endpoints.failed('c');
  transport.onCall = (call) => call.fail(neverSent('self-signed certificate'));
  const seen = watched(caller.call('get', get('k')));
  await runtime.advance(100);
  expect(seen.error).toBeInstanceOf(AuthError);
  expect(contacted()).toEqual(['a', 'b', 'c']);
});

it('a permission error for a transaction names all its keys, because any of them may be the cause', async () => {
  transport.onCall = (call) =>
    call.fail(new TransportError('permission-denied', 'etcdserver: permission denied'));
  const nested = txn({ then: [put('b', ''), get('a')] });
  const parts = txn({ if: [compare.version('c', '=', 0n)], then: [put('a', ''), nested] });
  await expect(caller.call('txn', parts)).rejects.toThrow(errorMatching(AuthError, '"a", "b", "c"'));
  const many = txn({ then: Array.from({ length: 12 }, (_, i) => put(`k${i}`, '')) });
  await expect(caller.call('txn', many)).rejects.toThrow(/"k9"[^"]*\b2\b/);
});

it('a wrong password fails immediately with AuthError, even though the request was never sent', async () => {
  const response = caller.call('put', put('k', 'v'));
  last().fail(
    neverSent('etcdserver: authentication failed, invalid user ID or password', 'invalid-argument'),
  );
  await expect(response).rejects.toBeInstanceOf(AuthError);
  expect(contacted()).toEqual(['a']);
});

it.each([NaN, -1])('rejects the timeout %d before any I/O', async (timeoutMs) => {
  await expect(caller.call('get', get('k'), { timeoutMs })).rejects.toBeInstanceOf(RangeError);
  expect(contacted()).toEqual([]);
});

describe('the signal of a call', () => {
  const reasons: readonly unknown[] = [new Error('stop'), 'stop', 0, null, new TypeError('mine')];

  it.each(reasons)('aborts an in-flight request with its unchanged reason, %o', async (reason) => {
    const abort = new AbortController();
    const call = watched(caller.call('put', put('k', 'v'), { signal: abort.signal }));
    abort.abort(reason);
    await settled();
    expect(call).toMatchObject({ at: 0, error: reason });
    expect(getEventListeners(abort.signal, 'abort')).toEqual([]);
  });

  it.each(reasons)('aborts a backoff with its unchanged reason, %o', async (reason) => {
    runtime.randomValue = 0.999;
    rejectAll();
    const abort = new AbortController();
    const call = watched(caller.call('get', get('k'), { signal: abort.signal }));
    await settled();
    expect(runtime.pendingTimers).toBe(1);
    abort.abort(reason);
    await settled();
    expect(call).toMatchObject({ at: 0, error: reason });
  });

  it('prevents any request if it is already aborted', async () => {
    await expect(caller.call('get', get('k'), { signal: AbortSignal.abort('no') })).rejects.toBe('no');
    expect(contacted()).toEqual([]);
  });

  it('prevents a mutation from being resent if it aborts just as the backoff ends', async () => {
    runtime.randomValue = 0.5;
    const abort = new AbortController();
    const call = watched(caller.call('put', put('k', 'v'), { signal: abort.signal }));
    const setTimer = runtime.setTimer.bind(runtime);
    runtime.setTimer = (delayMs, fire) =>
      setTimer(delayMs, () => {
        fire();
        abort.abort('now');
      });
    last().fail(neverSent());
    await runtime.advance(10);
    expect(call.error).toBe('now');
    expect(contacted()).toHaveLength(1);
  });

  it('does not penalize the endpoint when it aborts', async () => {
    const abort = new AbortController();
    const call = watched(caller.call('get', get('k'), { signal: abort.signal }));
    abort.abort();
    await settled();
    expect(call.error).toMatchObject({ name: 'AbortError' });
    expect(endpoints.pick()).toBe('a');
  });

  it('has no listeners left after its calls finish', async () => {
    const { signal } = new AbortController();
    transport.onCall = (call) => call.respond();
    for (let i = 0; i < 10; i++) await caller.call('get', get('k'), { signal });
    transport.onCall = (call) => call.fail(unavailable());
    await expect(caller.call('put', put('k', 'v'), { signal })).rejects.toThrow(OutcomeUnknownError);
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });
});

describe('closing', () => {
  it('rejects new calls', async () => {
    caller.close();
    await expect(caller.call('get', get('k'))).rejects.toBeInstanceOf(ClosedError);
    expect(contacted()).toEqual([]);
  });

  it('fails an in-flight read or unsent mutation as closed, and a sent mutation as outcome unknown', async () => {
    const read = caller.call('get', get('k'));
    const write = caller.call('put', put('k', 'v'));
    caller.close();
    await transport.close();
    await expect(read).rejects.toBeInstanceOf(ClosedError);
    await expect(write).rejects.toBeInstanceOf(OutcomeUnknownError);

    open('a');
    transport.sends = false;
    const unsent = caller.call('put', put('k', 'v'));
    caller.close();
    await transport.close();
    await expect(unsent).rejects.toBeInstanceOf(ClosedError);
  });

  it.each([
    ['get', get('k')],
    ['put', put('k', 'v')],
  ] as const)('interrupts the backoff of a %s immediately', async (method, request) => {
    runtime.randomValue = 0.999;
    rejectAll();
    const call = watched(caller.call(method, request));
    await settled();
    caller.close();
    await settled();
    expect(call.error).toBeInstanceOf(ClosedError);
    expect(runtime.pendingTimers).toBe(0);
    expect(contacted()).toHaveLength(1);
  });
});

describe('a response older than the high-water mark', () => {
  const verifications = (): number => transport.calls.filter(({ method }) => method === 'txn').length;
  const known = (revision: bigint, raftTerm = 1n): void => void highWater.observe(header(revision, raftTerm));

  it('causes a read to be retried on another endpoint', async () => {
    known(10n);
    transport.onCall = (call) =>
      call.respond({ header: header(call.endpoint === 'a' && call.method === 'get' ? 9n : 10n) });
    const response = caller.call('get', get('k'));
    await runtime.advance(0);
    expect((await response).header.revision).toBe(10n);
    expect(last().endpoint).toBe('b');
  });

  it.each([
    ['serializable', get('k', { serializable: true })],
    ['a transaction of those', txn({ then: [get('k', { serializable: true })] })],
  ])('is accepted for a read that any member may serve: %s', async (_, op) => {
    known(10n);
    transport.onCall = (call) => call.respond({ header: header(9n) });
    await expect(caller.call(op.kind, op)).resolves.toMatchObject({ header: { revision: 9n } });
    expect(transport.calls).toHaveLength(1);
  });

  it('is accepted if the mark advanced while the request was in flight', async () => {
    const response = caller.call('get', get('k'));
    known(10n);
    last().respond({ header: header(9n) });
    expect((await response).header.revision).toBe(9n);
  });

  it('triggers a check through the raft log at most once every 10 s', async () => {
    runtime.randomValue = 0.5;
    known(10n);
    transport.onCall = (call) => call.respond({ header: header(call.method === 'txn' ? 10n : 9n) });
    const response = watched(caller.call('get', get('k')));
    await runtime.advance(dialTimeoutMs);
    expect(response.error).toBeInstanceOf(UnavailableError);
    expect(verifications()).toBe(1);
    await runtime.advance(dialTimeoutMs);
    caller.call('get', get('k')).catch(() => {});
    await runtime.advance(dialTimeoutMs);
    expect(verifications()).toBe(2);
  });

  it.each([
    ['a lower revision', header(3n, 5n)],
    ['a lower raft term', header(20n, 4n)],
  ])('shows that the cluster was replaced if it went through the raft log: %s', async (_, responded) => {
    known(10n, 5n);
    const others: bigint[] = [];
    highWater.onClusterReplaced = (revision) => void others.push(revision);
    transport.onCall = (call) => call.respond({ header: responded });
    await Promise.all([caller.call('put', put('a', '')), caller.call('put', put('b', ''))]);
    expect(others).toEqual([responded.revision]);
    await caller.call('get', get('k')); // the older state is accepted as current
    expect([others.length, transport.calls.length]).toEqual([1, 3]);
  });
});

describe('endpoint selection', () => {
  it('stays with the endpoint that responds', async () => {
    transport.onCall = (call) => (call.endpoint === 'a' ? call.fail(unavailable()) : call.respond());
    for (let i = 0; i < 3; i++) {
      const response = caller.call('get', get('k'));
      await runtime.advance(0);
      await response;
    }
    expect(contacted()).toEqual(['a', 'b', 'b', 'b']);
  });

  it('records the raft term of every response', async () => {
    transport.onCall = (call) => call.respond({ header: header(1n, 7n) });
    await caller.call('get', get('k'));
    expect(highWater.latest.raftTerm).toBe(7n);
  });

  it('does not penalize an endpoint when etcd rejects a request', async () => {
    transport.onCall = (call) =>
      call.fail(new TransportError('not-found', 'etcdserver: requested lease not found'));
    await expect(caller.call('leaseRevoke', { id: 7n })).rejects.toBeInstanceOf(NotFoundError);
    expect(endpoints.pick()).toBe('a');
  });
});

it('does not report a member without a leader as silent or stopped', async () => {
  runtime.randomValue = 0.5;
  transport.onCall = (call) => call.fail(new TransportError('unavailable', 'etcdserver: no leader'));

  const read = watched(caller.call('get', get('k')));
  await runtime.advance(dialTimeoutMs + 2_000);

  expect(String(read.error)).toMatch(/no leader\); tried a, b, c for 5000 ms\.$/);
  expect(caller.responses.describe(dialTimeoutMs)).toBe(
    'etcd responded with an error (etcdserver: no leader)',
  );
});
