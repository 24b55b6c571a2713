import { describe, expect, it } from 'vitest';
import { ConflictError, SessionLostError, WaitTimeoutError } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { isTicketCreation, candidateValues, Observer, outcome, ticketsOf, warm } from './fixture.js';

const ticketCreation = { method: 'txn', where: isTicketCreation } as const;

describe('a candidate', () => {
  // guarantees.md: lost-candidate
  it('rejects immediately if its lease is revoked while it waits behind the leader', async () => {
    await using world = await World.open();
    const [leader, dead] = [await world.client(), await world.client()];
    await using leadership = await leader.election('e').campaign('a');
    const waiting = outcome(dead.election('e').campaign('b'));
    await world.settle();

    await world.expireSession(dead);

    expect(await waiting).toMatchObject({ code: 'SESSION_LOST', reason: 'revoked' });
    expect(leadership.isHeld()).toBe(true);
    expect(await candidateValues(leader.election('e'))).toEqual(['a']);
  });

  // guarantees.md: lost-candidate
  it('is never elected after its lease is revoked, even if the leader resigns before it notices', async () => {
    await using world = await World.open();
    const [leader, dead, last] = [await world.client(), await world.client(), await world.client()];
    const observer = new Observer(last.election('e'));
    const leadership = await leader.election('e').campaign('a');
    const waiting = outcome(dead.election('e').campaign('b'));
    await world.settle();
    const next = last.election('e').campaign('c');
    await world.settle();
    world.partition(dead); // it does not learn that its session has ended
    await world.expireSession(dead);

    await leadership.resign();
    await (await next).resign();
    world.heal(dead);
    await world.advance(1_000);

    expect(await waiting).toBeInstanceOf(SessionLostError);
    expect(observer.values).not.toContain('b');
    await observer.stop();
  });

  // guarantees.md: lost-candidate
  it('rejects at its own session deadline if etcd is unreachable, regardless of the leader', async () => {
    await using world = await World.open();
    const leader = await world.client({ sessionTtlMs: 60_000 });
    const partitioned = await world.client({ sessionTtlMs: 3_000 });
    await using leadership = await leader.election('e').campaign('a');
    const waiting = outcome(partitioned.election('e').campaign('b'));
    await world.settle();

    world.partition(partitioned);
    await world.advance(3_000);

    expect(await waiting).toMatchObject({ code: 'SESSION_LOST', reason: 'expired' });
    expect(leadership.isHeld()).toBe(true);
  });

  it('rejects if its ticket is deleted, and is not elected when the leader resigns', async () => {
    await using world = await World.open();
    const [leader, other] = [await world.client(), await world.client()];
    const leadership = await leader.election('e').campaign('a');
    const waiting = outcome(other.election('e').campaign('b'));
    await world.settle();
    const [, mine] = await other.election('e').candidates();
    world.lagWatches(other, 1_000); // it sees both tickets disappear together

    await world.store.remove(mine?.key ?? '');
    await leadership.resign();
    await world.advance(2_000);

    expect(await waiting).toBeInstanceOf(ConflictError);
  });

  // guarantees.md: lost-candidate
  it('is not elected if it resumes at the front of the wait queue after its deadline', async () => {
    await using world = await World.open();
    const [leader, stopped] = [await world.client({ sessionTtlMs: 60_000 }), await world.client()];
    const leadership = await leader.election('e').campaign('a');
    const waiting = outcome(stopped.election('e').campaign('b'));
    await world.settle();

    world.pause(stopped);
    await leadership.resign(); // its ticket is now the oldest, and etcd still considers its lease alive
    await world.advance(13_000);
    expect(await ticketsOf(world, 'e')).toHaveLength(1);
    world.resume(stopped);
    await world.advance(1_000);

    expect(await waiting).toMatchObject({ code: 'SESSION_LOST', reason: 'stalled' });
  });

  it('whose session is in doubt is elected only after a renewal succeeds', async () => {
    await using world = await World.open();
    const [leader, other] = [await world.client(), await world.client()];
    const leadership = await leader.election('e').campaign('a');
    const waiting = other.election('e').campaign('b');
    let isElected = false;
    void waiting.then(() => (isElected = true));
    await world.settle();
    world.jumpWall(other, 3_600_000);
    world.latency(other, { requestMs: 300 });

    await leadership.resign();
    await world.advance(200);
    expect(isElected).toBe(false);
    await world.advance(1_000);

    const next = await waiting;
    expect(next.isHeld()).toBe(true);
    await world.run(next.resign());
  });

  // guarantees.md: leader-crash
  it('is elected when the lease of a crashed leader expires, and keeps its position across an etcd leader change', async () => {
    await using world = await World.open();
    const [crashed, next, last] = [await world.client(), await world.client(), await world.client()];
    const leadership = await crashed.election('e').campaign('a');
    const second = next.election('e').campaign('b');
    await world.settle();
    const third = last.election('e').campaign('c');
    await world.settle();
    world.crash(crashed);
    await world.advance(5_000);
    world.leaderChange();
    world.breakStreams(next, 'watch');

    await world.advance(16_000);

    const elected = await second;
    expect(elected.fencingToken).toBeGreaterThan(leadership.fencingToken);
    await elected.resign();
    await (await third).resign();
  });

  // guarantees.md: election-compaction
  it('is elected even if its watch is compacted or lags', async () => {
    await using world = await World.open();
    const leader = await world.client({ sessionTtlMs: 60_000 });
    const cut = await world.client({ sessionTtlMs: 60_000 });
    const late = await world.client({ sessionTtlMs: 60_000 });
    const first = await leader.election('e').campaign('a');
    const second = cut.election('e').campaign('b');
    await world.settle();
    const third = late.election('e').campaign('c');
    await world.settle();
    world.partition(cut, { refuses: true });
    world.lagWatches(late, 700);
    await first.resign();
    await world.store.put('elsewhere', 'x');
    world.compact();

    world.heal(cut);
    await world.advance(5_000);
    const elected = await second;
    expect(elected.isHeld()).toBe(true);
    await elected.resign();
    await world.advance(1_000);

    await (await third).resign();
  });

  it('is created for each task of a process, and the tasks lead sequentially', async () => {
    await using world = await World.open();
    const client = await world.client();
    const first = await client.election('e').campaign('a');
    const waiting = client.election('e').campaign('b');
    await world.settle();
    expect(await candidateValues(client.election('e'))).toEqual(['a', 'b']);

    await first.resign();
    await (await waiting).resign();
  });

  it('names the leader on timeout and leaves the wait queue', async () => {
    await using world = await World.open();
    const leader = await world.client({ holder: 'the-leader' });
    const other = await world.client();
    await using leadership = await leader.election('e').campaign('a');
    const waiting = outcome(other.election('e').campaign('b', { timeoutMs: 3_000 }));

    await world.advance(3_000);

    const error = await waiting;
    expect(error).toBeInstanceOf(WaitTimeoutError);
    expect(String(error)).toContain('the-leader');
    await world.settle();
    expect(await candidateValues(leader.election('e'))).toEqual([leadership.value]);
  });
});

