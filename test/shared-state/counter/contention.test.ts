import { describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { Conclave, type KeyValue, prefix } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { networkFaults } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { runFleet } from '../../support/fleet.js';

const key = 'conclave/counter/c';
const proposals = `${key}/proposal/`;

const has = ({ then }: RequestTo<'txn'>, kind: string): boolean => then.some((op) => op.kind === kind);
const isGuarded = (txn: RequestTo<'txn'>): boolean =>
  txn.if.some(({ range }) => toText(range.key).includes('/session/'));
const post = {
  method: 'txn',
  where: (txn: RequestTo<'txn'>) => has(txn, 'txn') && isGuarded(txn),
} as const;
const combination = {
  method: 'txn',
  where: (txn: RequestTo<'txn'>) => has(txn, 'txn') && !isGuarded(txn),
} as const;
const withdrawal = {
  method: 'txn',
  where: (txn: RequestTo<'txn'>) => txn.if[0]?.target === 'value',
} as const;

const stored = async (world: World): Promise<string> => toText((await world.store.get(key)).kvs[0]!.value);
const pending = async (world: World): Promise<readonly KeyValue[]> =>
  (await world.store.get(prefix(proposals))).kvs;

/** Returns a client whose next change is a proposal. The counter keeps its value. */
async function contender(world: World): Promise<Conclave> {
  const client = await world.client({ sessionTtlMs: 60_000 });
  await world.run(client.counter('c').get());
  await world.store.put(`${proposals}x`, '');
  await world.run(client.counter('c').add(0));
  await world.store.remove(`${proposals}x`);
  return client;
}

/** Starts to add 5. The proposal is stored now, and the request that applies it arrives after 100 ms. */
async function proposing(world: World, signal = new AbortController().signal) {
  const client = await contender(world);
  world.delayRequest(client, { ...combination, ms: 100, isSilent: true });
  const adding = outcome(client.counter('c').add(5, { signal }));
  await world.settle();
  const [proposal] = await pending(world);
  return { client, adding, proposal: proposal! };
}

const addOne = async (world: World): Promise<bigint> => world.run((await world.client()).counter('c').add());

describe('a contended counter', () => {
  // guarantees.md: counter-contention
  it('serves 100 near and distant processes equally, at a cost that does not grow', async () => {
    const got = await runFleet({ kind: 'counter', workers: 100, warmUpMs: 200, minMs: 2_000 });
    expect(got).toMatchObject({ faults: 0, unused: 0, events: 0 });
    expect(got.farPercent).toBeGreaterThan(80);
    expect(got.p99Ms).toBeLessThan(60);
    expect(got.requests).toBeLessThan(3);
    expect(got.walked).toBeLessThan(200);
  });

  it.each([
    ['add', (client: Conclave) => client.counter('c').add()],
    ['ids', (client: Conclave) => client.ids('c', { block: 1 }).next()],
  ])('serves a distant process beside one that never loses: %s', async (_, next) => {
    await using world = await World.open({ trace: false });
    const [near, far] = [await world.client(), await world.client()];
    const values = [await next(far)];
    world.latency(near, { requestMs: 2 });
    world.latency(far, { requestMs: 10, replyMs: 10 });
    const busy = (async () => {
      while (values.length < 150) values.push(await next(near));
    })();
    await world.advance(20);
    const startedAt = world.now();
    for (let i = 0; i < 2; i++) values.push(await world.run(next(far)));
    expect(world.now() - startedAt).toBeLessThanOrEqual(2 * 4 * 20);
    await world.run(busy);
    expect(new Set(values).size).toBe(values.length);
  });

  it.each([32, 128])('counts a burst exactly under a limit of %i operations', async (maxTxnOps) => {
    await using world = await World.open({ trace: false });
    world.engine.maxTxnOps = maxTxnOps;
    const clients = Array.from({ length: 60 }, () => {
      const peer = world.peer();
      world.latency(peer, { requestMs: 1, replyMs: 1 });
      return Conclave.over(peer.transport, { runtime: peer.runtime });
    });
    const sums = await world.run(Promise.all(clients.map((client) => client.counter('c').add())));
    expect([new Set(sums).size, await stored(world)]).toEqual([60, '60']);
    await world.run(Promise.all(clients.map((client) => client.close())));
  });

  it('serves a role without access to the proposals, and notices a later grant', async () => {
    await using world = await World.open({ trace: false });
    const client = await contender(world);
    const add = (): Promise<bigint> => world.run(client.counter('c').add());
    world.deny(client, proposals);
    await add();
    const before = world.calls(client).length;
    await add();
    expect(world.calls(client).length - before).toBe(1);
    world.allow(client);
    await world.advance(61_000);
    await world.store.put(`${proposals}x`, '');
    await add();
    await add();
    expect([await stored(world), await pending(world)]).toEqual(['4', []]);
  });

  it('needs one request again when the contention ends', async () => {
    await using world = await World.open({ trace: false });
    const client = await contender(world);
    await client.counter('c').add();
    const before = world.calls(client).length;
    await client.counter('c').add();
    expect(world.calls(client).length - before).toBe(1);
  });
});

describe('a proposal', () => {
  describe.each([
    ['stores', post],
    ['applies', combination],
  ])('with a request that %s it', (_, filter) => {
    it.each(networkFaults)('and %s is applied once or reported as failed', async (_, inject) => {
      await using world = await World.open({ trace: false });
      const client = await contender(world);
      const fault = inject(world, client, filter);
      const sum = await world.run(outcome(client.counter('c').add(5)));
      expect(fault.hasFired).toBe(true);
      if (sum !== 5n) expect(sum).toMatchObject({ code: 'UNAVAILABLE' });
      await world.advance(30_000);
      expect(await addOne(world)).toBe(sum === 5n ? 6n : 1n);
    });
  });

  it('of a paused process is applied by the next process without a wait', async () => {
    await using world = await World.open({ trace: false });
    const { client, adding } = await proposing(world);
    world.pause(client);
    const startedAt = world.now();
    expect(await addOne(world)).toBe(6n);
    expect(world.now() - startedAt).toBeLessThan(10);
    await world.advance(10_000);
    world.resume(client);
    expect(await world.run(adding)).toBe(5n);
  });

  it('is applied to a value that was written concurrently', async () => {
    await using world = await World.open({ trace: false });
    const { adding } = await proposing(world);
    await world.store.put(key, '10');
    expect(await world.run(adding)).toBe(15n);
  });

  it.each([String(2n ** 63n - 5n), 'text'])('is not applied to %s', async (value) => {
    await using world = await World.open({ trace: false });
    const { adding } = await proposing(world);
    await world.store.put(key, value);
    expect(await world.run(adding)).toMatchObject({ code: 'CONFLICT' });
    expect([await stored(world), await pending(world)]).toEqual([value, []]);
  });

  it.each(['-1', '1'])('is not applied to %s, outside its range', async (value) => {
    await using world = await World.open({ trace: false });
    const client = await contender(world);
    await world.store.put(key, value);
    expect(await world.run(client.counter('c').compareAndSet(0, 7))).toBe(false);
    expect(await stored(world)).toBe(value);
  });

  it('is not applied by a late request after an abort', async () => {
    await using world = await World.open({ trace: false });
    const abort = new AbortController();
    const { adding } = await proposing(world, abort.signal);
    abort.abort(new Error('stop'));
    expect(await world.run(adding)).toBe(abort.signal.reason);
    await world.advance(200);
    expect(await addOne(world)).toBe(1n);
  });

  it('resolves despite an abort if it was applied, and leaves the next user of its key alone', async () => {
    await using world = await World.open({ trace: false });
    const abort = new AbortController();
    const { adding, proposal } = await proposing(world, abort.signal);
    await addOne(world);
    await world.store.put(proposal.key, 'next');
    abort.abort();
    expect(await world.run(adding)).toBe(5n);
    expect(await world.store.remove(proposal.key)).toMatchObject({ deleted: 1 });
    await world.advance(200);
  });

  it.each([true, false])('counts once if its session is lost (applied first: %s)', async (isApplied) => {
    await using world = await World.open({ trace: false });
    const { client, adding } = await proposing(world);
    if (isApplied) await addOne(world);
    world.lagWatches(client, 1_000);
    await world.expireSession(client);
    expect([await world.run(adding), await stored(world)]).toEqual([5n, isApplied ? '6' : '5']);
  });

  it.each(['pending', 'applied', 'applied and expired'])(
    'counts once if it outlives its session key and is then %s',
    async (state) => {
      await using world = await World.open({ trace: false });
      const { client, adding, proposal } = await proposing(world);
      await world.store.put(key, '0'); // makes the delayed request fail
      world.pause(client);
      await world.store.remove(prefix('conclave/session/'));
      if (state !== 'pending') await addOne(world);
      if (state === 'applied and expired') await world.store.lease.revoke(proposal.lease);
      world.partition(client, { blocks: 'requests' });
      world.resume(client);
      await world.advance(50);
      world.heal(client);
      expect([await world.run(adding), await stored(world)]).toEqual([5n, state === 'pending' ? '5' : '6']);
      await world.advance(60_000);
    },
  );

  it.each([true, false])('reports every call over quota as such (stored first: %s)', async (isStored) => {
    await using world = await World.open({ trace: false });
    const first = isStored ? await proposing(world) : undefined;
    const counter = (first?.client ?? (await contender(world))).counter('c');
    world.engine.noSpace = true;
    for (let i = 0; i < 4; i++) {
      const error = await world.run((i === 0 && first?.adding) || outcome(counter.add()));
      expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN', cause: { code: 'RESOURCE_EXHAUSTED' } });
    }
    world.engine.noSpace = false;
    expect(await world.run(counter.add())).toBe(1n);
  });

  it('does not hide a revoked permission from the next call', async () => {
    await using world = await World.open({ trace: false });
    const { client, adding } = await proposing(world);
    await world.store.put(key, '0');
    world.deny(client, 'conclave/');
    expect(await world.run(adding)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(await world.run(outcome(client.counter('c').add()))).toMatchObject({ code: 'AUTH' });
    world.allow(client);
    expect(await world.run(client.counter('c').add())).toBe(1n);
  });

  it('blocks no process if another proposal has the same receipt', async () => {
    await using world = await World.open({ trace: false });
    const { adding, proposal } = await proposing(world);
    await world.store.put(`${proposals}x`, proposal.value, { lease: proposal.lease });
    expect([await addOne(world), await world.run(adding)]).toEqual([6n, 5n]);
  });

  it.each([true, false])('reports its outcome at close (applied first: %s)', async (isApplied) => {
    await using world = await World.open({ trace: false });
    const { client, adding } = await proposing(world);
    if (isApplied) await addOne(world);
    await world.run(client.close());
    await world.advance(200);
    expect(await adding).toEqual(isApplied ? 5n : expect.objectContaining({ code: 'CLOSED' }));
    expect(await stored(world)).toBe(isApplied ? '6' : '0');
  });

  it('blocks no process and has an unknown outcome if its receipt is deleted', async () => {
    await using world = await World.open({ trace: false });
    const { adding, proposal } = await proposing(world);
    await world.store.remove((JSON.parse(toText(proposal.value)) as { receipt: string }).receipt);
    expect(await addOne(world)).toBe(6n);
    expect(await world.run(adding)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  it.each([
    { v: 2 },
    { receipt: 'conclave/did/0000000000000000/1' },
    { amount: 'x' },
    { amount: String(2n ** 63n) },
    { id: '1'.repeat(17) },
  ])('is discarded if it has %j', async (fields) => {
    await using world = await World.open({ trace: false });
    const { adding, proposal } = await proposing(world);
    const value = JSON.stringify({ ...(JSON.parse(toText(proposal.value)) as object), ...fields });
    await world.store.put(proposal.key, value, { ignoreLease: true });
    expect([await addOne(world), await world.run(adding)]).toEqual([1n, 6n]);
  });

  // guarantees.md: counter-order
  it.each(['set', 'add'] as const)(
    'with an unknown outcome is withdrawn before the next %s',
    async (method) => {
      await using world = await World.open({ trace: false });
      const { client, adding } = await proposing(world);
      await world.store.put(key, '0');
      world.partition(client, { refuses: true });
      expect(await world.run(adding)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
      world.heal(client);
      world.delayRequest(client, { ...withdrawal, ms: 2_000, isSilent: true });
      await world.run<unknown>(client.counter('c')[method](20));
      expect(await addOne(world)).toBe(21n);
    },
  );

  it('that arrives after its call failed does not follow the next write', async () => {
    await using world = await World.open({ trace: false });
    const client = await contender(world);
    const arrivesAt = world.now() + 30_000;
    world.delayRequest(client, { ...post, ms: 30_000, isSilent: true });
    const adding = outcome(client.counter('c').add(5));
    await world.settle();
    world.partition(client, { refuses: true });
    expect(await world.run(adding)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    await world.advance(arrivesAt - world.now() - 2_000);
    world.heal(client);
    const isFence = (txn: RequestTo<'txn'>): boolean => isGuarded(txn) && txn.if.length === 1;
    world.delayRequest(client, { method: 'txn', where: isFence, ms: 2_500, isSilent: true });
    await world.run(client.counter('c').set(20));
    await world.advance(30_000);
    expect(await addOne(world)).toBe(21n);
  });

  it('is withdrawn after an outage that hid whether it was stored', async () => {
    await using world = await World.open({ trace: false });
    const client = await contender(world);
    world.delayReply(client, { ...post, ms: 100 });
    const adding = outcome(client.counter('c').add(5));
    await world.settle();
    world.partition(client);
    expect(await world.run(adding)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(await pending(world)).toHaveLength(1);
    world.heal(client);
    await world.advance(10_000);
    expect(await addOne(world)).toBe(1n);
  });
});
