import { describe, expect, it } from 'vitest';
import { type Conclave, HoldLostError, type Leadership, put, WaitTimeoutError } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { isRewrite, candidateValues, metadataOf, Observer, outcome, ticketsOf } from './fixture.js';

interface Candidate {
  readonly client: Conclave;
  /** Resolves to the leadership, or rejects with the campaign's error. */
  readonly elected: Promise<Leadership>;
  readonly stop: AbortController;
}

const rewrite = { method: 'txn', where: isRewrite } as const;

async function leader(world: World): Promise<{ client: Conclave; leadership: Leadership }> {
  const client = await world.client({ sessionTtlMs: 60_000 });
  return { client, leadership: await client.election('e').campaign('leader') };
}

async function candidate(world: World, value: string, priority?: number): Promise<Candidate> {
  const client = await world.client({ sessionTtlMs: 10_000 });
  const stop = new AbortController();
  const options = { signal: stop.signal, ...(priority !== undefined && { priority }) };
  const elected = client.election('e').campaign(value, options);
  elected.catch(() => {}); // some campaigns are expected to reject
  await world.settle();
  return { client, elected, stop };
}

/** Counts the writes to `key` from `revision` until it was deleted. */
async function writesUntilDeleted(world: World, key: string, revision: bigint): Promise<number> {
  for (let writes = 0; ; revision++) {
    const [kv] = (await world.store.get(key, { revision })).kvs;
    if (!kv) return writes;
    if (kv.modRevision === revision) writes++;
  }
}

async function keyOf(world: World, value: string): Promise<string> {
  const candidates = await (await world.client()).election('e').candidates();
  return candidates.find((each) => each.value === value)?.key ?? '';
}

async function candidatesOf(world: World): Promise<readonly string[]> {
  return candidateValues((await world.client()).election('e'));
}

async function transferTarget(world: World): Promise<string | undefined> {
  return (await metadataOf(world, 'e')).transferTo;
}

