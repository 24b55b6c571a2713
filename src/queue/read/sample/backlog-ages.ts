import { hex16 } from '../../model/lane.js';

/**
 * Samples are this share of the backlog's age apart. An age is therefore too low by at most that share, and a
 * year needs a few hundred samples.
 */
const precision = 1 / 32;

/**
 * Estimates when the oldest job became ready. etcd has no such time for a job that was delayed, but the job's
 * position is a revision, and this class remembers when revisions were seen.
 */
export class BacklogAges {
  #samples: { readonly position: string; readonly at: number }[] = [];

  /**
   * @param front the position of the oldest ready job at this revision, if there is one
   * @returns the time of the first sample after that job became ready
   */
  observe(front: string | undefined, revision: bigint, now: number): number {
    const current = hex16(revision); // lower than earlier revisions after a restore
    this.#samples = this.#samples.filter(
      ({ position }) => front !== undefined && position > front && position <= current,
    );
    const since = this.#samples[0]?.at ?? now;
    const latest = this.#samples.at(-1)?.at ?? -Infinity;
    if (now - latest > (now - since) * precision) this.#samples.push({ position: current, at: now });
    return since;
  }
}
