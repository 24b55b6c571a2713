import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { systemRuntime } from '../../src/base/runtime.js';

const dayMs = 24 * 3_600_000;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it('fires a timer of 60 days on time', () => {
  const callback = vi.fn();
  systemRuntime.setTimer(60 * dayMs, callback);

  vi.advanceTimersByTime(60 * dayMs - 1);
  expect(callback).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1);
  expect(callback).toHaveBeenCalledOnce();
});

it('cancels such a timer after its first 24 days', () => {
  const timer = systemRuntime.setTimer(60 * dayMs, () => {});
  vi.advanceTimersByTime(30 * dayMs);

  timer.cancel();

  expect(vi.getTimerCount()).toBe(0);
});
