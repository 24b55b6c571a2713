/*
 * Races, each with a test under "races":
 *
 * 1. A reads no result. B stores one and releases. A acquires before its watch reports the result.
 * 2. The runner's ticket is removed while its function runs, and it writes before it notices.
 * 3. The runner's session is lost while its function runs.
 * 4. The runner crashes.
 * 5. The request or the response of the result's write is lost.
 * 6. The result is written and reset, and then a duplicate of the write arrives.
 * 7. A result is reset and written again, and then a duplicate of the reset arrives.
 * 8. The hold is lost after the write and before the release.
 * 9. A reset is called while a run is in progress.
 * 10. A's read is in flight, the result is reset, and B calls in A's process.
 * 11. A's result expires and B calls in A's process, before A gets the response to its write.
 * 12. A waiter's session is lost.
 * 13. The result's lease expires before the write arrives.
 */
import { getEventListeners } from 'node:events';
import { describe, expect, expectTypeOf, it, vi } from 'vitest';
import { toText } from '../../src/base/bytes.js';
import { Conclave, type Hold, prefix, UnstorableResultError } from '../../src/index.js';
import { TransportError } from '../../src/store/transport.js';
import type { RequestTo } from '../../src/testing/call-faults.js';
import { World } from '../../src/testing/index.js';
import { mentioning } from '../support/mentioning.js';

const key = 'conclave/once/x';
const outcomeOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);
const mustNotRun = (): never => expect.unreachable('the function ran again');

const touching = (kind: 'put' | 'remove') => ({
  method: 'txn' as const,
  where: ({ then }: RequestTo<'txn'>) =>
    then.some((op) => op.kind === kind && toText(op.kind === 'put' ? op.key : op.range.key) === key),
});
const resultWrite = touching('put');

interface Run {
  readonly hold: Hold;
  /** The result or the error of the call. */
  readonly outcome: Promise<unknown>;
  readonly finish: (result: unknown) => void;
  readonly fail: (error: Error) => void;
}

/** Calls `once`, and resolves when its function has started. */
function startRun(client: Conclave, options: Parameters<Conclave['once']>[2] = {}): Promise<Run> {
  return new Promise((started) => {
    const work = (hold: Hold): Promise<unknown> =>
      new Promise((finish, fail) => started({ hold, outcome, finish, fail }));
    const outcome = outcomeOf(client.once('x', work, options));
  });
}

async function keysIn(world: World, folder: string): Promise<string[]> {
  return (await world.store.get(prefix(`conclave/${folder}/`))).kvs.map((kv) => toText(kv.key));
}

