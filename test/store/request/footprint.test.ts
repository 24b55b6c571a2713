import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { contains, spanOf } from '../../../src/store/model/key-text.js';
import { get, type KeyRange, remove, txn } from '../../../src/store/model/operations.js';
import { BatchFootprint, Footprint } from '../../../src/store/request/footprint.js';

const keys = fc
  .array(fc.constantFrom(0, 1, 2, 255), { minLength: 1, maxLength: 3 })
  .map((bytes) => Uint8Array.from(bytes));
/** Includes empty ranges, and ranges without an upper bound. */
const ranges: fc.Arbitrary<KeyRange> = fc.oneof(
  fc.record({ key: keys }),
  fc.record({ key: keys, end: keys }),
);
const accesses = fc.array(fc.record({ range: ranges, isWrite: fc.boolean() }), { maxLength: 4 });

function footprintOf(all: readonly { range: KeyRange; isWrite: boolean }[]): Footprint {
  return Footprint.of(
    txn({ then: all.map(({ range, isWrite }) => (isWrite ? remove(range) : get(range))) }),
    [],
  );
}

function overlap(a: KeyRange, b: KeyRange): boolean {
  const spans = [spanOf(a), spanOf(b)];
  return spans.some(({ first }) => spans.every((span) => contains(span, first)));
}

it('finds the same conflicts as a comparison of every pair of ranges', async () => {
  const property = fc.property(fc.array(accesses, { maxLength: 4 }), accesses, (members, candidate) => {
    const batch = new BatchFootprint();
    for (const member of members.map(footprintOf)) {
      batch.conflictsWith(member); // a check builds an index, which `add` must keep current
      batch.add(member);
    }
    const joining = candidate.filter(({ range }) => overlap(range, range)); // an empty range may conflict needlessly
    const conflicts = members
      .flat()
      .some((a) => joining.some((b) => (a.isWrite || b.isWrite) && overlap(a.range, b.range)));

    expect(batch.conflictsWith(footprintOf(joining))).toBe(conflicts);
  });
  await fc.assert(property, { seed: 1, numRuns: 5_000 });
});
