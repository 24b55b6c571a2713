import { expect, it } from 'vitest';
import { type CounterChange, resultsOf, updateOf } from '../../../src/shared-state/counter/change.js';
import { maxInt64, minInt64 } from '../../../src/shared-state/counter/number-value.js';

const values = [minInt64, -2n, maxInt64 - 4n].flatMap((first) => [0n, 1n, 2n, 3n, 4n].map((i) => first + i));
const changes: CounterChange[] = [
  ...[2n, -1n, maxInt64].map((amount) => ({ kind: 'add', amount }) as const),
  { kind: 'compareAndSet', expected: 1n, value: -1n },
  { kind: 'set', value: 1n },
];

it('an update has the effect of its changes on every value in its range', () => {
  for (const batch of changes.flatMap((first) => changes.map((second) => [first, second]))) {
    const after = (value: bigint): unknown => resultsOf(batch, value).findLast((each) => each !== undefined);
    for (const seen of values) {
      const update = updateOf(batch, seen);
      expect(update && seen + update.amount).toBe(after(seen));
      if (!update) continue;
      const covered = values.filter((value) => update.min <= value && value <= update.max);
      expect(covered).toContain(seen);
      expect(covered.map((value) => value + update.amount)).toEqual(covered.map(after));
    }
  }
});
