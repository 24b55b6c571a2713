import { describe, expect, it, vi } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import {
  compare,
  type Conclave,
  type Delivery,
  get,
  InvalidRequestError,
  prefix,
  put,
  remove,
  txn,
  type TxnOp,
  type TxnResult,
} from '../../../src/index.js';
import { etcdError } from '../../../src/transport/memory/etcd-error.js';
import { depthOf, regroup } from '../../../src/store/request/txn-limit.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1 } from '../../support/queue-format.js';

const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));

async function worldWith(maxTxnOps: number): Promise<World> {
  const world = await World.open({ trace: false });
  world.engine.maxTxnOps = maxTxnOps;
  return world;
}

/** Returns a logged-in client whose etcd denies the key `secret`, but only at the top level of a transaction. */
async function userOf(world: World, version = '3.4.23'): Promise<Conclave> {
  const client = await world.client();
  const { transport } = client.store.context;
  const unary = transport.unary.bind(transport);
  const isDenied = (op: TxnOp) =>
    depthOf(op) <= world.engine.maxTxnOps && // etcd checks the size first
    [...op.if, ...op.then, ...op.else].some(
      (each) =>
        ('range' in each || 'key' in each) && toText(('key' in each ? each : each.range).key) === 'secret',
    );
  const restricted: typeof unary = async (...args) => {
    if (args[1] === 'txn' && isDenied(args[2] as TxnOp)) throw etcdError('permissionDenied');
    return { ...(await unary(...args)), version };
  };
  Object.defineProperties(transport, { hasUser: { value: true }, unary: { value: restricted } });
  return client;
}

it('keeps a top-level put when it nests puts, because older servers check only those', () => {
  const { op } = regroup(txn({ then: times(100, (i) => put(`k${i}`, '')) }));
  expect([...op.then, ...op.else].map(({ kind }) => kind)).toContain('put');
});

it('does not lower the estimate for a transaction that exceeds the default limit', async () => {
  await using world = await World.open({ trace: false });
  const { store } = await world.client();
  await expect(store.txn({ then: times(129, (i) => get(`k${i}`)) })).rejects.toThrow(InvalidRequestError);
  expect(store.txnLimit.maxOps).toBe(128);
});

it('rejects a transaction whose values total more than 32 MiB without sending it', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const hold = await client.mutex('m').acquire();
  const unary = vi.spyOn(client.store.context.transport, 'unary');
  const large = put('k', Buffer.alloc(2 ** 20));
  const then = times(33, (i) => ({ ...large, key: Buffer.from(`k${i}`) }));
  const error = { code: 'INVALID_REQUEST', message: expect.stringContaining('at least 346') as string };

  await expect(client.store.txn({ then })).rejects.toMatchObject(error);
  await expect(client.store.do(txn({ else: [txn({ then })] }))).rejects.toMatchObject(error);
  await expect(hold.commit(then)).rejects.toMatchObject(error);
  expect(unary).not.toHaveBeenCalled();
  await hold.commit([put('k', 'small')]);
});

it("sends the application's write as it is, even if it exceeds the estimate", async () => {
  await using world = await worldWith(100);
  const { store } = await world.client();
  await store.txn({ then: times(120, (i) => get(`k${i}`)) });
  const then = [put('k', ''), ...times(70, (i) => get(`k${i}`)), remove('k')];

  await expect(store.txn({ then })).rejects.toThrow(InvalidRequestError);
});

