import { describe, expect, it } from 'vitest';
import type { Conclave, Election, Leadership } from '../../src/index.js';
import { type RequestTo, World } from '../../src/testing/index.js';
import { isTicketCreation, candidateValues, outcome } from './fixture.js';

const isYield = ({ then }: RequestTo<'txn'>): boolean =>
  then.some(({ kind }) => kind === 'remove') && then.some(({ kind }) => kind === 'put');
const isConfirmation = ({ then: [op] }: RequestTo<'txn'>): boolean => op?.kind === 'put' && op.ignoreLease;
const yielding = { method: 'txn', where: isYield } as const;
const confirmation = { method: 'txn', where: isConfirmation } as const;

/** Matches the confirmation of a transfer, and calls `react` when it is sent. */
function atConfirmation(react: () => void): typeof confirmation {
  return { method: 'txn', where: (request) => isConfirmation(request) && (react(), true) };
}

/** An election in which every candidate has its own client, and resigns as soon as it leads. */
class Fixture {
  readonly world: World;
  readonly client: Conclave;
  readonly election: Election;
  /** The values of the candidates that have led, in order. */
  readonly leaders: string[] = [];

  constructor(world: World, client: Conclave) {
    this.world = world;
    this.client = client;
    this.election = client.election('e');
  }

  static async open(world: World): Promise<[Fixture, Leadership]> {
    const fixture = new Fixture(world, await world.client());
    return [fixture, await fixture.election.campaign('leader')];
  }

  async join(value: string, priority = 0, client?: Conclave): Promise<Conclave> {
    client ??= await this.world.client();
    const leading = client.election('e').campaign(value, { priority });
    void outcome(leading.then((leadership) => (this.leaders.push(value), leadership.resign())));
    await this.world.advance(50);
    return client;
  }

  async keyOf(value: string): Promise<string> {
    return (await this.election.candidates()).find((each) => each.value === value)?.key ?? '';
  }
}

describe('candidates with equal priority', () => {
  // guarantees.md: candidate-order
  it('keep their order and yield once each, even if later ones are faster', async () => {
    await using world = await World.open();
    const [fixture] = await Fixture.open(world);
    for (const n of [1, 2, 3, 4]) world.latency(await fixture.join(`w${n}`), { requestMs: 10 - 2 * n });
    const before = world.revision;

    await fixture.join('high', 1);

    expect(await candidateValues(fixture.election)).toEqual(['leader', 'high', 'w1', 'w2', 'w3', 'w4']);
    expect(world.revision - before).toBe(6n); // a session, a ticket and four yields
  });

  it('keep their order if one of them joined behind the higher priority', async () => {
    await using world = await World.open();
    const [fixture] = await Fixture.open(world);
    world.lagWatches(await fixture.join('early'), 1_000);
    await fixture.join('high', 1);
    await fixture.join('late');
    await world.advance(3_000);

    expect(await candidateValues(fixture.election)).toEqual(['leader', 'high', 'early', 'late']);
  });

  // guarantees.md: candidate-order
  it('lead in order if the leader resigns while they are yielding', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    await fixture.join('w1');
    const slow = await fixture.join('w2');
    world.partition(slow, { refuses: true });
    await fixture.join('high', 1);
    expect(await candidateValues(fixture.election)).toEqual(['leader', 'w2', 'high', 'w1']);

    await leadership.resign();
    world.compact(); // it misses the states in which it was still waiting
    world.heal(slow);
    await world.advance(5_000);

    expect(fixture.leaders).toEqual(['high', 'w1', 'w2']);
  });

  // guarantees.md: candidate-order
  it('lead in order if one of them is first by the time it finds its ticket', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    const client = await fixture.join('w1');
    world.dropReply(client, { method: 'txn', where: isTicketCreation, isSilent: true });
    await fixture.join('w2', 0, client);
    await fixture.join('high', 1);
    expect(await candidateValues(fixture.election)).toEqual(['leader', 'w2', 'high', 'w1']);

    await leadership.resign();
    await world.advance(10_000);

    expect(fixture.leaders).toEqual(['high', 'w1', 'w2']);
  });
});