describe("the request that creates a candidate's ticket", () => {
  it('is recovered if its response is lost, and the candidate is elected', async () => {
    await using world = await World.open();
    const client = await warm(world);
    const fault = world.dropReply(client, ticketCreation);

    await using leadership = await world.run(client.election('e').campaign('a'));

    expect(fault.hasFired).toBe(true);
    expect(leadership.isHeld()).toBe(true);
    expect(await ticketsOf(world, 'e')).toHaveLength(1);
  });

  it('creates no second candidate if it arrives late, either before or after the resignation', async () => {
    await using world = await World.open();
    const client = await warm(world, { sessionTtlMs: 60_000 });
    const [kept, given] = [client.election('kept'), client.election('given')];
    world.delayRequest(client, { ...ticketCreation, ms: 20_000 });
    await using leadership = await world.run(kept.campaign('a'));
    world.delayRequest(client, { ...ticketCreation, ms: 20_000 });
    await (await world.run(given.campaign('a'))).resign();

    await world.advance(30_000);

    expect(await candidateValues(kept)).toEqual([leadership.value]);
    expect(await ticketsOf(world, 'given')).toEqual([]);
  });

  it('leaves no candidate if it is aborted in flight', async () => {
    await using world = await World.open();
    const client = await warm(world);
    world.delayRequest(client, { ...ticketCreation, ms: 8_000, isSilent: true });
    const stop = new AbortController();
    const waiting = outcome(client.election('e').campaign('a', { signal: stop.signal }));
    await world.settle();

    stop.abort('enough');

    expect(await waiting).toBe('enough');
    await world.advance(30_000);
    expect(await ticketsOf(world, 'e')).toEqual([]);
  });

  it('writes no ticket behind a leader if the timeout is 0', async () => {
    await using world = await World.open();
    const [leader, other] = [await world.client(), await world.client()];
    await using leadership = await leader.election('e').campaign('a');
    const before = world.revision;

    expect(await outcome((await warm(world)).election('e').campaign('b', { timeoutMs: 0 }))).toBeInstanceOf(
      WaitTimeoutError,
    );

    expect(leadership.isHeld()).toBe(true);
    expect(await candidateValues(other.election('e'))).toEqual(['a']);
    expect(world.revision).toBe(before + 3n); // the new client's session and its warm-up
  });
});

