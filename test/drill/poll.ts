import { vi } from 'vitest';

/** Repeats a check until it passes. Many checks start a process, so the interval is long. */
export function poll<T>(check: () => T | Promise<T>): Promise<T> {
  return vi.waitFor(check, { timeout: 60_000, interval: 500 });
}