describe('races', () => {
  // guarantees.md: once-one-result
  it('does not run in a waiter whose watch has not reported the result', async () => {
    await using world = await World.open();
    const run = await startRun(await world.client());
    const waiter = await world.client();
    world.lagWatches(waiter, 3_000);
    world.delayRequest(waiter, { method: 'txn', nth: 2, ms: 100 }); // its ticket, after its session key
    const waiting = waiter.once('x', mustNotRun);
    await world.advance(10);

    run.finish('first');

    expect(await world.run(waiting, { limitMs: 1_000 })).toBe('first');
  });

  // guarantees.md: once-guarded
  it('stores nothing if the ticket is gone', async () => {
    await using world = await World.open();
    const run = await startRun(await world.client());
    await world.store.remove(run.hold.key);

    run.finish('stale');

    expect(await world.run(run.outcome)).toMatchObject({
      code: 'HOLD_LOST',
      message: expect.stringMatching(mentioning('completed', 'may run again')) as string,
    });
    expect(await keysIn(world, 'once')).toEqual([]);
  });

  it('reports a lost session to the runner, and does not rerun its function', async () => {
    await using world = await World.open();
    const client = await world.client();
    const work = vi.fn(async () => {
      if (work.mock.calls.length === 1) world.stalledLeaderRevokes(client);
      await world.sleep(client, 100);
    });

    expect(await world.run(outcomeOf(client.once('x', work)))).toMatchObject({ code: 'HOLD_LOST' });
    expect(work).toHaveBeenCalledOnce();
    expect(await keysIn(world, 'once')).toEqual([]);
  });

  // guarantees.md: once-next-runner
  it('runs in a waiter, with a greater fencing token, after the runner crashes', async () => {
    await using world = await World.open();
    const crashed = await world.client({ sessionTtlMs: 3_000 });
    const run = await startRun(crashed);
    const waiting = (await world.client()).once('x', (hold) => Number(hold.fencingToken));

    world.crash(crashed);

    expect(await world.run(waiting)).toBeGreaterThan(run.hold.fencingToken);
  });

  // guarantees.md: once-guarded
  it.each(['dropRequest', 'dropReply'] as const)('writes the result once after %s', async (fault) => {
    await using world = await World.open();
    const client = await world.client();
    const dropped = world[fault](client, resultWrite);
    const work = vi.fn(() => 1);

    expect(await world.run(client.once('x', work))).toBe(1);

    expect(dropped.hasFired).toBe(true);
    expect(work).toHaveBeenCalledOnce();
    expect((await world.store.get(key)).kvs).toMatchObject([{ version: 1n }]);
  });

  // guarantees.md: once-reset
  it('ignores a duplicate of the write that arrives after a reset', async () => {
    await using world = await World.open();
    const client = await world.client();
    const repeated = world.repeatRequest(client, { ...resultWrite, ms: 20_000 });
    await world.run(client.once('x', () => 1));
    await world.run(client.resetOnce('x'));
    const next = await startRun(client);

    await world.advance(30_000);

    expect(repeated.hasFired).toBe(true);
    expect(await keysIn(world, 'once')).toEqual([]);
    next.finish(2);
    expect(await world.run(next.outcome)).toBe(2);
  });

  it('ignores a duplicate of a reset that arrives after the next result', async () => {
    await using world = await World.open();
    const client = await world.client();
    const repeated = world.repeatRequest(client, { ...touching('remove'), ms: 20_000 });
    await world.run(client.resetOnce('x'));
    await world.run(client.once('x', () => 1));

    await world.advance(30_000);

    expect(repeated.hasFired).toBe(true);
    expect(await client.once('x', mustNotRun)).toBe(1);
  });

  it('returns a stored result even if the hold is lost before the release', async () => {
    await using world = await World.open();
    const client = await world.client();
    const run = await startRun(client);
    world.delayReply(client, { ...resultWrite, ms: 100 });
    run.finish(1);
    await world.advance(10);

    await world.store.remove(run.hold.key);

    expect(await world.run(run.outcome)).toBe(1);
  });

  // guarantees.md: once-reset
  it('resets the result of a run in progress, after its waiters got it', async () => {
    await using world = await World.open();
    const client = await world.client();
    const run = await startRun(await world.client());
    const waiting = (await world.client()).once('x', mustNotRun);
    await world.advance(10);
    const resetting = client.resetOnce('x');
    await world.advance(10);

    run.finish('old');

    expect(await world.run(Promise.all([waiting, resetting]))).toEqual(['old', undefined]);
    expect(await world.run(client.once('x', () => 'new'))).toBe('new');
  });

  it('does not share a read that was sent before a reset', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    await other.once('x', () => 'old');
    world.delayReply(client, { method: 'get', ms: 100 });
    const early = client.once('x', mustNotRun);
    await world.advance(10);
    await other.resetOnce('x');

    const late = client.once('x', () => 'new');

    expect(await world.run(Promise.all([early, late]))).toEqual(['old', 'new']);
  });

  it('does not pass a result to a caller that found it expired', async () => {
    await using world = await World.open();
    const client = await world.client();
    const run = await startRun(client, { keepMs: 0 });
    world.delayReply(client, { ...resultWrite, ms: 100 });
    run.finish('old');
    await world.advance(10);

    const late = client.once('x', () => 'new');

    expect(await world.run(Promise.all([run.outcome, late]))).toEqual(['old', 'new']);
  });

  it('keeps waiting under a new session', async () => {
    await using world = await World.open();
    const run = await startRun(await world.client());
    const waiter = await world.client({ sessionTtlMs: 3_000 });
    const waiting = waiter.once('x', () => 'second');
    await world.advance(10);
    world.partition(waiter);
    await world.advance(10_000);
    world.heal(waiter);

    run.fail(new Error('failed'));

    expect(await world.run(waiting)).toBe('second');
  });

  it('stores the result under a new lease if the first is gone', async () => {
    await using world = await World.open();
    const client = await world.client();
    const run = await startRun(client, { keepMs: 0 });
    world.delayRequest(client, { ...resultWrite, ms: 100, isSilent: true });
    run.finish(1);
    await world.advance(10);
    const { leases } = world.engine.execute('leaseList', {});

    await world.store.lease.revoke(leases.find((id) => id !== run.hold.session.leaseId)!);

    expect(await world.run(run.outcome)).toBe(1);
  });
});

