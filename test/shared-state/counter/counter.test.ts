import { describe, expect, it } from 'vitest';
import { counterWriters } from '../../../src/shared-state/counter/counter.js';
import { keepRecent } from '../../../src/core/context/per-client.js';
import { Primitives } from '../../../src/client/primitives.js';
import type { Conclave, Counter } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { networkFaults } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';

const key = 'conclave/counter/c';
/** Matches a transaction that writes the counter and a receipt. */
const isWrite = ({ then }: RequestTo<'txn'>): boolean =>
  then.some((op) => op.kind === 'put' && Buffer.from(op.key).toString() === key);

async function harness(world: World): Promise<Conclave> {
  world.allowKeys(key);
  return world.client();
}

async function stored(world: World): Promise<string | undefined> {
  const [kv] = (await world.store.get(key)).kvs;
  return kv && Buffer.from(kv.value).toString();
}

/** Returns the number of requests that `work` sends. */
async function cost(world: World, client: Conclave, work: () => Promise<unknown>): Promise<number> {
  const before = world.calls(client).length;
  await work();
  return world.calls(client).length - before;
}

describe('a counter', () => {
  it('starts at 0 and returns the new value from each add', async () => {
    await using world = await World.open();
    const counter = (await harness(world)).counter('c');
    expect((await counter.get()).value).toBe(0n);
    expect(await Promise.all([counter.add(), counter.add(10), counter.add(-3n)])).toEqual([1n, 11n, 8n]);
    expect(await counter.get()).toEqual({ value: 8n, revision: world.revision });
    expect(await stored(world)).toBe('8');
  });

  it('needs one round trip per operation once the session is open', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const counter = client.counter('c');
    await counter.add();
    expect(await cost(world, client, () => counter.add())).toBe(1);
    expect(await cost(world, client, () => counter.get())).toBe(1);
    expect(await cost(world, client, () => counter.set(5))).toBe(1);
    expect(await cost(world, client, () => counter.compareAndSet(5, 6))).toBe(1);
  });

  it('batches concurrent additions from one process into at most two round trips', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const counter = client.counter('c');
    await counter.add();
    const adds = async (): Promise<void> => {
      const first = counter.add();
      await Promise.resolve().then(() => Promise.resolve()); // the first addition is in flight
      const others = Array.from({ length: 99 }, () => counter.add());
      expect([await first, ...(await Promise.all(others))]).toEqual(
        Array.from({ length: 100 }, (_, i) => BigInt(i + 2)),
      );
    };
    expect(await cost(world, client, adds)).toBeLessThanOrEqual(2);
  });

  it('shares its transactions and its cached value with other objects of the same name', async () => {
    await using world = await World.open();
    const client = await harness(world);
    await client.counter('c').add();
    const adds = async (): Promise<void> => {
      const sums = await world.run(Promise.all(Array.from({ length: 50 }, () => client.counter('c').add())));
      expect(sums).toEqual(Array.from({ length: 50 }, (_, i) => BigInt(i + 2)));
    };
    expect(await cost(world, client, adds)).toBe(1);
  });

  it('is forgotten when idle, but an object that is kept still needs one round trip', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const kept = client.counter('c');
    await kept.add();
    await Promise.all(Array.from({ length: 300 }, (_, i) => client.counter(`idle-${i}`).get()));
    expect(counterWriters(Primitives.contextOf(client)).size).toBe(keepRecent.maxIdle);
    expect(await cost(world, client, () => kept.add())).toBe(1);
  });

  it('keeps working when a Conclave from withSession that used it closes', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const child = await client.withSession();
    await child.counter('c').add();
    await child.close();
    expect(await client.counter('c').add()).toBe(2n);
    expect(await outcome(child.counter('c').add())).toMatchObject({ code: 'CLOSED' });
  });

  // guarantees.md: counter-order
  it('applies changes that are not awaited in call order, even if a request is delayed', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const counter = (): Counter => client.counter('c');
    world.delayRequest(client, { method: 'txn', where: isWrite, ms: 100 });
    const first = counter().set(10);
    await world.settle();
    const rest = [
      counter().add(),
      counter().set(20),
      counter().compareAndSet(11, 0),
      counter().compareAndSet(20, 30),
      counter().add(),
    ];
    const results = await world.run(Promise.all([first, ...rest]));
    expect(results).toEqual([undefined, 11n, undefined, false, true, 31n]);
    expect(await stored(world)).toBe('31');
  });

  it('is repaired by set, even if an earlier addition in the same batch fails', async () => {
    await using world = await World.open();
    const counter = (await harness(world)).counter('c');
    await world.store.put(key, 'text');
    const results = await Promise.all([counter.add(), counter.set(5), counter.add()].map(outcome));
    expect(results).toEqual([expect.objectContaining({ code: 'CONFLICT' }), undefined, 6n]);
  });

  it('restarts at 0 after its key is deleted', async () => {
    await using world = await World.open();
    const counter = (await harness(world)).counter('c');
    await counter.add(7);
    await world.store.remove(key);
    expect([await counter.compareAndSet(7, 8), await counter.add()]).toEqual([false, 1n]);
  });

  it('reports the addition in flight at close, and rejects the changes behind it', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const counter = client.counter('c');
    await counter.add();
    world.latency(client, { replyMs: 100 });
    const inFlight = counter.add();
    await world.settle();
    const behind = [counter.add(), counter.set(9)].map(outcome);
    await world.run(client.close());
    expect(await inFlight).toBe(2n);
    expect(await Promise.all(behind)).toMatchObject([{ code: 'CLOSED' }, { code: 'CLOSED' }]);
    expect(await stored(world)).toBe('2');
  });

  it('rejects with UnavailableError if it times out during a conflict', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const counter = client.counter('c');
    await counter.add();
    world.latency(client, { requestMs: 450, replyMs: 450 }); // the timeout falls within the sixth transaction
    await world.store.put(key, '100');
    const adding = outcome(counter.add());
    for (let i = 0; i < 30; i++) {
      await world.advance(200);
      await world.store.put(key, '100');
    }
    expect(await world.run(adding)).toMatchObject({ code: 'UNAVAILABLE' });
  });

  it('needs one extra round trip and no backoff after another process changed it', async () => {
    await using world = await World.open();
    const [one, other] = [await harness(world), await harness(world)];
    const [mine, theirs] = [one.counter('c'), other.counter('c')];
    await mine.add();
    expect(await theirs.add()).toBe(2n);
    expect(await cost(world, one, () => mine.add())).toBe(2);
    expect(await mine.compareAndSet(3n, 7n)).toBe(true);
    expect(await theirs.compareAndSet(3n, 8n)).toBe(false);
    expect(await theirs.compareAndSet(7n, 8n)).toBe(true);
    expect(await mine.compareAndSet(8n, 9n)).toBe(true);
    expect(await theirs.add()).toBe(10n);
  });

  it('continues from the stored value after a snapshot restore lowers the revisions', async () => {
    await using world = await World.open();
    const counter = (await harness(world)).counter('c');
    expect(await counter.add(7)).toBe(7n);
    const restore = fromTheFuture(world);
    await counter.get();
    restore();
    expect(await counter.add()).toBe(8n);
    expect(await stored(world)).toBe('8');
  });

  it.each(networkFaults)(
    'applies an addition once or reports that it failed, for a request %s',
    async (_, inject) => {
      await using world = await World.open();
      const client = await harness(world);
      const counter = client.counter('c');
      const fault = inject(world, client, { method: 'txn', where: isWrite });

      const result = await world.run(outcome(Promise.all([counter.add(2), counter.add(3)])));

      expect(fault.hasFired).toBe(true);
      // If no response arrives before the call times out, the call rejects once no duplicate can still be
      // applied.
      const isAdded = Array.isArray(result);
      expect(result).toEqual(isAdded ? [2n, 5n] : expect.objectContaining({ code: 'UNAVAILABLE' }));
      await world.advance(60_000);
      expect(await counter.add()).toBe(isAdded ? 6n : 1n);
    },
  );

  it.each(networkFaults)('is not reset to an old value by a request %s', async (_, inject) => {
    await using world = await World.open();
    const client = await harness(world);
    const counter = client.counter('c');
    await counter.add(); // opens the session
    inject(world, client, { method: 'txn', where: isWrite });
    await world.run(outcome(counter.set(10)));
    await counter.set(20);
    await world.advance(60_000);
    expect(await stored(world)).toBe('20');
  });

  // guarantees.md: transaction-once
  it('applies an addition once if it was in flight when the session was lost', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 6_000 });
    world.allowKeys(key);
    const counter = client.counter('c');
    await counter.add();
    world.delayRequest(client, { method: 'txn', where: isWrite, ms: 40_000, isSilent: true });
    const adding = counter.add(5);
    await world.settle();
    await world.expireSession(client);
    expect(await world.run(adding)).toBe(6n);
    await world.advance(60_000);
    expect(await stored(world)).toBe('6');
  });

  it('reports each value in order to an observer, starting with the current value', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const counter = client.counter('c');
    await counter.add(4);
    const values: bigint[] = [];
    const end = new AbortController();
    const watching = (async () => {
      for await (const { value } of counter.observe({ signal: end.signal })) values.push(value);
    })();
    const result = outcome(watching);
    await world.settle();
    await counter.add();
    await counter.set(5); // the value does not change
    await counter.add(-5);
    await world.settle();
    end.abort();
    await result;
    expect(values).toEqual([4n, 5n, 0n]);
  });

  it('is exact beyond 2^53, and rejects only the addition that would overflow 64 bits', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const counter = client.counter('c');
    await counter.set(2n ** 53n);
    expect(await counter.add()).toBe(9_007_199_254_740_993n);
    await counter.set(2n ** 63n - 2n);
    const adds = [counter.add(1), counter.add(1), counter.add(-3)].map(outcome);
    expect(await Promise.all(adds)).toEqual([
      2n ** 63n - 1n,
      expect.objectContaining({ code: 'CONFLICT' }),
      2n ** 63n - 4n,
    ]);
    expect(await outcome(client.counter('c').add(2n ** 63n - 1n))).toMatchObject({ code: 'CONFLICT' });
    expect(await stored(world)).toBe(String(2n ** 63n - 4n));
  });

  it.each(['', '{"v":2}', '007', '1e3', '9223372036854775808'])(
    'does not modify a stored value that is not a valid integer: %j',
    async (text) => {
      await using world = await World.open();
      const client = await harness(world);
      await world.store.put(key, text);
      const counter = client.counter('c');
      for (const rejected of [
        counter.add(),
        counter.get(),
        counter.compareAndSet(0, 1),
        counter.observe().next(),
      ])
        expect(await outcome(rejected)).toMatchObject({ code: 'CONFLICT' });
      expect(await stored(world)).toBe(text);
    },
  );

  it('rejects with UnavailableError and adds nothing while etcd is unavailable', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const counter = client.counter('c');
    await counter.add();
    world.partition(client, { refuses: true });
    expect(await world.run(outcome(counter.add()))).toMatchObject({ code: 'UNAVAILABLE' });
    world.heal(client);
    await world.advance(30_000);
    expect(await stored(world)).toBe('1');
  });

  it.each([1.5, NaN, 2 ** 53, '1', 2n ** 63n])(
    'rejects the amount %s before sending a request',
    async (amount) => {
      await using world = await World.open();
      const client = await harness(world);
      const rejected = await outcome(client.counter('c').add(amount as number));
      expect(rejected instanceof TypeError || rejected instanceof RangeError).toBe(true);
      expect(world.calls(client)).toEqual([]);
    },
  );
});

/** Makes reads report a later mod revision until the returned function is called. */
function fromTheFuture(world: World): () => void {
  const { engine } = world;
  const execute = engine.execute.bind(engine);
  engine.execute = (method, request) => {
    const response = execute(method, request);
    if (!('kvs' in response)) return response;
    return { ...response, kvs: response.kvs.map((kv) => ({ ...kv, modRevision: kv.modRevision + 1_000n })) };
  };
  return () => (engine.execute = execute);
}
