import { getEventListeners } from 'node:events';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  AlreadyExistsError,
  ClosedError,
  NotFoundError,
  OutcomeUnknownError,
  UnavailableError,
  WaitTimeoutError,
} from '../../../src/base/errors.js';
import { Store } from '../../../src/store/store.js';
import { TransportError } from '../../../src/store/transport.js';
import { ManualRuntime, settled } from '../manual-runtime.js';
import { neverSent, type ScriptedCall, ScriptedTransport, unavailable } from '../scripted-transport.js';

let runtime: ManualRuntime;
let transport: ScriptedTransport;
let store: Store;

beforeEach(() => {
  runtime = new ManualRuntime();
  transport = new ScriptedTransport('a', 'b');
  store = new Store(transport, { runtime });
});

afterEach(async () => {
  await store.close();
  expect(runtime.pendingTimers, 'timers left').toBe(0);
});

const last = (): ScriptedCall => transport.calls.at(-1)!;
const exists = (): TransportError =>
  new TransportError('failed-precondition', 'etcdserver: lease already exists');
const granted = { id: 1_000n, ttlSeconds: 5 };

describe('a grant', () => {
  it('chooses the id, and counts the TTL from when the request was sent', async () => {
    await runtime.advance(100);
    const lease = store.lease.grant({ ttlSeconds: 5 });
    expect(last().request).toEqual(granted);
    await runtime.advance(700);
    last().respond(granted);
    expect(await lease).toMatchObject({ ...granted, sentAt: 100, sentAtWall: 1_000_100 });
  });

  it('is retried with the same id after a lost response, and treats "already exists" as granted at the first send', async () => {
    const lease = store.lease.grant({ ttlSeconds: 1 });
    await runtime.advance(300);
    last().fail(unavailable());
    await runtime.advance(400);
    expect(transport.calls.map(({ request }) => request)).toEqual(
      new Array(2).fill({ id: 1_000n, ttlSeconds: 1 }),
    );
    last().fail(exists());
    await runtime.advance(100);
    expect(last().method).toBe('leaseTimeToLive');
    last().respond({ id: 1_000n, ttlSeconds: 1, grantedTtlSeconds: 2, keys: [] });
    expect(await lease).toMatchObject({ id: 1_000n, ttlSeconds: 2, sentAt: 0, sentAtWall: 1_000_000 });
  });

  it('counts the TTL from the first send, even if the retry granted the lease', async () => {
    const lease = store.lease.grant({ ttlSeconds: 5 });
    await runtime.advance(2_500); // no response for half of the timeout
    await runtime.advance(300);
    expect(transport.calls.map(({ endpoint }) => endpoint)).toEqual(['a', 'b']);
    last().respond(granted);
    expect(await lease).toMatchObject({ ...granted, sentAt: 0 });
  });

  it('is rejected if the id is already in use', async () => {
    const lease = store.lease.grant({ ttlSeconds: 5, id: 7n });
    last().fail(exists());
    await expect(lease).rejects.toBeInstanceOf(AlreadyExistsError);
    expect(transport.calls).toHaveLength(1);
  });

  it('has an unknown outcome if it was sent once and no retry could be sent', async () => {
    const lease = store.lease.grant({ ttlSeconds: 5 });
    const ended = expect(lease).rejects.toBeInstanceOf(OutcomeUnknownError);
    runtime.randomValue = 0.5;
    last().fail(unavailable());
    transport.onCall = (call) => call.fail(neverSent());
    await runtime.advance(5_000);
    await ended;
    expect(transport.calls.length).toBeGreaterThan(2);
  });

  it('has an unknown outcome if the lease exists but its TTL cannot be read', async () => {
    const lease = store.lease.grant({ ttlSeconds: 5 });
    const ended = expect(lease).rejects.toBeInstanceOf(OutcomeUnknownError);
    runtime.randomValue = 0.5;
    last().fail(unavailable());
    await runtime.advance(0);
    last().fail(exists());
    transport.onCall = (call) => call.fail(unavailable());
    await runtime.advance(5_000);
    await ended;
    expect(runtime.pendingTimers, 'within its limit').toBe(0);
  });

  it('fails if the lease expired before the grant was confirmed', async () => {
    const lease = store.lease.grant({ ttlSeconds: 1 });
    last().fail(unavailable());
    await runtime.advance(0);
    last().fail(exists());
    await runtime.advance(0);
    last().respond({ id: 1_000n, ttlSeconds: -1, grantedTtlSeconds: 0, keys: [] });
    await expect(lease).rejects.toBeInstanceOf(NotFoundError);
  });

  it('has an unknown outcome at the timeout if no endpoint responds', async () => {
    const lease = store.lease.grant({ ttlSeconds: 5 }, { timeoutMs: 2_000 });
    const ended = expect(lease).rejects.toBeInstanceOf(OutcomeUnknownError);
    await runtime.advance(2_000);
    await ended;
    expect(transport.calls).toHaveLength(2);
  });

  it('rejects with the abort reason, whatever its type', async () => {
    const abort = new AbortController();
    const lease = store.lease.grant({ ttlSeconds: 5 }, { signal: abort.signal });
    abort.abort('enough');
    await expect(lease).rejects.toBe('enough');
    expect(getEventListeners(abort.signal, 'abort')).toEqual([]);
  });

  it.each([0, -1, 0.5, NaN, Infinity, 9_000_000_001])('rejects a TTL of %d s', async (ttlSeconds) => {
    await expect(store.lease.grant({ ttlSeconds })).rejects.toBeInstanceOf(RangeError);
    expect(transport.calls).toEqual([]);
  });

  it.each([0n, -1n, 2n ** 63n])(
    'rejects the id %d (with 0, the server would grant a new lease on each retry)',
    async (id) => {
      await expect(store.lease.grant({ ttlSeconds: 5, id })).rejects.toBeInstanceOf(RangeError);
      expect(transport.calls).toEqual([]);
    },
  );

  it.each([NaN, -1])('rejects the timeout %d', async (timeoutMs) => {
    await expect(store.lease.grant({ ttlSeconds: 5 }, { timeoutMs })).rejects.toBeInstanceOf(RangeError);
    expect(transport.calls).toEqual([]);
  });
});

