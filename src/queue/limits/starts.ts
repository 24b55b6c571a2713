/** Jobs that were claimed under a rate, at or before one revision. */
export interface Starts {
  readonly count: number;
  readonly revision: bigint;
  /** The time of the latest of these claims, by its worker's wall clock. */
  readonly at: number;
  /** The window of that rate. */
  readonly perMs: number;
}

/** Bounds a log to about 2 kB. With a higher `max`, some starts count a few percent of the window too long. */
const maxLogEntries = 50;

/** Adds entries to their successors where that delays starts least. A start never moves to an earlier time. */
export function merged<Entry extends Starts>(starts: readonly Entry[]): readonly Entry[] {
  const log = [...starts];
  while (log.length > maxLogEntries) {
    const delays = log.map(({ count, at }, i) => count * Math.abs((log[i + 1]?.at ?? Infinity) - at));
    const index = delays.indexOf(Math.min(...delays));
    const sum = log.slice(index, index + 2).reduce((earlier, later) => ({
      ...later,
      count: earlier.count + later.count,
      at: Math.max(earlier.at, later.at),
      perMs: Math.max(earlier.perMs, later.perMs),
    }));
    log.splice(index, 2, sum);
  }
  return log;
}
