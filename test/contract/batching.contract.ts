import { describe, expect } from 'vitest';
import { itEach } from './row.js';
import { rows } from './rows.js';
import type { Backend } from './fixture.js';
import { trafficOf } from './traffic.js';

/**
 * A job queue shares state only among concurrent calls, so a new object for each sequential use costs a third
 * more. A counter that shared nothing would cost twice as much.
 */
const maxRatio = 1.5;

export function batchingContract(backend: Backend): void {
  describe.each([
    { calls: 'concurrent', parties: 30, rounds: 1 },
    { calls: 'sequential', parties: 1, rounds: 15 },
  ])('a new object per call needs about as many requests as a kept one: $calls', ({ parties, rounds }) => {
    itEach(
      rows.filter(({ batching }) => !batching),
      async (row) => {
        const kept = await trafficOf(backend, row, { parties, rounds, object: 'kept' });
        const fresh = await trafficOf(backend, row, { parties, rounds, object: 'new' });
        expect(fresh.requests, `requests, against ${kept.requests}`).toBeLessThanOrEqual(
          maxRatio * kept.requests + 5,
        );
      },
    );
  });
}
