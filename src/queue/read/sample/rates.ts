import type { Finishes } from './finishes.js';

/** Rates cover the last minute, and are reported once part of it has been observed. */
const windowMs = 60_000;
const minWindowMs = 10_000;

export interface PerMinute extends Pick<Finishes, 'ended' | 'processed' | 'completed'> {
  readonly enqueued: number;
}

/** Measures how many jobs of a queue are enqueued and finish. The number of enqueued jobs follows from the total. */
export class Rates {
  readonly #samples: (Finishes & { readonly at: number; readonly jobs: number })[] = [];

  /**
   * @param jobs the current number of unfinished jobs
   * @param finishes the jobs that have finished since the previous call
   */
  sample(now: number, jobs: number, finishes: Finishes): PerMinute | undefined {
    this.#samples.push({ ...finishes, at: now, jobs });
    while ((this.#samples[1]?.at ?? now) <= now - windowMs) this.#samples.shift();
    const [first, ...later] = this.#samples;
    if (!first || now - first.at < minWindowMs) return undefined;
    const sum = (field: keyof Finishes): number => later.reduce((total, each) => total + each[field], 0);
    const perMinute = (count: number): number => Math.max(0, Math.round((count * 60_000) / (now - first.at)));
    return {
      enqueued: perMinute(jobs - first.jobs + sum('ended')),
      ended: perMinute(sum('ended')),
      processed: perMinute(sum('processed')),
      completed: perMinute(sum('completed')),
    };
  }
}
