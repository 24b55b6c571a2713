import { describe, expect, it } from 'vitest';
import type { CyclicBarrier, NameOrPath, BarrierRound } from '../../src/index.js';
import { waitQueuePrefix } from '../../src/base/keys.js';
import { places, Order, Harness, until } from '../lock/harness.js';
import { outcome } from '../lock/observe.js';
import type { Backend } from '../store/contract.js';

/** Defines the tests that a cyclic barrier must pass on every backend. */
export function cyclicBarrierContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);

  describe.each(places)('a cyclic barrier %s', (_, newPlace) => {
    const at = (parties: number, place: NameOrPath = newPlace()) => {
      const start = waitQueuePrefix('conclave', 'cyclic-barrier', place);
      const count = async (): Promise<number> => (await harness.keysBelow(`${start}in/`)).length;
      return {
        one: harness.one.cyclicBarrier(place, { parties }),
        other: harness.other.cyclicBarrier(place, { parties }),
        untilArrived: (wanted: number) => until(count, wanted),
        /** Resolves when the barrier has no keys left. */
        untilGone: () => until(async () => (await harness.keysBelow(start)).length, 0),
      };
    };
    const indices = (trips: readonly BarrierRound[]): number[] => trips.map(({ index }) => index).sort();

    it('releases all parties once all have arrived, and gives each its index', async () => {
      const { one, other, untilArrived, untilGone } = at(3);
      const order = new Order();
      const first = order.record('first', one.wait());
      await untilArrived(1);
      const second = order.record('second', other.wait());
      await untilArrived(2);
      expect(order.seen).toEqual([]);

      const trips = [await one.wait(), await first, await second];

      expect(trips.map(({ index }) => index)).toEqual([2, 0, 1]);
      expect(new Set(trips.map(({ round }) => round)).size).toBe(1);
      await untilGone();
    });

    it('runs successive rounds with increasing tokens and leaves no keys', async () => {
      const { one, other, untilGone } = at(2);
      const run = async (barrier: CyclicBarrier): Promise<bigint[]> => {
        const rounds: bigint[] = [];
        for (let i = 0; i < 5; i++) rounds.push((await barrier.wait()).round);
        return rounds;
      };

      const [mine, others] = await Promise.all([run(one), run(other)]);

      expect(mine).toEqual(others);
      expect(mine).toEqual([...mine].sort((a, b) => (a < b ? -1 : 1)));
      expect(new Set(mine).size).toBe(5);
      await untilGone();
    });

    it('accepts any number of parties from one process', async () => {
      const { one, untilGone } = at(4);
      expect(indices(await Promise.all([one.wait(), one.wait(), one.wait(), one.wait()]))).toEqual([
        0, 1, 2, 3,
      ]);
      await untilGone();
    });

    it('trips immediately if it has only one party', async () => {
      const { one, untilGone } = at(1);
      expect(await one.wait({ timeoutMs: 0 })).toMatchObject({ index: 0 });
      await untilGone();
    });

    it('splits excess arrivals into rounds', async () => {
      const { one, other, untilGone } = at(3);
      const waits = Array.from({ length: 12 }, (_each, i) => (i % 2 ? one : other).wait());
      const trips = await Promise.all(waits);
      const rounds = new Map<bigint, number[]>();
      for (const { round, index } of trips) rounds.set(round, [...(rounds.get(round) ?? []), index].sort());
      expect([...rounds.values()]).toEqual([
        [0, 1, 2],
        [0, 1, 2],
        [0, 1, 2],
        [0, 1, 2],
      ]);
      await untilGone();
    });

    it('does not count a party that aborted or timed out', async () => {
      const { one, other, untilArrived, untilGone } = at(2);
      const stop = new AbortController();
      const given = outcome(one.wait({ signal: stop.signal }));
      await untilArrived(1);
      stop.abort('enough');
      expect(await given).toBe('enough');
      await untilGone();
      const waiting = other.wait();
      await untilArrived(1);
      expect(await outcome(one.wait({ timeoutMs: 0 }))).toMatchObject({ index: 1 });
      expect(await waiting).toMatchObject({ index: 0 });
      expect(await outcome(other.wait({ timeoutMs: 0 }))).toMatchObject({
        code: 'WAIT_TIMEOUT',
        message: expect.stringMatching(/ 1\D+2\b/) as unknown,
      });
      expect(await outcome(other.wait({ timeoutMs: 30 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
      await untilGone();
    });

    it('keeps waiting after a third client is rejected with CONFLICT', async () => {
      const place = newPlace();
      const { one, other, untilArrived } = at(2, place);
      const waiting = one.wait();
      await untilArrived(1);
      const third = harness.another();
      const closed = outcome(third.cyclicBarrier(place, { parties: 3 }).wait());
      expect(await closed).toMatchObject({ code: 'CONFLICT' });
      expect(await outcome(Promise.all([waiting, other.wait()]))).toHaveLength(2);
    });

    it('rejects a caller with a different number of parties, and continues the round', async () => {
      const place = newPlace();
      const { one, other, untilArrived, untilGone } = at(2, place);
      const waiting = one.wait();
      await untilArrived(1);
      expect(await outcome(harness.other.cyclicBarrier(place, { parties: 3 }).wait())).toMatchObject({
        code: 'CONFLICT',
        message: expect.stringMatching(/ 2\b.* 3\b| 3\b.* 2\b/) as unknown,
      });
      await untilArrived(1);
      await other.wait();
      await waiting;
      await untilGone();
    });

    it('reports the number of arrivals, starting with the current state', async () => {
      const { one, other, untilArrived, untilGone } = at(2);
      const waiting = one.wait();
      await untilArrived(1);
      const seen: number[] = [];
      for await (const { arrived, parties } of other.observe()) {
        expect(parties).toBe(2);
        seen.push(arrived);
        if (seen.length === 1) void other.wait();
        if (arrived === 0) break;
      }
      expect(seen).toEqual([1, 2, 0]);
      await waiting;
      await untilGone();
    });
  });
}