describe('keep-alive as an iterable', () => {
  it('renews immediately and then every third of the TTL, yields each renewal, and throws NotFoundError when the lease is gone', async () => {
    const renewals = store.lease.keepAlive(7n);
    expect(transport.keepAliveStreams).toEqual([]);
    const first = renewals.next();
    const [stream] = transport.keepAliveStreams;
    stream!.renewed(7n, 6);
    expect((await first).value).toEqual({ sentAt: 0, sentAtWall: 1_000_000, ttlSeconds: 6 });
    const second = renewals.next();
    await runtime.advance(5_000);
    stream!.renewed(7n, 0);
    await expect(second).rejects.toBeInstanceOf(NotFoundError);
    expect(stream!.isClosed).toBe(true);
    expect(runtime.pendingTimers).toBe(0);
  });

  it('stops renewing on break', async () => {
    const renewals = store.lease.keepAlive(7n);
    const first = renewals.next();
    transport.keepAliveStreams[0]!.renewed(7n, 6);
    await first;
    await renewals.return();
    expect(transport.keepAliveStreams[0]!.isClosed).toBe(true);
    expect(runtime.pendingTimers).toBe(0);
  });

  it('throws the abort reason and drops unread renewals', async () => {
    const abort = new AbortController();
    const renewals = store.lease.keepAlive(7n, { signal: abort.signal });
    const first = renewals.next();
    const [stream] = transport.keepAliveStreams;
    stream!.renewed(7n, 6);
    await first;
    await runtime.advance(5_000);
    stream!.renewed(7n, 6);
    abort.abort('enough');
    await expect(renewals.next()).rejects.toBe('enough');
    expect(getEventListeners(abort.signal, 'abort')).toEqual([]);
    expect(stream!.isClosed).toBe(true);
  });

  it('throws ClosedError when the store closes, and cannot start afterward', async () => {
    const next = store.lease.keepAlive(7n).next();
    await store.close();
    await expect(next).rejects.toBeInstanceOf(ClosedError);
    await expect(store.lease.keepAlive(7n).next()).rejects.toBeInstanceOf(ClosedError);
    await expect(store.lease.keepAliveOnce(7n)).rejects.toBeInstanceOf(ClosedError);
    expect(transport.keepAliveStreams).toHaveLength(1);
  });

  it('is rejected for a lease that is already being kept alive', async () => {
    const first = store.lease.keepAlive(7n);
    const next = first.next();
    await expect(store.lease.keepAlive(7n).next()).rejects.toBeInstanceOf(AlreadyExistsError);
    transport.keepAliveStreams[0]!.renewed(7n, 6);
    await next;
    await first.return();
  });
});

describe('keepAliveOnce', () => {
  it('renews once and leaves no stream or timer behind', async () => {
    const renewal = store.lease.keepAliveOnce(7n);
    transport.keepAliveStreams[0]!.renewed(7n, 6);
    expect(await renewal).toMatchObject({ ttlSeconds: 6 });
    expect(transport.keepAliveStreams[0]!.isClosed).toBe(true);
    expect(runtime.pendingTimers).toBe(0);
  });

  it('tries another endpoint after 500 ms without a response', async () => {
    const renewal = store.lease.keepAliveOnce(7n);
    await runtime.advance(500);
    expect(transport.keepAliveStreams.map(({ endpoint }) => endpoint)).toEqual(['a', 'b']);
    transport.keepAliveStreams[1]!.renewed(7n, 6);
    expect(await renewal).toMatchObject({ sentAt: 500 });
  });

  it('rejects with NotFoundError for a lease that does not exist', async () => {
    const renewal = store.lease.keepAliveOnce(7n);
    transport.keepAliveStreams[0]!.renewed(7n, 0);
    await expect(renewal).rejects.toBeInstanceOf(NotFoundError);
  });

  it('rejects with UnavailableError at its timeout if no endpoint responds', async () => {
    const ended = expect(store.lease.keepAliveOnce(7n, { timeoutMs: 900 })).rejects.toBeInstanceOf(
      UnavailableError,
    );
    await runtime.advance(900);
    await ended;
    expect(runtime.pendingTimers).toBe(0);
  });

  it.each(['enough', new WaitTimeoutError('mine', 1)])(
    'rejects with the abort reason, %o',
    async (reason) => {
      const abort = new AbortController();
      const renewal = store.lease.keepAliveOnce(7n, { signal: abort.signal });
      abort.abort(reason);
      await expect(renewal).rejects.toBe(reason);
      await settled();
      expect(runtime.pendingTimers).toBe(0);
    },
  );
});
