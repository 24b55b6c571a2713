import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import type { ArrivalOptions, BarrierEntry, Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { isExchange, networkFaults, opened } from '../../lock/wait-queues.js';
import { doubleAt, keysBelow } from '../parties.js';

const oops = new Error('the password is hunter2');
const broken = {
  code: 'BROKEN_BARRIER',
  party: 'client-1',
  message: expect.stringMatching(/^(?!.*hunter2).* threw an error/) as unknown,
};

async function open() {
  const world = await World.open({ trace: false });
  const clients = [await opened(world, 60_000), await opened(world, 60_000), await opened(world, 60_000)];
  const run = (client: Conclave, work: (entry: BarrierEntry) => unknown, options?: ArrivalOptions) =>
    outcome(client.doubleBarrier('b', { parties: 3 }).run(work, options));
  return {
    world,
    clients: clients as [Conclave, Conclave, Conclave],
    run,
    succeeds: (client: Conclave, ms: number) => run(client, () => world.sleep(client, ms)),
    throws: (client: Conclave, ms: number, options?: ArrivalOptions) =>
      run(client, () => world.sleep(client, ms).then(() => Promise.reject(oops)), options),
    /** Asserts that no key remains, and that the next round completes. */
    async expectClean(): Promise<void> {
      await world.advance(30_000);
      expect(await keysBelow(world, doubleAt('b'))).toEqual([]);
      expect(await world.run(Promise.all(clients.map((client) => run(client, () => 1))))).toEqual([1, 1, 1]);
    },
    [Symbol.asyncDispose]: () => world[Symbol.asyncDispose](),
  };
}

// guarantees.md: round-closed
describe('a party of a double barrier whose function throws', () => {
  it.each([
    ['first', 10],
    ['between the others', 150],
    ['at the same time as another party', 200],
    ['last', 300],
  ])('breaks the round if it leaves %s', async (_, ms) => {
    await using party = await open();
    const [a, b, c] = party.clients;
    const calls = [party.throws(a, ms, { id: 'a' }), party.succeeds(b, 100), party.succeeds(c, 200)];

    expect(await party.world.run(Promise.all(calls))).toMatchObject([oops, broken, broken]);
    await party.expectClean();
  });

  it('breaks the round for the other parties of its process', async () => {
    await using party = await open();
    const [a] = party.clients;
    const calls = [party.succeeds(a, 100), party.throws(a, 100), party.succeeds(a, 100)];

    expect(await party.world.run(Promise.all(calls))).toMatchObject([broken, oops, broken]);
    await party.expectClean();
  });

  it.each([
    ['before', 10],
    ['after', 200],
  ])('keeps retrying parties in step if it leaves %s a party that succeeds', async (_, ms) => {
    await using party = await open();
    const [a, b, c] = party.clients;
    const retried = async (client: Conclave, first: Promise<unknown>) => [
      await first,
      await party.run(client, () => 1, { timeoutMs: 1_000 }),
    ];
    const calls = [
      retried(a, party.throws(a, ms)),
      retried(b, party.succeeds(b, 100)),
      retried(c, party.succeeds(c, 5_000)),
    ];

    expect(await party.world.run(Promise.all(calls))).toMatchObject([
      [oops, 1],
      [broken, 1],
      [broken, 1],
    ]);
    await party.expectClean();
  });

  it('stops waiting for a party inside when its signal aborts, or when that party crashes', async () => {
    await using party = await open();
    const { world, clients } = party;
    const [a, b, c] = clients;
    const stop = new AbortController();
    const calls = [party.throws(a, 10, { signal: stop.signal }), party.succeeds(b, 100)] as const;
    void party.run(c, () => new Promise(() => {}));
    await world.advance(1_000);

    stop.abort();
    expect(await world.run(calls[0], { limitMs: 1_000 })).toBe(oops);
    world.crash(c);
    expect(await world.run(calls[1], { limitMs: 120_000 })).toMatchObject(broken);
  });

  it('gets its own error and leaves no key if all parties throw', async () => {
    await using party = await open();
    const calls = party.clients.map((client) => party.throws(client, 100));

    expect(await party.world.run(Promise.all(calls))).toEqual([oops, oops, oops]);
    await party.expectClean();
  });

  it('does not break the round if it called leave before', async () => {
    await using party = await open();
    const [a, b, c] = party.clients;
    const late = party.run(a, (entry) => entry.leave().then(() => Promise.reject(oops)));
    const calls = [late, party.succeeds(b, 100), party.succeeds(c, 100)];

    expect(await party.world.run(Promise.all(calls))).toEqual([oops, undefined, undefined]);
  });

  it.each(networkFaults)('breaks only its own round after a request %s', async (_, inject) => {
    await using party = await open();
    const [a, b, c] = party.clients;
    const fault = inject(party.world, a, { method: 'txn', where: isExchange });
    const calls = [party.throws(a, 300), party.succeeds(b, 100), party.succeeds(c, 100)];

    expect(await party.world.run(Promise.all(calls))).toMatchObject([oops, broken, broken]);
    expect(fault.hasFired).toBe(true);
    await party.expectClean();
  });

  it.each([
    ['stops its function', (signal: AbortSignal) => once(signal, 'abort').then(() => Promise.reject(oops))],
    ['gives up on its function', () => new Promise(() => {})],
  ])('breaks the round as the last party inside if close %s', async (_, work) => {
    await using party = await open();
    const { world, clients } = party;
    const [a, b, c] = clients;
    void party.run(a, ({ signal }) => work(signal));
    const others = Promise.all([party.succeeds(b, 100), party.succeeds(c, 100)]);
    await world.advance(1_000);

    await world.run(a.close({ drainTimeoutMs: 1_000 }));

    const { code, party: name } = broken;
    expect(await world.run(others, { limitMs: 120_000 })).toMatchObject([{ code, party: name }, { code }]);
  });
});
