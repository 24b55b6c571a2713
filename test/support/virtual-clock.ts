import { afterAll, beforeAll, vi } from 'vitest';

/**
 * Replaces the system clock and timers for the current file or `describe` with a clock that advances by `stepMs`
 * per turn of the event loop. Code on `systemRuntime` or `connect('memory:')` then behaves the same under any load, and
 * sleeping costs almost nothing. Call it before anything that registers a `beforeAll`.
 *
 * The clock also runs while a test waits for a file or an `import()`, so do not use it for tests of I/O.
 */
export function useVirtualClock(stepMs = 1): void {
  let next: NodeJS.Immediate | undefined;
  const tick = (): void => {
    next = setImmediate(tick);
    vi.advanceTimersByTime(stepMs);
  };
  beforeAll(() => {
    vi.useFakeTimers({
      toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date', 'performance'],
    });
    tick();
  });
  afterAll(() => {
    clearImmediate(next);
    vi.useRealTimers();
  });
}
