import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { assign, type Assignment } from '../../../src/shared-state/membership/assignment.js';

const moves = (before: Assignment, after: Assignment): number =>
  after.filter((owner, shard) => owner !== before[shard]).length;
const counts = (assignment: Assignment): number[] => {
  const found = new Map<string, number>();
  for (const owner of assignment) if (owner !== undefined) found.set(owner, (found.get(owner) ?? 0) + 1);
  return [...found.values()];
};
/** Returns the difference between the largest and the smallest number of shards per member. */
const spread = (assignment: Assignment, members: readonly string[]): number => {
  const all = members.map((member) => assignment.filter((owner) => owner === member).length);
  return Math.max(...all) - Math.min(...all);
};
const named = (count: number): string[] => Array.from({ length: count }, (_, i) => `m${i}`);

describe('an assignment', () => {
  it('assigns every shard, and gives no member more than its share', () => {
    expect(assign(5, [], ['a', 'b'])).toEqual(['a', 'b', 'a', 'b', 'a']);
    expect(assign(2, [], ['a', 'b', 'c'])).toEqual(['a', 'b']);
    expect(assign(3, ['a', 'b', 'a'], [])).toEqual([undefined, undefined, undefined]);
  });

  it('keeps existing owners where possible', () => {
    expect(assign(4, ['b', 'a', 'b', 'a'], ['a', 'b'])).toEqual(['b', 'a', 'b', 'a']);
    expect(assign(4, ['b', 'a', 'gone', 'a'], ['a', 'b'])).toEqual(['b', 'a', 'b', 'a']);
    expect(assign(4, ['a', 'a', 'a', 'a'], ['a', 'b'])).toEqual(['a', 'a', 'b', 'b']);
  });

  it('gives a new member a shard even if no existing member exceeds the rounded-up share', () => {
    expect(assign(6, ['a', 'b', 'c', 'a', 'b', 'c'], ['a', 'b', 'c', 'd'])).toEqual([
      'a',
      'b',
      'c',
      'a',
      'b',
      'd',
    ]);
  });

  // guarantees.md: minimal-rebalance
  it('moves only excess shards and the shards of departed members, for any sequence of joins and leaves', async () => {
    const change = fc.record({ joins: fc.boolean(), index: fc.nat(30) });
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 300 }),
        fc.array(change, { maxLength: 40 }),
        (shards, changes) => {
          let members: string[] = [];
          let now: Assignment = [];
          let next = 0;
          for (const { joins, index } of changes) {
            const before = now;
            const old = members;
            members =
              joins || members.length === 0
                ? [...members, `m${next++}`]
                : members.toSpliced(index % members.length, 1);
            now = assign(shards, now, members);
            if (members.length === 0) continue;
            expect(now.every((owner) => owner !== undefined && members.includes(owner))).toBe(true);
            expect(spread(now, members)).toBeLessThanOrEqual(1);
            if (old.length === 0) continue;
            const bound = Math.ceil(shards / (members.length > old.length ? members.length : old.length));
            expect(moves(before, now)).toBeLessThanOrEqual(bound);
          }
        },
      ),
      { numRuns: 200 },
    );
  });

  it('of 10,000 shards among 200 members moves at most one share in each of 400 changes', () => {
    const shards = 10_000;
    let members = named(200);
    let now = assign(shards, [], members);
    expect(Math.max(...counts(now)) - Math.min(...counts(now))).toBe(0);
    for (let i = 0; i < 400; i++) {
      const before = now;
      members = i % 2 === 0 ? members.toSpliced((i * 7) % members.length, 1) : [...members, `new${i}`];
      now = assign(shards, now, members);
      expect(moves(before, now)).toBeLessThanOrEqual(Math.ceil(shards / members.length));
      expect(Math.max(...counts(now))).toBeLessThanOrEqual(Math.ceil(shards / members.length));
    }
  });
});
