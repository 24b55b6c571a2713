import { checkNumber } from '../../base/numbers.js';

/** Options that control how session leases are renewed. */
export interface KeepAliveOptions {
  /**
   * Where leases are renewed. With `'thread'`, a worker thread renews them in addition to the main thread, so
   * code that blocks the event loop keeps its holds for up to `maxStallMs`. The thread is not available with
   * `memory:` or in a bundle.
   *
   * @default 'main'
   */
  readonly keepAlive?: 'main' | 'thread' | undefined;
  /**
   * How long the event loop may be blocked continuously before the process is considered hung and loses its
   * sessions. In milliseconds, from one second to one day. Requires `keepAlive: 'thread'`.
   *
   * @default 300000
   */
  readonly maxStallMs?: number | undefined;
}

const defaultStallMs = 300_000;
const shortestStallMs = 1_000;
const longestStallMs = 86_400_000;

/**
 * Validates the options and returns the effective `maxStallMs`.
 *
 * @returns undefined if no keep-alive thread is requested
 * @throws TypeError, RangeError
 */
export function maxStallOf({ keepAlive = 'main', maxStallMs }: KeepAliveOptions): number | undefined {
  if (!['main', 'thread'].includes(keepAlive))
    throw new TypeError(`keepAlive must be 'main' or 'thread', got ${keepAlive}`);
  if (maxStallMs === undefined) return keepAlive === 'thread' ? defaultStallMs : undefined;
  if (keepAlive !== 'thread')
    throw new TypeError(
      "maxStallMs requires keepAlive: 'thread'; without it, leases are not renewed while the event loop is blocked",
    );
  checkNumber(maxStallMs, 'maxStallMs');
  if (maxStallMs >= shortestStallMs && maxStallMs <= longestStallMs) return maxStallMs;
  throw new RangeError(
    `maxStallMs must be between ${shortestStallMs} and ${longestStallMs} ms, got ${maxStallMs}`,
  );
}
