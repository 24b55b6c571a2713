import { sharedClockMs } from './runtime.js';

/** Bounds on how far the `sharedClockMs` of another thread or process is ahead of this thread's. */
export interface ClockOffset {
  readonly minMs: number;
  readonly maxMs: number;
}

type ReadClock = () => Promise<number>;

/**
 * Relates this thread's `sharedClockMs` to that of another thread or process on the same machine. On Node they
 * are the same clock. Bun and Deno start it at zero in every thread, so there the offset is measured.
 *
 * @param readOther requests a reading of the other clock
 */
export async function clockOffsetOf(readOther: ReadClock): Promise<ClockOffset> {
  const isSameClock = !('bun' in process.versions || 'deno' in process.versions);
  return isSameClock ? { minMs: 0, maxMs: 0 } : measureOffset(sharedClockMs, readOther);
}

/**
 * Measures the offset of a clock that runs at the same rate as `now`. The other clock is read between the
 * request and the response, so the bounds hold however long either side is paused. A slow exchange only widens
 * them, and is repeated with twice the tolerance, so that the measurement also ends on a busy machine.
 *
 * Alternative not chosen: `performance.timeOrigin`, which is wrong by any step of the wall clock or suspension
 * between the starts of the two threads.
 */
export async function measureOffset(now: () => number, readOther: ReadClock): Promise<ClockOffset> {
  let minMs = -Infinity;
  let maxMs = Infinity;
  for (let toleranceMs = 1; maxMs - minMs > toleranceMs; toleranceMs *= 2) {
    const requestedAt = now();
    const other = await readOther();
    minMs = Math.max(minMs, other - now());
    maxMs = Math.min(maxMs, other - requestedAt);
  }
  return { minMs, maxMs };
}