describe('transferTo', () => {
  // guarantees.md: atomic-transfer
  it('passes the leadership to the target, and the other candidates yield once and stay behind it', async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    const [b, c, d] = [await candidate(world, 'b'), await candidate(world, 'c'), await candidate(world, 'd')];
    const observer = new Observer((await world.client()).election('e'));
    await world.settle();
    const key = await keyOf(world, 'd');
    const before = world.revision;

    await leadership.transferTo(key);
    await world.settle();

    expect(world.revision).toBe(before + 5n); // the request, two yields, the confirmation and the resignation
    expect(leadership.isHeld()).toBe(false);
    const next = await d.elected;
    expect(next.fencingToken).toBeGreaterThan(leadership.fencingToken);
    expect(await candidatesOf(world)).toEqual(['d', 'b', 'c']);
    expect(observer.values).toEqual(['leader', 'd']);
    await next.resign();
    for (const { elected } of [b, c]) await (await elected).resign();
    await observer.stop();
  });

  it('costs four requests and requeues no candidate if the target is already next', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    const b = await candidate(world, 'b');
    const key = await keyOf(world, 'b');
    const before = world.calls(client).length;
    const revision = world.revision;

    await leadership.transferTo(key);

    expect(
      world
        .calls(client)
        .slice(before)
        .map(({ method }) => method),
    ).toEqual(['get', 'txn', 'txn', 'txn']);
    expect(world.revision).toBe(revision + 3n);
    await (await b.elected).resign();
  });

  // guarantees.md: atomic-transfer
  it('overrides the priorities of candidates before and behind the target', async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    const high = await candidate(world, 'high', 9);
    const low = await candidate(world, 'low', -1);
    const key = await keyOf(world, 'low');
    const transferring = leadership.transferTo(key);
    const highest = await candidate(world, 'highest', 99);

    await transferring;

    const next = await low.elected;
    expect(next.key).toBe(key);
    expect((await candidatesOf(world))[0]).toBe('low');
    await next.resign();
    for (const { elected } of [highest, high]) await (await elected).resign();
  });

  it('rejects an unknown target, keeps the leadership and withdraws the transfer request', async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    const b = await candidate(world, 'b');

    expect(await outcome(leadership.transferTo('conclave/election/e/nobody'))).toMatchObject({
      code: 'NOT_FOUND',
      message: expect.stringContaining('nobody') as unknown,
    });

    expect(leadership.isHeld()).toBe(true);
    await world.settle();
    expect(await transferTarget(world)).toBeUndefined();
    expect(await candidatesOf(world)).toEqual(['leader', 'b']);
    b.stop.abort();
  });

  it('rejects if the target leaves first, keeps the leadership and withdraws the transfer request', async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    const b = await candidate(world, 'b');
    world.partition(b.client); // so that it does not yield
    const c = await candidate(world, 'c');
    const key = await keyOf(world, 'c');
    const transferring = outcome(leadership.transferTo(key));
    await world.settle();
    expect(await transferTarget(world)).toBe(key);

    c.stop.abort('no more');

    await world.settle();
    expect(await transferring).toMatchObject({ code: 'NOT_FOUND' });
    expect(leadership.isHeld()).toBe(true);
    expect(await transferTarget(world)).toBeUndefined();
  });

  // guarantees.md: atomic-transfer
  it('rejects on timeout or abort, keeps the leadership and withdraws the transfer request', async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    const b = await candidate(world, 'b');
    world.partition(b.client);
    await candidate(world, 'c');
    const key = await keyOf(world, 'c');

    const late = outcome(leadership.transferTo(key, { timeoutMs: 2_000 }));
    await world.advance(1_999);
    expect(await transferTarget(world)).toBe(key);
    await world.advance(1);
    expect(await late).toBeInstanceOf(WaitTimeoutError);
    await world.settle();
    expect(await transferTarget(world)).toBeUndefined();

    const stop = new AbortController();
    const stopped = outcome(leadership.transferTo(key, { signal: stop.signal }));
    await world.settle();
    stop.abort('enough');
    expect(await stopped).toBe('enough');
    await world.settle();
    expect(await transferTarget(world)).toBeUndefined();
    expect(leadership.isHeld()).toBe(true);
    expect(await candidatesOf(world)).toEqual(['leader', 'b', 'c']);
  });

  it('with a timeout of 0 succeeds if the target is next, and otherwise rejects immediately', async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    const b = await candidate(world, 'b');
    world.partition(b.client);
    await candidate(world, 'c');

    const key = await keyOf(world, 'c');
    expect(await outcome(leadership.transferTo(key, { timeoutMs: 0 }))).toBeInstanceOf(WaitTimeoutError);
    expect(leadership.isHeld()).toBe(true);
    world.heal(b.client);

    await leadership.transferTo(await keyOf(world, 'b'), { timeoutMs: 0 });
    expect(leadership.isHeld()).toBe(false);
  });

  it('rejects if the leader resigns during the transfer, without waiting for its watch', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    const partitioned = [await candidate(world, 'b'), await candidate(world, 'c')];
    await candidate(world, 'd');
    for (const each of partitioned) world.partition(each.client);
    const transferring = outcome(leadership.transferTo(await keyOf(world, 'd')));
    await world.settle();
    world.lagWatches(client, 60_000);

    await leadership.resign();
    await world.settle();

    expect(await Promise.race([transferring, Promise.resolve('pending')])).toBeInstanceOf(HoldLostError);
  });

  // guarantees.md: leader-crash
  it('waits for the lease of a crashed candidate ahead of the target to expire', async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    const b = await candidate(world, 'b');
    const c = await candidate(world, 'c');
    world.crash(b.client);
    let isDone = false;
    const transferring = leadership.transferTo(await keyOf(world, 'c')).then(() => (isDone = true));
    await world.advance(5_000);
    expect(isDone).toBe(false);
    expect(leadership.isHeld()).toBe(true);

    await world.advance(10_000);

    await transferring;
    await (await c.elected).resign();
  });

  it('continues after an etcd outage', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    const b = await candidate(world, 'b');
    const key = await keyOf(world, 'b');
    const probe = world.onProbe('ticket.rewritten', () => world.partition(client, { refuses: true }));
    const transferring = leadership.transferTo(key);
    await world.advance(20_000);
    probe.cancel();
    expect(leadership.isHeld()).toBe(true);

    world.heal(client);
    await world.run(transferring);

    await (await b.elected).resign();
  });

  it('waits for a foreign ticket ahead of the target, which does not yield', async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    world.engine.execute('put', put('conclave/election/e/0', 'not ours'));
    const c = await candidate(world, 'c');
    const transferring = leadership.transferTo(await keyOf(world, 'c'));
    await world.advance(120_000);
    expect(leadership.isHeld()).toBe(true);

    await world.store.remove('conclave/election/e/0');

    await transferring;
    await (await c.elected).resign();
  });

  it('rejects with HoldLostError if the leadership is lost before or during the transfer', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    const b = await candidate(world, 'b');
    world.partition(b.client);
    await candidate(world, 'c');
    const key = await keyOf(world, 'c');
    const transferring = outcome(leadership.transferTo(key));
    await world.settle();

    await world.expireSession(client);

    expect(await transferring).toBeInstanceOf(HoldLostError);
    expect(await outcome(leadership.transferTo(key))).toBeInstanceOf(HoldLostError);
    await world.settle();
    expect(await ticketsOf(world, 'e')).toHaveLength(2);
  });

  it("rejects with HoldLostError if the leader's ticket was deleted", async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    const b = await candidate(world, 'b');
    const key = await keyOf(world, 'b');
    await world.store.remove(leadership.key);
    await world.settle();

    expect(await outcome(leadership.transferTo(key))).toBeInstanceOf(HoldLostError);

    expect((await b.elected).isHeld()).toBe(true);
  });

  it('rejects with HoldLostError if the leader resigns or its ticket is deleted during the transfer', async () => {
    for (const isRemoved of [false, true]) {
      await using world = await World.open();
      const { leadership } = await leader(world);
      const b = await candidate(world, 'b');
      world.partition(b.client);
      const c = await candidate(world, 'c');
      world.partition(c.client); // this candidate does not yield either
      const d = await candidate(world, 'd');
      const transferring = outcome(leadership.transferTo(await keyOf(world, 'd')));
      await world.settle();

      if (isRemoved) await world.store.remove(leadership.key);
      else await leadership.resign();
      await world.settle();

      expect(await transferring).toBeInstanceOf(HoldLostError);
      expect(leadership.isHeld()).toBe(false);
      c.stop.abort();
      d.stop.abort();
    }
  });

  it('rejects with ClosedError on close, which releases the leadership', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    const b = await candidate(world, 'b');
    world.partition(b.client);
    await candidate(world, 'c');
    const transferring = outcome(leadership.transferTo(await keyOf(world, 'c')));
    await world.settle();

    await client.close();

    expect(await transferring).toMatchObject({ code: 'CLOSED' });
    expect(await candidatesOf(world)).toEqual(['b', 'c']);
  });

  it('preserves values that are proclaimed during a transfer and after it fails', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    const b = await candidate(world, 'b');
    world.partition(b.client);
    await candidate(world, 'c');
    const key = await keyOf(world, 'c');
    const observer = new Observer(client.election('e'));
    await world.settle();

    const before = leadership.proclaim('1');
    const transferring = outcome(leadership.transferTo(key, { timeoutMs: 1_000 }));
    const after = leadership.proclaim('2');
    await Promise.all([before, after]);
    expect(await metadataOf(world, 'e')).toMatchObject({ value: '2', transferTo: key });
    await world.advance(1_000);
    expect(await transferring).toBeInstanceOf(WaitTimeoutError);
    await leadership.proclaim('3');

    expect(await metadataOf(world, 'e')).toMatchObject({ value: '3' });
    expect(await transferTarget(world)).toBeUndefined();
    await world.settle();
    expect(observer.values).toEqual(['leader', '1', '2', '3']);
    await observer.stop();
  });

  it('withdraws the transfer request even if the session is in doubt at the timeout', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    const b = await candidate(world, 'b');
    world.partition(b.client);
    await candidate(world, 'c');
    const transferring = outcome(leadership.transferTo(await keyOf(world, 'c'), { timeoutMs: 1_000 }));
    await world.advance(990);
    world.latency(client, { requestMs: 200 });
    world.jumpWall(client, 3_600_000);
    await world.advance(10);

    expect(await transferring).toBeInstanceOf(WaitTimeoutError);
    expect(leadership.isHeld()).toBe(false); // temporarily
    await world.advance(2_000);
    expect(leadership.isHeld()).toBe(true);
    expect(await transferTarget(world)).toBeUndefined();
  });

  // guarantees.md: election-quota
  it('withdraws the transfer request once etcd is back under quota', async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    world.partition((await candidate(world, 'b')).client);
    await candidate(world, 'c');
    const transferring = outcome(leadership.transferTo(await keyOf(world, 'c'), { timeoutMs: 1_000 }));
    await world.advance(500);
    world.engine.noSpace = true;
    await world.advance(1_000);
    expect(await transferring).toBeInstanceOf(WaitTimeoutError);

    world.engine.noSpace = false;
    await world.advance(2_000);

    expect(await transferTarget(world)).toBeUndefined();
  });

  it('starts the second of two transfers after the first has failed', async () => {
    await using world = await World.open();
    const { leadership } = await leader(world);
    const b = await candidate(world, 'b');
    world.partition(b.client);
    const [c, d] = [await candidate(world, 'c'), await candidate(world, 'd')];
    const first = outcome(leadership.transferTo(await keyOf(world, 'c'), { timeoutMs: 1_000 }));
    await world.settle();
    const key = await keyOf(world, 'd');
    const second = leadership.transferTo(key);
    await world.advance(1_000);
    expect(await first).toBeInstanceOf(WaitTimeoutError);
    expect(await transferTarget(world)).toBe(key);

    world.heal(b.client);
    await world.advance(2_000);

    await second;
    await (await d.elected).resign();
    c.stop.abort();
  });
});