describe('a transfer', () => {
  // guarantees.md: atomic-transfer
  it('goes to a target whose yield is still in flight', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    const fault = world.delayRequest(await fixture.join('target'), { ...yielding, ms: 500, isSilent: true });
    await fixture.join('high', 5);
    expect(fault.hasFired).toBe(true);

    await leadership.transferTo(await fixture.keyOf('target'));
    await world.advance(2_000);

    expect(fixture.leaders).toEqual(['target', 'high']);
  });

  it('goes to a target that yields just before the confirmation', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    world.delayRequest(await fixture.join('target'), { ...yielding, ms: 200, isSilent: true });
    await fixture.join('high', 5);
    world.delayRequest(fixture.client, { ...confirmation, ms: 400, isSilent: true });

    await world.run(leadership.transferTo(await fixture.keyOf('target')));
    await world.advance(2_000);

    expect(fixture.leaders).toEqual(['target', 'high']);
  });

  it('accepts every key that its target has had', async () => {
    for (const yields of [0, 1, 2]) {
      await using world = await World.open();
      const [fixture, leadership] = await Fixture.open(world);
      await fixture.join('target');
      const keys = [await fixture.keyOf('target')];
      for (const priority of [1, 2]) {
        await fixture.join(`p${priority}`, priority);
        keys.push(await fixture.keyOf('target'));
      }
      expect(new Set(keys).size).toBe(3);

      await leadership.transferTo(keys[yields] ?? '');
      await world.advance(100);

      expect(fixture.leaders).toEqual(['target', 'p2', 'p1']);
    }
  });

  // guarantees.md: atomic-transfer
  it('that rejects does not change who leads next, even if the leader resigns immediately', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    await fixture.join('first');
    world.lagWatches(await fixture.join('second'), 1_000);
    const target = await fixture.join('target');
    world.partition(target, { refuses: true });

    const transfer = leadership.transferTo(await fixture.keyOf('target'), { timeoutMs: 100 });
    await expect(world.run(transfer)).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    await leadership.resign();
    await world.advance(1_500);
    expect(await candidateValues(fixture.election)).toEqual(['target', 'first', 'second']);
    world.compact();
    world.heal(target);
    await world.advance(10_000);

    expect(fixture.leaders).toEqual(['first', 'second', 'target']);
  });

  it('resolves if it is aborted while the response to its confirmation is lost', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    await fixture.join('first');
    await fixture.join('target');
    const stop = new AbortController();
    const fault = world.dropReply(
      fixture.client,
      atConfirmation(() => stop.abort()),
    );

    await world.run(leadership.transferTo(await fixture.keyOf('target'), { signal: stop.signal }));
    await world.advance(100);

    expect([fault.hasFired, stop.signal.aborted]).toEqual([true, true]);
    expect(fixture.leaders).toEqual(['target', 'first']);
  });

  it('confirms nothing after the leader has lost its ticket', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    const target = await fixture.join('target');
    world.lagWatches(target, 2_000);
    world.delayRequest(fixture.client, { ...confirmation, ms: 400, isSilent: true });
    const transfer = outcome(leadership.transferTo(await fixture.keyOf('target')));
    await world.advance(100);

    await world.store.remove(leadership.key);

    expect(await world.run(transfer)).toMatchObject({ code: 'HOLD_LOST' });
  });

  it('rejects and keeps the leadership if etcd runs out of space before the confirmation', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    await fixture.join('target');
    world.delayRequest(fixture.client, {
      ...atConfirmation(() => (world.engine.noSpace = true)),
      ms: 1,
      isSilent: true,
    });

    const transfer = leadership.transferTo(await fixture.keyOf('target'));

    await expect(world.run(transfer)).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    expect(leadership.isHeld()).toBe(true);
    world.engine.noSpace = false;
  });

  it('cannot be redirected once it has succeeded', async () => {
    await using world = await World.open();
    const fixture = new Fixture(world, await world.client());
    const stop = new AbortController();
    const outcomes: unknown[] = [];
    const work = async (leadership: Leadership): Promise<void> => {
      await world.sleep(fixture.client, 1_000);
      const keys = [await fixture.keyOf('b'), await fixture.keyOf('a'), await fixture.keyOf('b')];
      outcomes.push(...(await Promise.all(keys.map((key) => outcome(leadership.transferTo(key))))));
      stop.abort();
    };
    const leading = fixture.election.lead(work, { signal: stop.signal });
    await world.settle();
    await fixture.join('a');
    await fixture.join('b');

    await world.run(leading);
    await world.advance(100);

    expect(outcomes).toMatchObject([undefined, { code: 'CONFLICT' }, undefined]);
    expect(fixture.leaders).toEqual(['b', 'a']);
  });

  it.for(['signal', 'close'])('succeeds in a callback that was stopped by %s', async (cause) => {
    await using world = await World.open();
    const fixture = new Fixture(world, await world.client());
    const stop = new AbortController();
    let isTransferred = false;
    const work = async (leadership: Leadership): Promise<void> => {
      while (!leadership.signal.aborted) await world.sleep(fixture.client, 10);
      await leadership.transferTo(await fixture.keyOf('target'));
      isTransferred = true;
    };
    const leading = outcome(fixture.election.lead(work, { signal: stop.signal }));
    await world.settle();
    await fixture.join('first');
    await fixture.join('target');

    if (cause === 'close') void fixture.client.close();
    else stop.abort();
    await world.run(leading);
    await world.advance(100);

    expect(isTransferred).toBe(true);
    expect(fixture.leaders).toEqual(['target', 'first']);
  });
});

describe('a value that is rejected', () => {
  it('as too large causes no request', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    const before = world.calls(fixture.client).length;
    const large = 'x'.repeat(2_000_000);

    await expect(leadership.proclaim(large)).rejects.toThrow(
      /election "e": the value is at least 2000002 bytes/,
    );
    await expect(fixture.client.election('other').campaign(large)).rejects.toThrow(RangeError);

    expect(world.calls(fixture.client)).toHaveLength(before);
  });

  it('by etcd is not written by a later transfer', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    world.partition(await fixture.join('stalled'));
    await fixture.join('target');
    world.engine.noSpace = true;
    await expect(world.run(leadership.proclaim('rejected'))).rejects.toMatchObject({
      code: 'RESOURCE_EXHAUSTED',
    });
    world.engine.noSpace = false;

    await world.run(outcome(leadership.transferTo(await fixture.keyOf('target'), { timeoutMs: 100 })));

    expect([leadership.value, (await fixture.election.leader())?.value]).toEqual(['leader', 'leader']);
  });
});

describe('many candidates in one process', () => {
  it('yield at most twice each if they join together in the worst order', async () => {
    await using world = await World.open();
    const [fixture, leadership] = await Fixture.open(world);
    const client = await fixture.join('p0');
    const priorities = Array.from({ length: 30 }, (_, i) => i + 1);
    world.lagWatches(client, 100);
    const before = world.revision;
    for (const priority of priorities)
      void outcome(client.election('e').campaign(`p${priority}`, { priority }));
    await world.advance(60_000);

    expect(await candidateValues(fixture.election)).toEqual([
      'leader',
      ...[0, ...priorities].reverse().map((p) => `p${p}`),
    ]);
    expect(Number(world.revision - before)).toBeLessThanOrEqual(3 * priorities.length); // a ticket and two yields
    expect(leadership.isHeld()).toBe(true);
  });
});
