import type { VirtualClock } from './virtual-clock.js';

interface DatedRevision {
  readonly at: number;
  readonly revision: bigint;
}

/** Records the cluster's revision over time, so that a lagging member can serve an earlier one. */
export class RevisionHistory {
  readonly #clock: VirtualClock;
  readonly #revisions: DatedRevision[] = [];

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  /** Records a new revision. Call it for every revision. */
  record(revision: bigint): void {
    const at = this.#clock.now();
    if (this.#revisions.at(-1)?.at === at) this.#revisions.pop();
    this.#revisions.push({ at, revision });
  }

  /** Returns the revision that was current `ms` ago. */
  ago(ms: number): bigint {
    const then = this.#clock.now() - ms;
    return this.#revisions.findLast(({ at }) => at <= then)?.revision ?? 1n;
  }
}