describe('a user on an etcd that checks permissions only at the top level', () => {
  const others = times(70, (i) => get(`k${i}`));

  it.each([
    ['a read', { then: [...others, get('secret')] }],
    ['a put', { then: [...others, put('secret', 'new')] }],
    ['a delete in the branch that does not run', { else: [...others, remove('secret')] }],
    ['a comparison', { if: [compare.value('secret', '=', 'old')], then: [...others, put('k', '')] }],
  ])('cannot reach a forbidden key through nesting: %s', async (_, parts) => {
    await using world = await worldWith(64);
    await world.store.put('secret', 'old');
    const { store } = await userOf(world);
    for (const method of ['txn', 'commitAlone'] as const)
      await expect(store[method](parts), method).rejects.toMatchObject({ code: 'AUTH' });
    expect((await world.store.get('secret')).kvs).toMatchObject([{ version: 1n }]);
  });

  it('cannot read a forbidden key beside a write', async () => {
    await using world = await World.open();
    const { store } = await userOf(world);
    await expect(store.txn({ then: [put('k', ''), get('secret')] })).rejects.toMatchObject({ code: 'AUTH' });
    expect((await world.store.get('k')).kvs).toEqual([]);
  });

  it('acquires and releases a free lock with two requests', async () => {
    await using world = await World.open();
    const client = await userOf(world);
    await client.mutex('opens the session').run(() => {});
    const before = world.calls(client).length;
    await client.mutex('m').run(() => {});
    expect(world.calls(client).slice(before)).toHaveLength(2);
  });

  it('writes a long transaction once, even if a permission check loses its response', async () => {
    await using world = await worldWith(64);
    const client = await userOf(world);
    world.dropReply(client, { method: 'txn', where: (op) => op.else.length > 1 });
    await world.run(client.store.txn({ then: times(100, (i) => put(`k${i}`, 'v')) }));
    expect((await world.store.get(prefix('k'))).kvs.map(({ version }) => version)).toEqual(
      times(100, () => 1n),
    );
  });

  it('runs all jobs after the response to a large claim is lost', async () => {
    await using world = await worldWith(32);
    await (await world.client()).queue('q').enqueueAll(times(120, (value) => ({ value })));
    const client = await userOf(world);
    const isClaim = (op: TxnOp) => op.if.length > 2 && depthOf(op) <= 32;
    world.dropReply(client, { method: 'txn', where: isClaim });
    const done = new Set();
    void client.queue('q').work(({ value }) => void done.add(value), { concurrency: 60 });
    await world.advance(30_000);
    expect(done.size).toBe(120);
  });
});

it('does not check permissions separately on an etcd that checks nested operations', async () => {
  await using world = await worldWith(64);
  const { store } = await userOf(world, '3.6.16');
  const parts = { then: times(100, (i) => put(`k${i}`, '')) };
  await store.commitAlone(parts);
  const execute = vi.spyOn(world.engine, 'execute');
  await store.commitAlone(parts);
  expect(execute).toHaveBeenCalledTimes(1);
});

describe('claims with --max-txn-ops=32', () => {
  /** Starts 150 jobs at once, and returns the number of jobs in each claim. */
  async function claimSizes(world: World, client: Conclave): Promise<number[]> {
    await (await world.client()).queue('q').enqueueAll(times(150, (value) => ({ value })));
    const sizes = new Map<bigint, number>();
    const handle = async ({ fencingToken }: Delivery): Promise<void> => {
      sizes.set(fencingToken, (sizes.get(fencingToken) ?? 0) + 1);
      await world.sleep(client, 10_000);
    };
    void client.queue('q').work(handle, { concurrency: 150 });
    await world.advance(5_000);
    return [...sizes.values()];
  }

  it('name as many jobs as with the default limit', async () => {
    await using world = await worldWith(32);
    expect(await claimSizes(world, await world.client())).toContain(50);
  });

  it('shrink without a receipt, and do not lower the estimate', async () => {
    assertsFormat1('a comparison for each claimed job');
    await using world = await worldWith(32);
    const client = await world.client();
    world.deny(client, 'conclave/did/');
    const sizes = await claimSizes(world, client);
    expect(sizes.reduce((sum, size) => sum + size)).toBe(150);
    expect(client.store.txnLimit.maxOps).toBe(32);
  });

  it('give jobs to a distant worker without a receipt, even if its first lease is full', async () => {
    await using world = await worldWith(32);
    const [near, distant] = [await world.client(), await world.client({ keysPerLease: 100 })];
    await Promise.all(times(100, (i) => distant.mutex(`m${i}`).acquire()));
    await near.queue('q').enqueueAll(times(600, (value) => ({ value })));
    world.deny(distant, 'conclave/did/');
    world.latency(near, { requestMs: 1, replyMs: 1 });
    world.latency(distant, { requestMs: 25, replyMs: 25 });
    const handle = vi.fn(() => world.sleep(distant, 200));

    void near.queue('q').work(() => world.sleep(near, 50), { concurrency: 10 });
    void distant.queue('q').work(handle, { concurrency: 50 });
    await world.advance(2_500);

    expect(handle.mock.calls.length).toBeGreaterThan(40);
  });
});

