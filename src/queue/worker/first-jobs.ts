import type { WaitingJob } from '../model/search.js';

/** The maximum number of jobs to keep. A worker reloads when they run out. */
export const maxFirstJobs = 256;

/** A gapless prefix of the ready jobs: its first job is the first job of the queue. */
export class FirstJobs {
  /** The jobs in claim order. */
  #jobs: readonly WaitingJob[] = [];
  #isTruncated = true;

  get all(): readonly WaitingJob[] {
    return this.#jobs;
  }

  /** True if unknown jobs may follow the last one. */
  get isTruncated(): boolean {
    return this.#isTruncated;
  }

  /** Replaces all jobs with the result of a search for `limit` jobs. */
  reset(jobs: readonly WaitingJob[], limit: number): void {
    this.#jobs = jobs;
    this.#isTruncated = jobs.length >= limit;
  }

  put(job: WaitingJob): void {
    const others = this.#jobs.filter(({ key }) => key !== job.key);
    const after = others.findIndex((each) => compareJobs(job, each) < 0);
    // Unknown jobs may precede it.
    if (after < 0 && this.#isTruncated) return;
    const index = after < 0 ? others.length : after;
    this.#jobs = [...others.slice(0, index), job, ...others.slice(index)];
    if (this.#jobs.length <= maxFirstJobs) return;
    this.#jobs = this.#jobs.slice(0, maxFirstJobs);
    this.#isTruncated = true;
  }

  remove(key: string): void {
    this.#jobs = this.#jobs.filter((each) => each.key !== key);
  }
}

/** Orders by descending priority, then by key. */
function compareJobs(a: WaitingJob, b: WaitingJob): number {
  if (a.lane.prefix === b.lane.prefix) return a.key < b.key ? -1 : 1;
  return b.lane.priority - a.lane.priority;
}
