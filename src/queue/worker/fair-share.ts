/** How long a process expects contention after another process claimed a job first. */
const contendedMs = 1_000;
/** Under contention, a claim tries this many candidates for each job that it wants. */
const contendedFactor = 3;
const minContendedCandidates = 8;
/** More candidates would not fit in one transaction. */
const maxContendedCandidates = 48;
/** Bounds the pause after a large claim has lost all its jobs to other processes. */
const maxPauseMs = 250;
/** A narrower read would often find no job, because the jobs' revisions are unevenly spaced. */
const minReadAhead = 4;
/** How long to skip fair sharing after idle workers left a job unclaimed; they may be stalled. */
const skipFairShareMs = 15_000;
/** How long a process still counts as idle after it was seen idle, because it may be about to claim. */
const idlePeersMs = 1_000;
/** A process is busy if its claims are at most this far apart. */
const busyMs = 100;

/**
 * Decides how many of the ready jobs a process claims, and when it lets other processes go first. These
 * heuristics spread the load; no guarantee depends on them.
 */
export class FairShare {
  readonly #now: () => number;
  /** Whether this process has claimed jobs since it last joined the wait queue of idle workers. */
  #hasHadTurn = false;
  #skippedUntil = -Infinity;
  #contendedUntil = -Infinity;
  /** The number of consecutive claims that got fewer jobs than they wanted. */
  #shortfalls = 0;
  /** The number of jobs that the latest claim wanted. */
  #wanted = 0;
  #claimedAt = -Infinity;
  #isBusy = false;
  /** The recent peak of the number of idle processes, including this one. */
  #idle = { workers: 1, at: -Infinity };

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Whether a claim should also read the next jobs. Idle peers get their share first. */
  get shouldReadAhead(): boolean {
    return this.#isBusy && !this.#hasIdlePeers();
  }

  /** Checks whether to queue behind the other idle processes before claiming again. */
  shouldYield(idlePeers: number): boolean {
    return this.#hasHadTurn && idlePeers > 0 && !this.#isSkipped();
  }

  /** Returns how many of `jobs` this process may claim, and records that `workers` processes are idle. */
  shareOf(jobs: number, workers: number): number {
    if (this.#isSkipped()) return jobs;
    if (workers >= this.#idle.workers || !this.#hasIdlePeers()) this.#idle = { workers, at: this.#now() };
    return Math.ceil(jobs / this.#idle.workers);
  }

  /** Returns how many jobs a claim should try in order to get `wanted` of them. */
  candidatesFor(wanted: number): number {
    if (this.#now() >= this.#contendedUntil) return wanted;
    const factor = Math.min(contendedFactor, Math.floor(maxContendedCandidates / wanted));
    return Math.max(wanted, minContendedCandidates, factor * wanted);
  }

  /** Returns how many jobs to read for the next claim, which may be larger than this one and the previous. */
  readAheadFor(calls: number, maxClaims: number): number {
    const expected = Math.min(maxClaims, Math.max(calls, this.#wanted));
    return Math.max(minReadAhead, Math.min(maxClaims, 2 * expected), this.candidatesFor(expected));
  }

  /** Checks whether a claim of `wanted` jobs should expect that some of its candidates are gone. */
  isContended(wanted: number): boolean {
    return this.#shortfalls > 0 || this.candidatesFor(wanted) > wanted;
  }

  /**
   * Returns the longest pause after a claim that took `tookMs` and got no job. A claim without spare candidates
   * is large and costs as much when it fails, so processes that kept colliding would slow down the winner.
   */
  maxPauseMs(wanted: number, tookMs: number): number {
    if (this.candidatesFor(wanted) > wanted) return 0;
    return Math.min(maxPauseMs, tookMs * 2 ** (1 + Math.min(3, this.#shortfalls)));
  }

  /** Records that this process has joined the wait queue of idle workers. */
  queued(): void {
    this.#hasHadTurn = false;
  }

  /** Records that the workers ahead of this process left a job unclaimed. */
  peersStalled(): void {
    this.#skippedUntil = this.#now() + skipFairShareMs;
  }

  /** Records that a claim got `count` of the `wanted` jobs, and whether more calls are pending. */
  claimed(count: number, wanted: number, hasPending: boolean): void {
    const now = this.#now();
    this.#wanted = wanted;
    this.#shortfalls = count < wanted ? this.#shortfalls + 1 : 0;
    if (count < wanted) this.#contendedUntil = now + contendedMs;
    if (count > 0) this.#hasHadTurn = true;
    this.#isBusy = hasPending || now - this.#claimedAt < busyMs;
    this.#claimedAt = now;
  }

  #isSkipped(): boolean {
    return this.#now() < this.#skippedUntil;
  }

  #hasIdlePeers(): boolean {
    return this.#idle.workers > 1 && this.#now() - this.#idle.at <= idlePeersMs;
  }
}
