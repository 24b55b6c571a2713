import { describe, expect } from 'vitest';
import { itEach } from './row.js';
import { rows } from './rows.js';
import type { Backend } from './fixture.js';
import { trafficOf } from './traffic.js';

const few = 20;
/** Linear growth is 4, and quadratic growth is 16. */
const maxGrowth = 6;

export function costContract(backend: Backend): void {
  describe('four times the participants in a process cost about four times as much', () => {
    itEach(rows, async (row) => {
      const small = await trafficOf(backend, row, { parties: few, object: 'kept' });
      const large = await trafficOf(backend, row, { parties: 4 * few, object: 'kept' });
      expect(large.bytes / small.bytes, `growth from ${small.bytes} bytes`).toBeLessThan(maxGrowth);
      // Below one request per participant, the count only shows how the batches happened to fill.
      expect(
        large.requests / Math.max(small.requests, few),
        `growth from ${small.requests} requests`,
      ).toBeLessThan(maxGrowth);
    });
  });
}
