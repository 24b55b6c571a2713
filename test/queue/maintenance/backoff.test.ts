import { expect, it } from 'vitest';
import { ResourceExhaustedError } from '../../../src/index.js';
import { MaintenanceBackoff } from '../../../src/queue/maintenance/backoff.js';

const withoutJitter = () => new MaintenanceBackoff({ runtime: { random: () => 0 } } as never);
const overQuota = new ResourceExhaustedError('etcd is over quota');
const delays = (count: number, next: () => number) => Array.from({ length: count }, next);

it('stops at one second after transient errors, which do not lengthen the backoff after a later conflict', () => {
  const backoff = withoutJitter();

  expect(delays(8, () => backoff.nextMs(overQuota))).toEqual([50, 100, 200, 400, 800, 1_000, 1_000, 1_000]);
  expect(delays(6, () => backoff.nextMs(undefined))).toEqual([1_600, 3_200, 6_400, 12_800, 25_600, 30_000]);
  expect(backoff.nextMs(overQuota)).toBe(1_000);
  expect(backoff.failures).toBe(15);
  backoff.reset();
  expect(backoff.nextMs(overQuota)).toBe(50);
});

it.each([
  [500, 5_000],
  [4_000, 30_000],
])('after attempts of %i ms, grows to %i ms', (tookMs, maxMs) => {
  const backoff = withoutJitter();

  expect(delays(12, () => backoff.nextMs(overQuota, tookMs)).at(-1)).toBe(maxMs);
});
