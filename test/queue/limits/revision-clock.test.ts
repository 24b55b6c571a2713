import { expect, it } from 'vitest';
import { RevisionClock } from '../../../src/queue/limits/revision-clock.js';

it('never dates a revision too early, and at most 3% of its age too late', () => {
  let now = 1;
  const clock = new RevisionClock({ now: () => now, wallNow: () => now });
  for (; now < 500_000; now++) clock.record(BigInt(now));

  for (let at = 2; at < now; at += 997) {
    const lateMs = clock.timeOf(BigInt(at), 0) - at;
    expect(lateMs).toBeGreaterThanOrEqual(0);
    expect(lateMs).toBeLessThanOrEqual(0.03 * (now - at));
  }
});
