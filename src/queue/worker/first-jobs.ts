import type { WaitingJob } from '../model/search.js';

/** How many jobs are remembered: a worker further back in the line reads again when its turn comes closer. */
export const maxFirstJobs = 256;

/**
 * The first jobs of a queue, without a gap: the first one here is the first one of the queue. There may be more jobs behind
 * the last one that are not known here (`isTruncated`).
 */
export class FirstJobs {
  /** In the order in which they are to be taken. */
  #jobs: readonly WaitingJob[] = [];
  #isCut = true;

  get all(): readonly WaitingJob[] {
    return this.#jobs;
  }

  /** There may be more behind the last one. */
  get isTruncated(): boolean {
    return this.#isCut;
  }

  /** Replaces all jobs by those that a search has found. @param limit how many it was asked for */
  reset(jobs: readonly WaitingJob[], limit: number): void {
    this.#jobs = jobs;
    this.#isCut = jobs.length >= limit;
  }

  put(job: WaitingJob): void {
    const others = this.#jobs.filter(({ key }) => key !== job.key);
    const after = others.findIndex((each) => compareJobs(job, each) < 0);
    // There may be unknown jobs before it.
    if (after < 0 && this.#isCut) return;
    const place = after < 0 ? others.length : after;
    this.#jobs = [...others.slice(0, place), job, ...others.slice(place)];
    if (this.#jobs.length <= maxFirstJobs) return;
    this.#jobs = this.#jobs.slice(0, maxFirstJobs);
    this.#isCut = true;
  }

  remove(key: string): void {
    this.#jobs = this.#jobs.filter((each) => each.key !== key);
  }
}

/** By priority, the highest number first, then by key. */
function compareJobs(a: WaitingJob, b: WaitingJob): number {
  if (a.lane.prefix === b.lane.prefix) return a.key < b.key ? -1 : 1;
  return b.lane.priority - a.lane.priority;
}
