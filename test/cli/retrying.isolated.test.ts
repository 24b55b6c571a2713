import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { retrying } from '../../src/cli/retrying.js';
import { ConflictError, UnavailableError } from '../../src/index.js';

let warnings: unknown[];
beforeEach(() => {
  vi.useFakeTimers({ now: 0 });
  warnings = [];
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => warnings.push(text) > 0);
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

it('retries at least every 2 s during an outage, and warns once', async () => {
  const times: number[] = [];
  const result = retrying(async () => {
    if (times.push(Date.now()) < 6) throw new UnavailableError('no leader');
    return 'read';
  }, new AbortController().signal);
  await vi.runAllTimersAsync();
  expect(await result).toBe('read');
  expect(times).toEqual([0, 500, 1_500, 3_500, 5_500, 7_500]);
  expect(warnings).toEqual([expect.stringMatching(/no leader.*retrying/i)]);
});

it('throws a final error without a warning', async () => {
  const error = new ConflictError('not JSON');
  await expect(retrying(() => Promise.reject(error), new AbortController().signal)).rejects.toBe(error);
  expect(warnings).toEqual([]);
});

it('stops waiting when the signal aborts', async () => {
  const stop = new AbortController();
  const result = retrying(() => Promise.reject(new UnavailableError('no leader')), stop.signal);
  await vi.advanceTimersByTimeAsync(100);
  stop.abort('stopped');
  await expect(result).rejects.toBe('stopped');
  expect(vi.getTimerCount()).toBe(0);
});