describe.each([64, 32])('with --max-txn-ops=%i', (limit) => {
  it.each([true, false])('a long transaction has the same response: succeeded is %s', async (succeeds) => {
    const inner = txn({ if: [compare.version('k0', '>', 0n)], else: times(9, (i) => put(`n${i}`, 'v')) });
    const ops = [...times(50, (i) => [put(`k${i}`, `${i}`), get(`k${i}`)]).flat(), inner, remove('x')];
    const parts = { if: [compare.version('x', succeeds ? '=' : '>', 0n)], then: ops, else: ops.toReversed() };
    const responses = [];
    for (const maxTxnOps of [128, limit]) {
      await using world = await worldWith(maxTxnOps);
      const { header, ...result } = await (await world.client()).store.txn(parts);
      responses.push({ revision: header.revision, ...result });
    }
    expect(responses[1]).toEqual(responses[0]);
  });

  it('only the first long transaction is rejected', async () => {
    await using world = await worldWith(limit);
    const { store } = await world.client();
    const execute = vi.spyOn(world.engine, 'execute');
    for (let i = 0; i < 5; i++) await store.txn({ then: times(120, (key) => get(`k${key}`)) });
    expect(execute.mock.calls.filter(([method]) => method === 'txn')).toHaveLength(6);
  });

  it.each(['do', 'commit', 'commitAlone'] as const)('store.%s nests a long transaction', async (method) => {
    await using world = await worldWith(limit);
    const { store } = await world.client();
    const op = txn({ then: [put('k', ''), ...times(127, (i) => get(`k${i}`))] });
    const send: (op: TxnOp) => Promise<TxnResult> = store[method].bind(store);
    expect((await send(op)).responses).toHaveLength(128);
  });

  it('a transaction with too many comparisons is rejected', async () => {
    await using world = await worldWith(limit);
    const { store } = await world.client();
    const compares = times(limit + 1, (i) => compare.version(`k${i}`, '=', 0n));
    await expect(store.txn({ if: compares })).rejects.toThrow(InvalidRequestError);
  });
});

