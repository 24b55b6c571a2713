import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { networkFaults, opened, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { mentioning } from '../../support/mentioning.js';
import { arrivals, cyclicAt, isEntry, isEviction, keysBelow } from '../parties.js';

const ttlMs = 60_000;

async function clients(world: World): Promise<[Conclave, Conclave, Conclave]> {
  return [await opened(world, ttlMs), await opened(world, ttlMs), await opened(world, ttlMs)];
}

describe.each(arrivals)('a party id at a %s barrier', (kind, arriveAt) => {
  const start = `conclave/${kind}-barrier/b/`;
  const arrive = (client: Conclave, id?: string): Promise<unknown> => outcome(arriveAt(client, 3, { id }));

  // guarantees.md: barrier-party-id
  it.each(networkFaults)('counts a restarted process once, with a request %s', async (_, inject) => {
    for (const where of [isEntry, isEviction]) {
      await using world = await World.open();
      const [other, crashed, restarted] = await clients(world);
      const waiting = watched(world, arrive(other, 'a/b'));
      void arrive(crashed, 'a');
      await world.settle();
      world.crash(crashed);
      const fault = inject(world, restarted, { method: 'txn', where });

      const again = arrive(restarted, 'a');
      await world.advance(2 * ttlMs);

      expect([fault.hasFired, waiting.isResolved]).toEqual([true, false]);
      expect((await world.store.get(`${start}left`)).kvs).toMatchObject([{ version: 2n }]);
      const passed = await world.run(Promise.all([waiting.promise, again, arrive(other)]));
      expect(passed).toMatchObject([{ index: 0 }, { index: 1 }, { index: 2 }]);
    }
  });

  it('rejects all but one of several live callers', async () => {
    await using world = await World.open();
    const [a, b, c] = await clients(world);
    const calls = [a, a, b, b, c].map((client) => watched(world, arrive(client, 'twin')));
    await world.advance(1_000);

    const replaced = await Promise.all(
      calls.filter(({ isResolved }) => isResolved).map(({ promise }) => promise),
    );
    const conflict = { code: 'CONFLICT', message: expect.stringMatching(mentioning('twin')) as string };
    expect(replaced).toMatchObject([conflict, conflict, conflict, conflict]);
    expect(await keysBelow(world, `${start}in/`)).toHaveLength(1);
  });

  it('does not replace a party whose round has tripped', async () => {
    await using world = await World.open();
    const [a, b, c] = await clients(world);
    const first = arrive(a, 'a');
    await world.settle();
    world.lagWatches(a, 5_000);
    const [ticket] = await keysBelow(world, `${start}in/`);
    await world.run(Promise.all([arrive(b), arrive(b)]));

    const second = await world.run(outcome(arriveAt(c, 3, { id: 'a', timeoutMs: 100 })));

    expect(second).toMatchObject({ code: kind === 'cyclic' ? 'WAIT_TIMEOUT' : 'CONFLICT' });
    expect(await keysBelow(world, `${start}in/`)).toContain(ticket);
    expect(await keysBelow(world, `${start}id/`)).toEqual([]);
    expect(await world.run(first)).toMatchObject({ index: 0 });
  });

  it('costs no request, and leaves no key', async () => {
    const requestsWith = async (ids: readonly (string | undefined)[]): Promise<number> => {
      await using world = await World.open();
      const client = await opened(world, ttlMs);
      const rounds = ids.map(async (id) => {
        for (let round = 0; round < 3; round++) {
          if (kind === 'cyclic') await client.cyclicBarrier('b', { parties: 3 }).wait({ id });
          else await client.doubleBarrier('b', { parties: 3 }).run(() => {}, { id });
        }
      });
      await world.run(Promise.all(rounds));
      await world.settle();
      expect(await keysBelow(world, start)).toEqual([]);
      return world.calls(client).length;
    };
    expect(await requestsWith(['a', 'b', 'c'])).toBe(await requestsWith([undefined, undefined, undefined]));
  });

  it('must be a valid name', async () => {
    await using world = await World.open();
    const client = await world.client();
    for (const id of ['', '\ud800', 5, null, 'x'.repeat(513)]) {
      const error = await arrive(client, id as string);
      expect(error).toBeInstanceOf(String(id).length > 512 ? RangeError : TypeError);
      expect(String(error)).toMatch(mentioning('id'));
    }
    expect(world.calls(client)).toEqual([]);
  });
});

it('an arrival with an id overtakes the removal of its previous ticket at no cost', async () => {
  await using world = await World.open();
  const client = await opened(world, ttlMs);
  const before = world.calls(client).length;
  world.delayRequest(client, { method: 'txn', nth: 3, ms: 150, isSilent: true });
  for (let round = 0; round < 2; round++) {
    await world.run(client.cyclicBarrier('b', { parties: 1 }).wait({ id: 'a' }));
    await world.advance(100);
  }
  await world.advance(1_000);
  expect(world.calls(client).length - before).toBe(6);
  expect(await keysBelow(world, cyclicAt('b'))).toEqual([]);
});
