import type { QueueView } from '../views.js';

/** Rates are those of the last minute, once so much of it was seen. */
const windowMs = 60_000;
const leastWindowMs = 10_000;

/** How many jobs of a queue come and end. Only ends are watched, which carry no values: what has come follows from how many there are. */
export class Rates {
  readonly #samples: { readonly at: number; readonly jobs: number; readonly ended: number }[] = [];
  #ended = 0;

  countEnds(count: number): void {
    this.#ended += count;
  }

  /** @param jobs how many there are now */
  sample(now: number, jobs: number): QueueView['perMinute'] {
    this.#samples.push({ at: now, jobs, ended: this.#ended });
    while ((this.#samples[1]?.at ?? now) <= now - windowMs) this.#samples.shift();
    const [first] = this.#samples;
    if (!first || now - first.at < leastWindowMs) return undefined;
    const ended = this.#ended - first.ended;
    const perMinute = (count: number): number => Math.max(0, Math.round((count * 60_000) / (now - first.at)));
    return { enqueued: perMinute(jobs - first.jobs + ended), ended: perMinute(ended) };
  }
}