describe('results', () => {
  it.each([[undefined], [null], [0], [false], [''], [[1]], [{ a: { b: 'ü' } }]])(
    'keeps %j',
    async (result) => {
      await using world = await World.open();

      expect(await (await world.client()).once('x', () => result)).toEqual(result);
      await world.advance(60_000);
      expect(await (await world.client()).once('x', mustNotRun)).toEqual(result);
    },
  );

  // guarantees.md: once-one-result
  it('gives every caller its own copy of the same JSON', async () => {
    await using world = await World.open();
    const client = await world.client();
    const original = { list: [1], absent: undefined };

    const results = await Promise.all([1, 2, 3].map(() => client.once('x', () => original)));

    for (const result of results) expect(result).toStrictEqual({ list: [1] });
    expect(new Set([original, ...results].map(({ list }) => list)).size).toBe(4);
  });

  it('infers the type of the result, and rejects types that JSON changes', () => {
    const compiles = (client: Conclave): void => {
      expectTypeOf(client.once('x', async () => ({ n: [1] }))).toEqualTypeOf<Promise<{ n: number[] }>>();
      expectTypeOf(client.once('x', async () => {})).toEqualTypeOf<Promise<void>>();
      expectTypeOf(client.once('x', ({ key }) => key)).toEqualTypeOf<Promise<string>>();
      // @ts-expect-error a Date comes back as a string
      void client.once('x', async () => ({ at: new Date() }));
    };
    expectTypeOf(compiles).toBeFunction();
  });

  // guarantees.md: once-marker
  it('stores a completion marker for a result that is not JSON or is too large', async () => {
    await using world = await World.open({ trace: false });
    const [client, later] = [await world.client(), await world.client()];
    const cyclic: unknown[] = [];
    cyclic.push(cyclic);

    for (const result of [1n, cyclic, () => {}, { map: new Map() }, NaN, 'x'.repeat(899_999)]) {
      const calls = [client.once<unknown>('x', () => result), client.once('x', mustNotRun)];
      const errors = await Promise.all(calls.map(outcomeOf));
      for (const error of [...errors, await outcomeOf(later.once('x', mustNotRun))]) {
        expect(error).toBeInstanceOf(UnstorableResultError);
        expect(error).toMatchObject({ code: 'INVALID_VALUE', storedAt: { key } });
      }
      await client.resetOnce('x');
    }
    expect(await client.once('x', () => 'x'.repeat(899_998))).toHaveLength(899_998);
  });

  it('rejects a waiter if another application writes the key', async () => {
    await using world = await World.open();
    const run = await startRun(await world.client());
    const waiting = outcomeOf((await world.client()).once('x', mustNotRun));
    await world.advance(10);

    await world.store.put(key, 'text');

    expect(await world.run(waiting)).toMatchObject({ code: 'CONFLICT' });
    run.finish(1);
  });

  it.each(['text', 'null', '{"v":2}'])('rejects the stored value %s until it is reset', async (value) => {
    await using world = await World.open();
    const client = await world.client();
    await world.store.put(key, value);

    await expect(client.once('x', mustNotRun)).rejects.toMatchObject({ code: 'CONFLICT' });
    await client.resetOnce('x');
    expect(await client.once('x', () => 1)).toBe(1);
  });
});

