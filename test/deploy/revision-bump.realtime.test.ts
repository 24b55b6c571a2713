import { expect, it } from 'vitest';

import { revisionBump } from './revision-bump.js';

const statusAt = (revision: number): string => JSON.stringify({ hash: 1, revision, totalKey: 2 });
const revisionNow = (): number => Math.floor(Date.now() / 1_000) * 100_000;

it.each([7, 150_000_000_000_000])(
  'a snapshot at revision %i is restored to a revision that depends only on the time',
  async (revision) => {
    const before = revisionNow();
    const restored = revision + Number(await revisionBump(statusAt(revision)));
    expect(restored).toBeGreaterThanOrEqual(before - 100_000); // `date` may read a coarser clock
    expect(restored).toBeLessThanOrEqual(revisionNow());
  },
);

it('there is no bump for an unreadable snapshot, or if the clock is behind the snapshot', async () => {
  await expect(revisionBump('Error: no such file')).rejects.toThrow('has no revision');
  await expect(revisionBump(statusAt(2 * revisionNow()))).rejects.toThrow('clock');
});