describe('a transfer request', () => {
  it('is written once and takes effect if its response is lost', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    const [b, c] = [await candidate(world, 'b'), await candidate(world, 'c')];
    const { header } = await world.store.get(leadership.key);
    const fault = world.dropReply(client, rewrite);

    await world.run(leadership.transferTo(await keyOf(world, 'c')));

    expect(fault.hasFired).toBe(true);
    expect(await writesUntilDeleted(world, leadership.key, header.revision + 1n)).toBe(1);
    expect(await client.election('e').leader()).toMatchObject({ value: 'c' });
    await (await c.elected).resign();
    await (await b.elected).resign();
  });

  // guarantees.md: atomic-transfer
  it('has no effect if it arrives after it was withdrawn', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    await candidate(world, 'b');
    const c = await candidate(world, 'c');
    const key = await keyOf(world, 'c');
    const fault = world.delayRequest(client, { ...rewrite, ms: 20_000, isSilent: true });
    const late = outcome(leadership.transferTo(key, { timeoutMs: 100 }));
    await world.advance(100);
    expect(await late).toBeInstanceOf(WaitTimeoutError);
    await world.advance(10_000);

    await world.advance(30_000);

    expect(fault.hasFired).toBe(true);
    expect(await transferTarget(world)).toBeUndefined();
    expect(leadership.isHeld()).toBe(true);
    expect((await candidatesOf(world))[0]).toBe('leader');
    c.stop.abort();
  });

  // guarantees.md: atomic-transfer
  it('does not fail over quota while its confirmation may still arrive', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    await candidate(world, 'b');
    await candidate(world, 'c');
    const key = await keyOf(world, 'c');
    const fault = world.delayRequest(client, { method: 'txn', nth: 2, ms: 20_000, isSilent: true });
    const transfer = outcome(leadership.transferTo(key));
    await world.advance(100);
    world.engine.noSpace = true;
    await world.advance(15_000);

    world.engine.noSpace = false;
    await world.advance(15_000);

    expect(fault.hasFired).toBe(true);
    expect(await transfer).not.toBeInstanceOf(Error);
    expect(await candidatesOf(world)).toEqual(['c', 'b']);
  });

  it('does not restore the leader if it arrives after the resignation', async () => {
    await using world = await World.open();
    const { client, leadership } = await leader(world);
    const b = await candidate(world, 'b');
    world.repeatRequest(client, { ...rewrite, ms: 20_000 });
    await world.run(leadership.transferTo(await keyOf(world, 'b')));

    await world.advance(30_000);

    expect(await candidatesOf(world)).toEqual(['b']);
    await (await b.elected).resign();
  });
});