describe.each([
  { limit: 64, login: 'without a login', clientOf: (world: World) => world.client() },
  { limit: 32, login: 'without a login', clientOf: (world: World) => world.client() },
  { limit: 64, login: 'as a user of etcd 3.4.23', clientOf: userOf },
  { limit: 32, login: 'as a user of etcd 3.4.23', clientOf: userOf },
])('with --max-txn-ops=$limit, $login', ({ limit, clientOf }) => {
  it('many concurrent waits for locks succeed', async () => {
    await using world = await worldWith(limit);
    const [first, second] = [await clientOf(world), await clientOf(world)];
    const holds = await Promise.all(times(150, (i) => first.mutex(`m${i}`).acquire()));
    const waits = Promise.all(times(150, (i) => second.mutex(`m${i}`).run(() => i)));
    await world.advance(30_000);
    await Promise.all(holds.map((hold) => hold.release()));
    expect(await waits).toHaveLength(150);
  });

  it.each([
    { name: 'plain jobs', job: () => ({}), options: {} },
    {
      name: 'jobs with ids and priorities',
      job: (i: number) => ({ id: `j${i}`, priority: i % 10 }),
      options: {},
    },
    { name: 'delayed jobs', job: () => ({ delayMs: 1_000 }), options: {} },
    { name: 'jobs of one group', job: () => ({ group: 'g' }), options: { groupConcurrency: 40 } },
    { name: 'jobs of several groups', job: (i: number) => ({ group: `g${i % 6}` }), options: {} },
    { name: 'jobs under maxRunning', job: () => ({}), options: { maxRunning: 60 } },
  ])('$name run once each on competing workers', async ({ job, options }) => {
    await using world = await worldWith(limit);
    const queue = async () => (await clientOf(world)).queue<number>('q', options);
    const values = times(120, (i) => i);
    const done: number[] = [];
    const errors: unknown[] = [];
    await (await queue()).enqueueAll(values.map((value) => ({ value, ...job(value) })));
    for (const each of [await queue(), await queue()])
      void each.work(({ value }) => void done.push(value), {
        concurrency: 60,
        onError: (error) => void errors.push(error),
      });
    await world.advance(5_000);
    expect(errors).toEqual([]);
    expect(done.sort((a, b) => a - b)).toEqual(values);
  });

  it.each([1, 2, 7, 10])('every job of a long list with %i priorities is stored', async (priorities) => {
    await using world = await worldWith(limit);
    const queue = (await clientOf(world)).queue('q');
    const jobs = times(600, (value) => ({ value, priority: value % priorities }));

    await queue.enqueueAll(jobs);
    await world.advance(1_000);
    await queue.enqueueAll(jobs);

    expect(await queue.inspect()).toMatchObject({ ready: 1_200 });
  });

  it('jobs of twelve groups are stored, whether the groups are new or idle', async () => {
    await using world = await worldWith(limit);
    const queue = (await clientOf(world)).queue('q');
    for (let round = 0; round < 3; round++) {
      await queue.enqueueAll(times(12, (value) => ({ value, group: `g${value}` })));
      expect(await queue.clear()).toBe(12);
    }
  });

  it('four workers compete for a long backlog of all priorities', async () => {
    await using world = await worldWith(limit);
    const queue = async () => (await clientOf(world)).queue<number>('q');
    await (
      await queue()
    ).enqueueAll(times(600, (value) => ({ value, id: `j${value}`, priority: value % 10 })));
    const stop = new AbortController();
    let done = 0;
    const handler = (): void => {
      if (++done === 600) stop.abort();
    };

    const workers = times(4, async () =>
      (await queue()).work(handler, { concurrency: 20, signal: stop.signal }),
    );

    await world.run(Promise.all(workers));
    expect(done).toBe(600);
  });

  it('a job with many dependencies runs after them', async () => {
    await using world = await worldWith(limit);
    const queue = (await clientOf(world)).queue<string>('q');
    const ids = times(60, (i) => `j${i}`);
    const done: string[] = [];
    await queue.enqueueFlow([
      ...ids.map((id) => ({ id, value: id })),
      { id: 'last', value: 'last', after: ids },
    ]);
    void queue.work(({ value }) => void done.push(value));
    await world.advance(5_000);
    expect(done).toEqual([...ids, 'last']);
  });

  it('dead letters can be retried and dropped, and the queue can be cleared', async () => {
    await using world = await worldWith(limit);
    const queue = async () => (await clientOf(world)).queue<number>('q', { attempts: 1 });
    const failAll = async (): Promise<void> => {
      const stop = new AbortController();
      const working = (await queue()).work(() => Promise.reject(new Error('no')), {
        signal: stop.signal,
        onError() {},
      });
      await world.advance(1_000);
      stop.abort();
      await working;
    };
    const jobs = times(50, (value) => ({ value, priority: value % 10 }));
    await (await queue()).enqueueAll(jobs);
    await failAll();
    expect(await (await queue()).deadLetters.retryAll()).toBe(50);
    await failAll();
    expect(await (await queue()).deadLetters.dropAll()).toBe(50);
    await (await queue()).enqueueAll(jobs);
    expect(await (await queue()).clear()).toBe(50);
  });
});
