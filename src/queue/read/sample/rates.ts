/** Rates cover the last minute, and are reported once part of it has been observed. */
const windowMs = 60_000;
const minWindowMs = 10_000;
const maxRecentIds = 100;

export interface PerMinute {
  readonly enqueued: number;
  readonly ended: number;
}

/**
 * Measures how many jobs of a queue are enqueued and finish. Only finishing jobs are watched, because those
 * events carry no values. The number of enqueued jobs follows from the total.
 */
export class Rates {
  /** The number of jobs that have finished since the watch started. */
  finished = 0;
  /** The body keys of the jobs that finished last, oldest first. */
  recent: readonly Uint8Array[] = [];
  readonly #samples: { readonly at: number; readonly jobs: number; readonly finished: number }[] = [];

  /** @param bodies the keys of the bodies that were deleted */
  onFinished(bodies: readonly Uint8Array[]): void {
    this.finished += bodies.length;
    this.recent = [...this.recent, ...bodies].slice(-maxRecentIds);
  }

  /** @param jobs the current number of unfinished jobs */
  sample(now: number, jobs: number): PerMinute | undefined {
    this.#samples.push({ at: now, jobs, finished: this.finished });
    while ((this.#samples[1]?.at ?? now) <= now - windowMs) this.#samples.shift();
    const [first] = this.#samples;
    if (!first || now - first.at < minWindowMs) return undefined;
    const ended = this.finished - first.finished;
    const perMinute = (count: number): number => Math.max(0, Math.round((count * 60_000) / (now - first.at)));
    return { enqueued: perMinute(jobs - first.jobs + ended), ended: perMinute(ended) };
  }
}