describe('transferTo from within lead', () => {
  // guarantees.md: atomic-transfer
  // guarantees.md: one-leader-callback
  it('aborts the callback and resolves, and the leadership passes when the callback finishes', async () => {
    await using world = await World.open();
    const client = await world.client();
    let held: Leadership | undefined;
    let finish = (): void => {};
    const stop = new AbortController();
    let runs = 0;
    const leading = client.election('e').lead(
      async (leadership) => {
        runs++;
        held = leadership;
        await new Promise<void>((resolve) => (finish = resolve));
      },
      { signal: stop.signal },
    );
    await world.settle();
    const [b, c] = [await candidate(world, 'b'), await candidate(world, 'c')];
    const key = await keyOf(world, 'c');

    await held?.transferTo(key);

    expect(held?.signal.aborted).toBe(true);
    expect(held?.signal.reason).toMatchObject({ message: expect.stringContaining(key) as unknown });
    expect(held?.isHeld()).toBe(true);
    await world.advance(60_000);
    expect(await transferTarget(world)).toBe(key); // the target stays next, regardless of new candidates
    const high = await candidate(world, 'high', 9);
    expect((await candidatesOf(world)).slice(1, 2)).toEqual(['c']);
    finish();
    await world.settle();

    const next = await c.elected;
    await world.advance(5_000);
    expect(runs).toBe(1);
    expect(await ticketsOf(world, 'e')).toHaveLength(4); // the old leader campaigns again, behind the others
    await next.resign();
    await (await high.elected).resign();
    await (await b.elected).resign();
    await world.settle();
    expect(runs).toBe(2);
    stop.abort();
    finish();
    await leading;
  });

  it('is not reported as an error, even if the callback throws the abort reason', async () => {
    await using world = await World.open();
    const client = await world.client();
    const errors: unknown[] = [];
    const stop = new AbortController();
    const leading = client.election('e').lead(
      async (leadership) => {
        const b = await candidate(world, 'b');
        await leadership.transferTo(await keyOf(world, 'b'));
        void b.elected.then(() => stop.abort());
        leadership.signal.throwIfAborted();
      },
      { signal: stop.signal, onError: (error) => errors.push(error) },
    );

    await world.run(leading);

    expect(errors).toEqual([]);
    expect(await candidatesOf(world)).toEqual(['b']);
  });

  it('keeps the callback running and keeps the leadership if it fails', async () => {
    await using world = await World.open();
    const client = await world.client();
    const stop = new AbortController();
    const seen: unknown[] = [];
    const leading = client.election('e').lead(
      async (leadership) => {
        seen.push(await outcome(leadership.transferTo('nobody')));
        seen.push(leadership.isHeld(), leadership.signal.aborted);
        stop.abort();
      },
      { signal: stop.signal },
    );

    await world.run(leading);

    expect(seen).toEqual([expect.objectContaining({ code: 'NOT_FOUND' }), true, false]);
  });
});
