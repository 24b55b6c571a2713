import { expect, it } from 'vitest';
import { bisectDeletion } from '../../../src/store/read/bisect-deletion.js';

it.each([1n, 345_678n, 1_000_000n])(
  'a deletion at revision %s of a million is found in at most 20 reads',
  async (deletedAt) => {
    let reads = 0;

    const found = await bisectDeletion({ from: 0n, to: 1_000_000n }, (revision) => {
      reads++;
      return Promise.resolve(revision < deletedAt);
    });

    expect(found).toEqual({ from: deletedAt - 1n, to: deletedAt });
    expect(reads).toBeLessThanOrEqual(20);
  },
);
