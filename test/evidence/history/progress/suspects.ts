import type { StoredJob } from './stored-queue.js';

/**
 * Decides which jobs may be treated as suspects, from what happened to their workers. The stored count alone
 * would also excuse a library that blames jobs for outages and deploys.
 */
export class Suspects {
  readonly #maxCrashes: number;
  /** The time until which the jobs of each process may be blamed for its loss. */
  readonly #downUntil = new Map<string, number>();
  readonly #blamed: Set<string>;

  /** @param forcedIds the ids that were passed to `forceRelease`, which counts as a crash */
  constructor(maxCrashes: number, forcedIds: Iterable<string>) {
    this.#maxCrashes = maxCrashes;
    this.#blamed = new Set(forcedIds);
  }

  /** Records that a process has crashed, or is indistinguishable from one that has. */
  markDown(client: string, until: number): void {
    this.#downUntil.set(client, Math.max(until, this.#downUntil.get(client) ?? 0));
  }

  /** Must see every running job. */
  observe(id: string, { holder = '' }: StoredJob, now: number): void {
    if (now < (this.#downUntil.get(holder) ?? 0)) this.#blamed.add(id);
  }

  has(id: string, job: StoredJob): boolean {
    return this.#blamed.has(id) && job.crashes + Number(isOrphan(job)) >= this.#maxCrashes - 1;
  }
}

export function isOrphan({ state, token }: StoredJob): boolean {
  return state === 'running' && token === undefined;
}
