import { describe, expect, it } from 'vitest';
import { type Conclave, type Leadership, put } from '../../src/index.js';
import { type RequestTo, World } from '../../src/testing/index.js';
import { candidateValues, outcome } from './fixture.js';

/** Matches a transaction that requeues a candidate: it deletes the old ticket and creates a new one. */
function isRequeue({ then }: RequestTo<'txn'>): boolean {
  return then.some(({ kind }) => kind === 'remove') && then.some(({ kind }) => kind === 'put');
}

const requeue = { method: 'txn', where: isRequeue } as const;

/** Creates a leader, then one candidate for each priority, in the given order. */
async function startCandidates(
  world: World,
  ...priorities: readonly (number | undefined)[]
): Promise<{ clients: readonly Conclave[]; leadership: Leadership; waiting: readonly Promise<unknown>[] }> {
  const leader = await world.client({ sessionTtlMs: 60_000 });
  const leadership = await leader.election('e').campaign('leader');
  const clients: Conclave[] = [];
  const waiting: Promise<unknown>[] = [];
  for (const priority of priorities) {
    const client = await world.client({ sessionTtlMs: 60_000 });
    clients.push(client);
    const options = priority === undefined ? {} : { priority };
    // The tests check only the order in which the candidates lead.
    waiting.push(outcome(client.election('e').campaign(`p${priority}`, options)));
    await world.settle();
  }
  return { clients: [leader, ...clients], leadership, waiting };
}

async function candidatesOf(world: World): Promise<readonly string[]> {
  return candidateValues((await world.client()).election('e'));
}

describe('priority', () => {
  // guarantees.md: no-preemption
  it('overtakes waiting candidates with a lower priority, but never the leader', async () => {
    await using world = await World.open();
    const { leadership, waiting } = await startCandidates(world, undefined, 0, -1, 5);

    expect((await candidatesOf(world)).slice(0, 2)).toEqual(['leader', 'p5']);
    expect(leadership.isHeld()).toBe(true);
    await leadership.resign();
    expect(await waiting[3]).toMatchObject({ value: 'p5' });
  });

  it('orders candidates regardless of their order of arrival', async () => {
    await using world = await World.open();
    const { leadership } = await startCandidates(world, 3, 1, 4, 1.5, 9, 2, 6);

    expect(await candidatesOf(world)).toEqual(['leader', 'p9', 'p6', 'p4', 'p3', 'p2', 'p1.5', 'p1']);
    await leadership.resign();
  });

  it('requeues no ticket if all priorities are equal', async () => {
    await using world = await World.open();
    const { clients } = await startCandidates(world, 5, 5, 5);

    expect(await candidatesOf(world)).toEqual(['leader', 'p5', 'p5', 'p5']);
    const candidates = await (await world.client()).election('e').candidates();
    const tokens = candidates.map(({ fencingToken }) => fencingToken);
    expect(tokens).toEqual([...tokens].sort((a, b) => (a < b ? -1 : 1)));
    for (const client of clients) {
      const txns = world.calls(client).filter(({ method }) => method === 'txn');
      expect(txns).toHaveLength(2); // the session's key, and the ticket
    }
  });

  // guarantees.md: no-preemption
  it('costs one write per candidate that yields, and causes no further writes', async () => {
    await using world = await World.open();
    await startCandidates(world, 0, 0, 0, 0, 0);
    const before = world.revision;
    const high = await world.client({ sessionTtlMs: 60_000 });
    const waiting = outcome(high.election('e').campaign('high', { priority: 1 }));
    await world.settle();
    const after = world.revision;
    expect(after - before).toBe(7n); // its session, its ticket, and five requeued tickets

    await world.advance(300_000);

    expect(world.revision).toBe(after + 1n); // the leader records heldSince
    expect((await candidatesOf(world)).slice(0, 2)).toEqual(['leader', 'high']);
    await Promise.all([high.close(), waiting]);
  });

  it('causes no further writes after many candidates arrive in the worst order', async () => {
    await using world = await World.open();
    const priorities = Array.from({ length: 12 }, (_, i) => i);
    const before = world.revision;
    await startCandidates(world, ...priorities);
    // At most one write per pair of candidates, in addition to the sessions and the tickets.
    expect(Number(world.revision - before)).toBeLessThanOrEqual(2 * 13 + (12 * 11) / 2);
    const after = world.revision;

    await world.advance(300_000);

    expect(world.revision).toBe(after + 1n); // the leader records heldSince
    expect(await candidatesOf(world)).toEqual(['leader', ...priorities.reverse().map((p) => `p${p}`)]);
  });

  // guarantees.md: no-preemption
  it('never makes a leader yield, even one that has not yet noticed its election', async () => {
    await using world = await World.open();
    const { clients, leadership, waiting } = await startCandidates(world, 0);
    const [, low] = clients;
    world.lagWatches(low as Conclave, 2_000);
    await leadership.resign();
    const high = await world.client();
    const next = outcome(high.election('e').campaign('high', { priority: 1 }));
    await world.advance(5_000);

    expect(await waiting[0]).toMatchObject({ value: 'p0' });
    expect(await candidatesOf(world)).toEqual(['p0', 'high']);
    await Promise.all([high.close(), next]);
  });

  it('is preserved when a candidate yields', async () => {
    await using world = await World.open();
    const { clients } = await startCandidates(world, 1, 2);
    const candidates = await clients[0]?.election('e').candidates();
    expect(candidates?.map(({ value, priority }) => [value, priority])).toEqual([
      ['leader', undefined],
      ['p2', 2],
      ['p1', 1],
    ]);
  });

  it.each([
    ['from another application', 'not ours'],
    ['from a newer version', '{"v":2,"priority":9}'],
    ['that is malformed', '{"v":1,"priority":"9"}'],
  ])('in a ticket %s does not make a candidate yield or fail', async (_, text) => {
    await using world = await World.open();
    world.allowKeys('conclave/election/e/zz');
    const { leadership, waiting } = await startCandidates(world, 0);
    world.engine.execute('put', put('conclave/election/e/zz', text));
    await world.advance(1_000);
    const before = world.revision;

    await leadership.resign();

    expect(await waiting[0]).toMatchObject({ value: 'p0' });
    expect(world.revision).toBe(before + 1n);
  });

  it('is ignored in an election by path, where values are opaque', async () => {
    await using world = await World.open();
    const place = { path: 'go/e' };
    const [one, two, three] = [await world.client(), await world.client(), await world.client()];
    const leadership = await one.election(place).campaign('a');
    const second = two.election(place).campaign('b');
    await world.settle();
    const third = three.election(place).campaign('{"v":1,"priority":9}');
    await world.settle();

    expect(await candidateValues(one.election(place))).toEqual(['a', 'b', '{"v":1,"priority":9}']);
    await leadership.resign();
    await (await second).resign();
    await (await third).resign();
  });

  it.each([
    ['another application', 'not ours'],
    ['a newer version', '{"v":2,"transferTo":"x"}'],
  ])('does not overtake a ticket written by %s', async (_, text) => {
    await using world = await World.open();
    const client = await world.client();
    world.engine.execute('put', put('conclave/election/e/0', text));
    const waiting = client.election('e').campaign('a', { priority: 9 });
    await world.advance(60_000);
    expect((await client.election('e').leader())?.value).toBe(text);

    await world.store.remove('conclave/election/e/0');

    await (await waiting).resign();
  });
});

