import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, type WaitOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { fullAfter, isExchange, opened, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { arrivals, isEntry, isProposal } from '../parties.js';

const ttlMs = 60_000;

describe.each(arrivals)('a %s barrier over quota', (kind, arriveAt) => {
  async function clients(world: World): Promise<[Conclave, Conclave, Conclave]> {
    return [await opened(world, ttlMs), await opened(world, ttlMs), await opened(world, ttlMs)];
  }
  const arrive = (client: Conclave, parties: number, options?: WaitOptions): Promise<unknown> =>
    outcome(arriveAt(client, parties, options));

  // guarantees.md: barrier-outage
  it('lets parties give up immediately, and their close does not break the round', async () => {
    await using world = await World.open();
    const [a, b, c] = await clients(world);
    const stop = new AbortController();
    const waiting = watched(world, arrive(c, 4));
    const [aborted, closed] = [arrive(a, 4, { signal: stop.signal }), arrive(b, 4)];
    await world.settle();
    world.engine.noSpace = true;

    stop.abort('enough');
    expect(await world.run(aborted, { limitMs: 100 })).toBe('enough');
    await world.run(Promise.all([a.close(), b.close()]), { limitMs: 100 });

    expect(await closed).toMatchObject({ code: 'CLOSED' });
    world.engine.noSpace = false;
    const more = [arrive(c, 4), arrive(c, 4)];
    await world.advance(2_000);
    expect(waiting.isResolved).toBe(false);
    await world.run(Promise.all([...more, arrive(c, 4)]));
    expect(await waiting.promise).toMatchObject({ index: 0 });
  });

  it('rejects a delayed proposal that counts a party that gave up', async () => {
    await using world = await World.open();
    const [a, b] = await clients(world);
    const stop = new AbortController();
    const aborted = arrive(a, 2, { signal: stop.signal });
    await world.settle();
    world.delayRequest(b, { method: 'txn', where: isProposal, ms: 1_000, isSilent: true });
    const waiting = watched(world, arrive(b, 2));
    await world.advance(10);
    world.engine.noSpace = true;

    stop.abort('enough');

    expect(await world.run(aborted)).toBe('enough');
    world.engine.noSpace = false;
    await world.advance(3_000);
    expect(waiting.isResolved).toBe(false);
    await world.run(Promise.all([waiting.promise, arrive(a, 2)]));
  });

  it('can record a withdrawal from the first arrival on', async () => {
    await using world = await World.open();
    const client = await opened(world, ttlMs);
    void arrive(client, 2);
    await world.settle();
    const { kvs } = await world.store.get(prefix(`conclave/${kind}-barrier/b/`));
    const [ticket, withdrawal] = kvs.map(({ createRevision }) => createRevision);
    expect(withdrawal).toBe(ticket);
  });

  it('detects crashes again once there is space', async () => {
    await using world = await World.open();
    const [a, b, c] = await clients(world);
    const [waiting] = [arrive(a, 4), arrive(b, 4), arrive(c, 4, { timeoutMs: 100 })];
    await world.settle();
    world.engine.noSpace = true;
    await world.advance(1_000);
    world.engine.noSpace = false;
    await world.advance(1_000);

    await world.expireSession(b);

    expect(await world.run(waiting)).toMatchObject({ code: 'BROKEN_BARRIER', party: 'client-2' });
  });

  // guarantees.md: barrier-outage
  it('counts the arrival that exceeds the quota', async () => {
    await using world = await World.open();
    const [a, b] = await clients(world);
    const first = arrive(a, 2);
    await world.settle();
    fullAfter(world, (request) => isEntry(request) && (world.engine.noSpace = true));
    const second = watched(world, arrive(b, 2));
    await world.advance(1_000);
    expect(second.isResolved).toBe(false);

    world.engine.noSpace = false;

    expect(await world.run(Promise.all([first, second.promise]))).toMatchObject([{ index: 0 }, { index: 1 }]);
  });

  it('is not broken if the arrival that exceeds the quota gives up', async () => {
    await using world = await World.open();
    const [a, b] = await clients(world);
    const waiting = arrive(a, 3);
    await world.settle();
    fullAfter(world, (request) => isEntry(request) && (world.engine.noSpace = true));

    expect(await world.run(arrive(b, 3, { timeoutMs: 100 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });

    world.engine.noSpace = false;
    await world.advance(1_000);
    await world.run(Promise.all([arrive(b, 3), arrive(b, 3)]));
    expect(await waiting).toMatchObject({ index: 0 });
  });

  it('is not broken by an arrival whose ticket etcd refuses to read', async () => {
    await using world = await World.open();
    const [a, b, c] = await clients(world);
    const waiting = arrive(a, 3);
    await world.settle();
    world.dropReply(b, { method: 'txn', where: isEntry, isSilent: true });
    const denied = arrive(b, 3);
    await world.settle();
    world.deny(b, `conclave/${kind}-barrier/`);
    expect(await world.run(denied)).toMatchObject({ code: 'AUTH' });

    world.engine.noSpace = true;
    world.allow(b);
    await world.advance(5_000);
    world.engine.noSpace = false;

    await world.run(Promise.all([arrive(c, 3), arrive(c, 3)]));
    expect(await waiting).toMatchObject({ index: 0 });
  });

  it.each(['waits', 'has an id', 'aborts', 'closes'])(
    'lets a party that %s pass if its round trips before it gets the quota error',
    async (how) => {
      await using world = await World.open();
      const [a, b] = await clients(world);
      const stop = new AbortController();
      const first = arrive(a, 2);
      await world.settle();
      fullAfter(world, isEntry);
      world.delayReply(b, { method: 'txn', where: isEntry, ms: 1_000 });
      const options = { signal: stop.signal, ...(how === 'has an id' && { id: 'b' }) };
      const second = arrive(b, 2, options);
      expect(await world.run(first, { limitMs: 500 })).toMatchObject({ index: 0 });

      if (how === 'aborts') stop.abort('enough');
      if (how === 'closes') void b.close();

      expect(await world.run(second)).toMatchObject({ index: 1 });
    },
  );
});

// guarantees.md: barrier-outage
it('a party that stops waiting to leave while etcd is over quota breaks the round', async () => {
  await using world = await World.open();
  const barrier = (await opened(world, ttlMs)).doubleBarrier('b', { parties: 2 });
  const [mine, theirs] = await world.run(Promise.all([barrier.enter(), barrier.enter()]));
  const leaving = outcome(mine.leave({ timeoutMs: 100 }));
  await world.settle();
  world.engine.noSpace = true;

  expect(await world.run(leaving, { limitMs: 5_200 })).toMatchObject({ code: 'WAIT_TIMEOUT' });

  await world.settle();
  world.engine.noSpace = false;
  expect(await world.run(outcome(theirs.leave()))).toMatchObject({ code: 'BROKEN_BARRIER', key: mine.key });
});

// guarantees.md: barrier-outage
it('a party whose own departure exceeds the quota has left, and gets its outcome once there is space', async () => {
  await using world = await World.open();
  const parties = [await opened(world, ttlMs), await opened(world, ttlMs)];
  const [mine, theirs] = await world.run(
    Promise.all(parties.map((client) => client.doubleBarrier('b', { parties: 2 }).enter())),
  );
  const first = theirs!.leave();
  await world.advance(1_000);
  fullAfter(world, (request) => isExchange(request) && (world.engine.noSpace = true));
  const second = watched(world, mine!.leave());
  await world.advance(10_000);
  expect(second.isResolved).toBe(false);

  world.engine.noSpace = false;
  expect(await world.run(Promise.all([first, second.promise]))).toEqual([undefined, undefined]);
});
