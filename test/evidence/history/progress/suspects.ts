import type { StoredJob } from './stored-queue.js';

/**
 * Decides which jobs may be treated as suspects, from what happened to their workers. The stored count alone
 * would also excuse a library that blames jobs for outages and deploys.
 */
export class Suspects {
  readonly #maxCrashes: number;
  /** The time until which the jobs of each process may be blamed for its loss. */
  readonly #downUntil = new Map<string, number>();
  /** The times of the claims that each job may have lost with their workers. */
  readonly #blamed = new Map<string, Set<number | undefined>>();
  readonly #forcedIds: ReadonlySet<string>;
  /** The jobs that were running when the latest outage began. */
  #atOutage: (readonly [id: string, job: StoredJob])[] = [];

  /** @param forcedIds the ids that were passed to `forceRelease`, which counts as a crash */
  constructor(maxCrashes: number, forcedIds: ReadonlySet<string>) {
    this.#maxCrashes = maxCrashes;
    this.#forcedIds = forcedIds;
  }

  /** Records that a process has crashed, or is indistinguishable from one that has. */
  markDown(client: string, until: number): void {
    this.#downUntil.set(client, Math.max(until, this.#downUntil.get(client) ?? 0));
  }

  recordOutage(jobs: ReadonlyMap<string, StoredJob>): void {
    this.#atOutage = [...jobs]
      .filter(([, { state }]) => state === 'running')
      .map(([id, job]) => [id, { ...job }]);
  }

  /** Records that a process ended before it had to report the outage, even if its jobs have been recovered since. */
  markEndedInOutage(client: string): void {
    for (const [id, job] of this.#atOutage) if (job.holder === client) this.#blame(id, job);
  }

  /** Must see every running job. */
  observe(id: string, job: StoredJob, now: number): void {
    if (now < (this.#downUntil.get(job.holder ?? '') ?? 0)) this.#blame(id, job);
  }

  #blame(id: string, { since }: StoredJob): void {
    this.#blamed.set(id, new Set(this.#blamed.get(id)).add(since));
  }

  has(id: string, job: StoredJob): boolean {
    const explained = this.#forcedIds.has(id) ? Infinity : (this.#blamed.get(id)?.size ?? 0);
    return explained > 0 && Math.min(explained, job.crashes + Number(isOrphan(job))) >= this.#maxCrashes - 1;
  }
}

export function isOrphan({ state, token }: StoredJob): boolean {
  return state === 'running' && token === undefined;
}