describe('a resignation', () => {
  it('succeeds without reporting a loss if its response is lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    const leadership = await client.election('e').campaign('a');
    world.dropReply(client, { method: 'txn' });

    await world.run(leadership.resign());

    expect(await ticketsOf(world, 'e')).toEqual([]);
  });

  it('does not remove a newer leader if it arrives late', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const leadership = await client.election('e').campaign('a');
    world.delayRequest(client, { method: 'txn', ms: 20_000 });
    await world.run(leadership.resign());
    await using next = await client.election('e').campaign('b');

    await world.advance(30_000);

    expect(next.isHeld()).toBe(true);
    expect(await candidateValues(client.election('e'))).toEqual(['b']);
  });

  it('rejects if the leadership is already lost, but disposal does not', async () => {
    await using world = await World.open();
    const client = await world.client();
    const leadership = await client.election('e').campaign('a');
    await world.expireSession(client);

    expect(await outcome(leadership.resign())).toMatchObject({ code: 'HOLD_LOST' });
    await leadership[Symbol.asyncDispose]();
  });
});

describe('a leader', () => {
  // guarantees.md: leader-crash
  it('is notified of its loss before the next leader is elected', async () => {
    await using world = await World.open();
    const [cut, other] = [await world.client({ sessionTtlMs: 5_000 }), await world.client()];
    const leadership = await cut.election('e').campaign('a');
    const lostAt: number[] = [];
    leadership.signal.addEventListener('abort', () => lostAt.push(world.now()));
    const electedAt: number[] = [];
    const next = other.election('e').campaign('b');
    void next.then(() => electedAt.push(world.now()));
    await world.settle();

    world.partition(cut);
    await world.advance(10_000);

    expect(lostAt[0]).toBeLessThan(electedAt[0] ?? 0);
    expect(await outcome(leadership.commit([]))).toMatchObject({ code: 'HOLD_LOST' });
    await (await next).resign();
  });
});

it("a campaign that times out names the leader and the leader's fencing token", async () => {
  await using world = await World.open();
  await using leadership = await (await world.client({ holder: 'billing' })).election('e').campaign('a');
  const late = outcome((await world.client()).election('e').campaign('b', { timeoutMs: 1_000 }));

  expect(await world.run(late)).toMatchObject({
    code: 'WAIT_TIMEOUT',
    message: expect.stringMatching(`billing.* ${leadership.fencingToken}$`) as unknown,
  });
});