// guarantees.md: once-expiry
describe('keepMs', () => {
  it.each([100, 60_000])('keeps a result for %i ms, and then deletes it', async (keepMs) => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    await client.once('x', () => 1, { keepMs });

    await world.advance(keepMs - 1);
    expect(await client.once('x', mustNotRun)).toBe(1);
    await world.advance(1);
    expect(await client.once('x', () => 2, { keepMs })).toBe(2);
    await world.advance(keepMs + 7_000);
    expect(await keysIn(world, 'once')).toEqual([]);
  });

  it('leaves no lease behind when a result is reset', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.once('x', () => 1, { keepMs: 86_400_000 });

    await client.resetOnce('x');

    expect(world.engine.execute('leaseList', {}).leases).toHaveLength(1); // the session
  });

  it("does not revoke the lease of another application's value", async () => {
    await using world = await World.open();
    const { id: lease } = await world.store.lease.grant({ ttlSeconds: 60 });
    await world.store.put(key, 'text', { lease });

    await (await world.client()).resetOnce('x');

    expect(world.engine.execute('leaseList', {}).leases).toContain(lease);
    await world.store.lease.revoke(lease);
  });

  it('with 0, serves only the waiters, whatever the clocks show', async () => {
    await using world = await World.open();
    const [fast, slow] = [await world.client(), await world.client()];
    world.jumpWall(fast, 60_000);
    world.jumpWall(slow, -60_000);
    const run = await startRun(await world.client(), { keepMs: 0 });
    const waiting = fast.once('x', mustNotRun);
    await world.advance(10);

    run.finish(1);

    expect(await world.run(Promise.all([run.outcome, waiting]))).toEqual([1, 1]);
    expect(await world.run(slow.once('x', () => 2))).toBe(2);
  });

  describe.each([0, 500])('of %i, if the write is late', (keepMs) => {
    it.each(['the runner', 'another process', 'a process whose watch lags'])(
      'serves the calls in %s until the expiry, and runs once more for later calls',
      async (where) => {
        await using world = await World.open();
        const runner = await world.client();
        const client = where === 'the runner' ? runner : await world.client();
        const run = await startRun(runner, { keepMs });
        if (where.endsWith('lags')) {
          world.lagWatches(client, 3_000);
          world.delayRequest(client, { method: 'txn', nth: 2, ms: 1_500 }); // its ticket
        }
        const waiting = client.once('x', mustNotRun);
        world.delayRequest(runner, { ...resultWrite, ms: 1_000, isSilent: true });
        run.finish('old');
        await world.advance(keepMs / 2);
        const inTime = client.once('x', mustNotRun);
        await world.advance(keepMs / 2 + 1);

        const late = [client.once('x', () => 'new'), client.once('x', mustNotRun)];

        const results = await world.run(Promise.all([run.outcome, waiting, inTime, ...late]));
        expect(results).toEqual(['old', 'old', 'old', 'new', 'new']);
      },
    );
  });

  it('does not pass on the completion marker of a runner that stalled past its expiry', async () => {
    await using world = await World.open();
    const [runner, client] = [await world.client(), await world.client()];
    const run = await startRun(runner, { keepMs: 500 });
    world.latency(runner, { replyMs: 5 });
    run.finish(new Map());
    await world.advance(1);
    world.pause(runner);
    await world.advance(1_000);
    const late = client.once('x', () => 'new');
    await world.advance(10);

    world.resume(runner);

    expect(await world.run(late)).toBe('new');
  });
});