describe('a candidate that yields', () => {
  it('has one ticket, behind the other candidate, if the response is lost', async () => {
    await using world = await World.open();
    const { clients, leadership, waiting } = await startCandidates(world, 0);
    const low = clients[1] as Conclave;
    const fault = world.dropReply(low, requeue);
    const high = await world.client({ sessionTtlMs: 60_000 });
    const next = high.election('e').campaign('high', { priority: 1 });
    await world.advance(2_000);

    expect(fault.hasFired).toBe(true);
    expect(await candidatesOf(world)).toEqual(['leader', 'high', 'p0']);
    await leadership.resign();
    await (await next).resign();
    expect(await waiting[0]).toMatchObject({ value: 'p0' });
  });

  it('has one ticket if a duplicate request arrives late', async () => {
    await using world = await World.open();
    const { clients, leadership, waiting } = await startCandidates(world, 0);
    const low = clients[1] as Conclave;
    const fault = world.delayRequest(low, { ...requeue, ms: 20_000 });
    const high = await world.client({ sessionTtlMs: 60_000 });
    const next = high.election('e').campaign('high', { priority: 1 });
    await world.advance(2_000);
    await leadership.resign();
    await (await next).resign();
    const elected = (await waiting[0]) as Leadership;
    await elected.resign();

    await world.advance(30_000);

    expect(fault.hasFired).toBe(true);
    expect(await candidatesOf(world)).toEqual([]);
  });

  it('leaves no ticket if it is aborted while the request is in flight', async () => {
    await using world = await World.open();
    const [leader, low, high] = [await world.client(), await world.client(), await world.client()];
    await using leadership = await leader.election('e').campaign('leader');
    const stop = new AbortController();
    const waiting = outcome(low.election('e').campaign('low', { signal: stop.signal }));
    await world.settle();
    world.delayReply(low, { ...requeue, ms: 1_000 });
    const stopHigh = new AbortController();
    const next = outcome(high.election('e').campaign('high', { priority: 1, signal: stopHigh.signal }));
    await world.settle();

    stop.abort('enough');
    expect(await waiting).toBe('enough');
    await world.advance(5_000);

    expect(await candidatesOf(world)).toEqual([leadership.value, 'high']);
    stopHigh.abort('enough');
    await next;
  });

  // guarantees.md: election-quota
  it('rejects and leaves no ticket if etcd is over quota', async () => {
    await using world = await World.open();
    const { clients, leadership, waiting } = await startCandidates(world, 0);
    world.lagWatches(clients[1] as Conclave, 100);
    const high = await world.client({ sessionTtlMs: 60_000 });
    const next = high.election('e').campaign('high', { priority: 1 });
    await world.advance(50);
    world.engine.noSpace = true;
    await world.advance(2_000);

    expect(await waiting[0]).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    world.engine.noSpace = false;
    await world.advance(10_000);
    expect(await candidatesOf(world)).toEqual(['leader', 'high']);
    await leadership.resign();
    await (await next).resign();
  });

  it('rejects and is not elected if its session is lost', async () => {
    await using world = await World.open();
    const { clients, leadership, waiting } = await startCandidates(world, 0);
    const low = clients[1] as Conclave;
    world.latency(low, { requestMs: 50 });
    const high = await world.client();
    const next = high.election('e').campaign('high', { priority: 1 });
    await world.advance(10); // the yield is in flight
    world.lagWatches(low, 200);
    world.stalledLeaderRevokes(low);
    await world.advance(5_000);

    expect(await waiting[0]).toMatchObject({ code: 'SESSION_LOST' });
    expect(await candidatesOf(world)).toEqual(['leader', 'high']);
    await leadership.resign();
    await (await next).resign();
  });
});
