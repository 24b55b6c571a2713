import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { measureOffset } from '../../src/base/clock-offset.js';

/** Measures a clock that is `offsetMs` ahead. Requests and responses take the given times in rotation. */
function measured(offsetMs: number, delaysMs: readonly number[]) {
  let now = 0;
  let messages = 0;
  const travel = (): number => (now += delaysMs[messages++ % delaysMs.length]!);
  return measureOffset(
    () => now,
    async () => {
      const reading = travel() + offsetMs;
      travel();
      return reading;
    },
  );
}

it('the bounds contain the offset, however long either side is paused', async () => {
  const delays = fc.array(fc.nat(60_000), { minLength: 1 });
  await fc.assert(
    fc.property(fc.integer(), delays, async (offsetMs, delaysMs) => {
      const { minMs, maxMs } = await measured(offsetMs, delaysMs);
      expect(minMs).toBeLessThanOrEqual(offsetMs);
      expect(maxMs).toBeGreaterThanOrEqual(offsetMs);
    }),
  );
});

it('slow exchanges are repeated until a fast one narrows the bounds', async () => {
  expect(await measured(-500, [9_000, 1, 1, 9_000, 1, 1])).toEqual({ minMs: -501, maxMs: -499 });
});