// guarantees.md: once-next-runner
describe('callers in one process', () => {
  it('rejects only the caller whose function threw, and runs the next', async () => {
    await using world = await World.open();
    const client = await world.client();
    const run = await startRun(client);
    const waiting = [client.once('x', () => 'second'), client.once('x', mustNotRun)];
    await world.advance(10);
    const error = new Error('failed');

    run.fail(error);

    expect(await Promise.all([run.outcome, ...waiting])).toEqual([error, 'second', 'second']);
  });

  it('rejects only the callers that abort or time out', async () => {
    await using world = await World.open();
    const client = await world.client();
    const run = await startRun(await world.client());
    const controller = new AbortController();
    const options = [{ signal: controller.signal }, { timeoutMs: 100 }, { timeoutMs: 0 }, {}];
    const outcomes = options.map((each) => outcomeOf(client.once('x', mustNotRun, each)));
    await world.advance(10);

    controller.abort('canceled');
    await world.advance(100);
    run.finish(1);

    const timeout = { code: 'WAIT_TIMEOUT' };
    expect(await world.run(Promise.all(outcomes))).toMatchObject(['canceled', timeout, timeout, 1]);
  });

  it('finishes a run whose caller aborts or times out after it started', async () => {
    await using world = await World.open();
    const controller = new AbortController();
    const run = await startRun(await world.client(), { signal: controller.signal, timeoutMs: 100 });

    await world.advance(200);
    controller.abort();
    run.finish(1);

    expect(await world.run(run.outcome)).toBe(1);
    expect(run.hold.signal.aborted).toBe(false);
  });

  it('names the runner when once or resetOnce times out', async () => {
    await using world = await World.open();
    const run = await startRun(await world.client({ holder: 'api-7' }));
    const waiter = await world.client();
    const options = { timeoutMs: 1_000 };

    const waited = await world.run(outcomeOf(waiter.once('x', mustNotRun, options)));
    const reset = await world.run(outcomeOf(waiter.resetOnce('x', options)));
    run.finish(1);

    expect(String(waited)).toMatch(/timed out.*held by.*api-7/);
    expect(String(reset)).toMatch(/timed out.*held by.*api-7/);
    expect(await run.outcome).toBe(1);
  });

  it('does not blame only a runner for a timeout while etcd is over quota', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.engine.noSpace = true;

    const waiting = client.once('x', mustNotRun, { timeoutMs: 1_000 });

    await expect(world.run(waiting)).rejects.toThrow(mentioning('once/x', 'quota'));
  });

  it('runs with timeoutMs 0 if no other caller is running', async () => {
    await using world = await World.open();

    expect(await (await world.client()).once('x', () => 1, { timeoutMs: 0 })).toBe(1);
  });

  it('rejects a nested call with the same name, but not other names or a mutex of that name', async () => {
    await using world = await World.open();
    const client = await world.client();

    const result = await client.once('x', async () => {
      await expect(client.once('x', mustNotRun)).rejects.toMatchObject({ code: 'ALREADY_HELD' });
      await expect(client.resetOnce('x')).rejects.toMatchObject({ code: 'ALREADY_HELD' });
      return client.mutex('x').run(() => client.once('y', () => 1));
    });

    expect(result).toBe(1);
  });
});

describe('after the function has completed', () => {
  it('waits out an outage that the session survives', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const run = await startRun(client);
    world.partition(client, { refuses: true });

    run.finish(1);
    await world.advance(20_000);
    world.heal(client);

    expect(await world.run(run.outcome)).toBe(1);
  });

  it.each([Infinity, 1_000])('gives up when the session expires, with keepMs %d', async (keepMs) => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 3_000 });
    const run = await startRun(client, { keepMs });
    world.partition(client, { refuses: true });

    run.finish(1);

    expect(await world.run(run.outcome)).toMatchObject({ code: 'HOLD_LOST' });
  });

  it.each([Infinity, 1_000])('reports that etcd is over quota, with keepMs %d', async (keepMs) => {
    await using world = await World.open();
    const client = await world.client();
    const run = await startRun(client, { keepMs });
    world.engine.noSpace = true;

    run.finish(1);

    expect(await world.run(run.outcome)).toMatchObject({
      message: expect.stringMatching(mentioning('completed', 'quota')) as string,
    });
    expect(await keysIn(world, 'lock')).toEqual([]);
  });

  it('stores a marker if etcd has a lower size limit', async () => {
    await using world = await World.open();
    const { transport, runtime } = world.peer();
    await using client = Conclave.over(transport, { runtime });
    const run = await startRun(client);
    vi.spyOn(transport, 'unary').mockRejectedValueOnce(
      new TransportError('invalid-argument', 'etcdserver: request is too large'),
    );

    run.finish(1);

    expect(await world.run(run.outcome)).toBeInstanceOf(UnstorableResultError);
    await expect(client.once('x', mustNotRun)).rejects.toBeInstanceOf(UnstorableResultError);
  });
});

describe('closing', () => {
  it.each(['close', 'shutdown'] as const)('stores the result of a run that %s waits for', async (method) => {
    await using world = await World.open();
    const client = await world.client();
    const run = await startRun(client, { keepMs: 60_000 });
    const waiting = outcomeOf(client.once('x', mustNotRun));
    const closing = client[method]();
    await world.advance(100);
    expect(run.hold.signal.aborted).toBe(method === 'close');

    run.finish(1);
    await world.run(closing);

    expect(await run.outcome).toBe(1);
    expect(await waiting).toEqual(method === 'close' ? expect.objectContaining({ code: 'CLOSED' }) : 1);
    await expect(client.once('x', mustNotRun)).rejects.toMatchObject({ code: 'CLOSED' });
    expect(await (await world.client()).once('x', mustNotRun)).toBe(1);
  });

  it('rejects a waiter whose only session is lost', async () => {
    await using world = await World.open();
    const run = await startRun(await world.client());
    const client = await (await world.client()).withSession();
    const waiting = outcomeOf(client.once('x', mustNotRun));
    await world.advance(10);

    await world.store.lease.revoke(client.leaseId);

    expect(await world.run(waiting, { limitMs: 20_000 })).toMatchObject({ code: 'SESSION_LOST' });
    run.finish(1);
  });
});

describe('cost', () => {
  // guarantees.md: once-together
  it('serves 300 callers in three processes together, with at most 20 writes', async () => {
    await using world = await World.open({ trace: false });
    const clients = [await world.client(), await world.client(), await world.client()];
    for (const client of clients) world.latency(client, { requestMs: 5, replyMs: 5 });
    const before = world.revision;
    const work = vi.fn(() => world.sleep(clients[0]!, 1_000).then(() => 'result'));
    const returnedAt: number[] = [];

    const calls = clients.flatMap((client) =>
      Array.from({ length: 100 }, () => client.once('x', work).finally(() => returnedAt.push(world.now()))),
    );

    expect(await world.run(Promise.all(calls))).toEqual(Array(300).fill('result'));
    await world.advance(100);
    expect(work).toHaveBeenCalledOnce();
    expect(world.revision - before).toBeLessThanOrEqual(10); // three sessions, tickets and releases, one result
    expect(new Set(returnedAt.slice(0, -1)).size).toBe(1); // the runner returns after its release
  });

  it('serves the waiters in the process of the runner while its watch lags', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const run = await startRun(client);
    const waiting = Array.from({ length: 10 }, () => client.once('x', mustNotRun));
    await world.advance(10);
    world.lagWatches(client, 1_000);
    const before = world.revision;

    run.finish(1);
    await world.run(Promise.all([run.outcome, ...waiting]));

    expect(world.revision - before).toBe(2n);
  });

  it('returns a stored result with one read for concurrent callers, and no session', async () => {
    await using world = await World.open();
    await (await world.client()).once('x', () => 1);
    const client = await world.client();
    const before = world.calls(client).length;

    await Promise.all([1, 2, 3].map(() => client.once('x', mustNotRun)));

    expect(world.calls(client).slice(before)).toMatchObject([{ method: 'get' }]);
  });

  it('keeps no watch or listener after its calls', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.mutex('opens the session').run(() => {});
    const { signal } = new AbortController();
    await world.advance(10);
    const before = world.watches(client).length;

    await client.once('x', () => 1, { signal });
    await outcomeOf(client.once('y', mustNotRun, { signal, keepMs: 0 }));
    await world.advance(10);

    expect(world.watches(client)).toHaveLength(before);
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });
});

it.each<[string, unknown[]]>([
  ['name', ['', mustNotRun]],
  ['name', [{ path: '/x' }, mustNotRun]],
  ['512', ['x'.repeat(506), mustNotRun]],
  ['fn', ['x', Promise.resolve()]],
  ['options', ['x', mustNotRun, null]],
  ['ttlMs', ['x', mustNotRun, { ttlMs: 1 }]],
  ...[-1, NaN, '5', null, 1e15].map((keepMs): [string, unknown[]] => [
    'keepMs',
    ['x', mustNotRun, { keepMs }],
  ]),
  ['timeoutMs', ['x', mustNotRun, { timeoutMs: -1 }]],
  ['signal', ['x', mustNotRun, { signal: {} }]],
])('rejects invalid input with an error about %s, before any request', async (word, args) => {
  await using world = await World.open();
  const client = await world.client();
  const before = world.calls(client).length;

  await expect(client.once(...(args as [string, () => void]))).rejects.toThrow(word);

  expect(world.calls(client)).toHaveLength(before);
});
