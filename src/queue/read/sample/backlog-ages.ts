import { get } from '../../../store/model/operations.js';
import { hex16 } from '../../model/lane.js';
import { bodyIn } from '../../model/records.js';
import type { Front, Pending } from '../reader.js';
import { tryDecode } from '../try-decode.js';

/**
 * Samples are this share of the backlog's age apart. An age is therefore too low by at most that share, and a
 * year needs a few hundred samples.
 */
const precision = 1 / 32;

/** The job that has waited longest. */
export interface Oldest {
  readonly since: number;
  /** Earlier than `since` if it was delayed, held or running. */
  readonly enqueuedAt: number;
}

/**
 * Estimates when the oldest job became ready. etcd has no such time for a job that was delayed, but the job's
 * position is a revision, and this class remembers when revisions were seen.
 */
export class BacklogAges {
  #samples: { readonly position: string; readonly at: number }[] = [];
  #oldest: (Oldest & { readonly id: string }) | undefined;

  /** Reads the body of each new front once. The job may have finished since, so it does that at the same revision. */
  prepare(front: Front | undefined, revision: bigint, now: number): Pending<Oldest | undefined> {
    const id = front ? [...front.keys, front.position].join() : '';
    const keys = front && id !== this.#oldest?.id ? front.keys : [];
    return {
      reads: keys.map((key) => get(key, { revision })),
      finish: ([first, other]) => {
        const seenAt = this.#observe(front?.position, revision, now);
        if (!front) this.#oldest = undefined;
        if (!front || !first) return this.#oldest;
        const body = tryDecode(() => bodyIn(first.kvs[0]));
        const enqueuedAt = body && body.enqueuedAt > 0 ? Math.min(body.enqueuedAt, seenAt) : seenAt;
        const isUnmoved = body && tryDecode(() => front.isUnmoved(body, other?.kvs[0]));
        this.#oldest = { id, enqueuedAt, since: isUnmoved ? enqueuedAt : seenAt };
        return this.#oldest;
      },
    };
  }

  /**
   * @param front the position of the oldest ready job at this revision, if there is one
   * @returns the time of the first sample after that job became ready
   */
  #observe(front: string | undefined, revision: bigint, now: number): number {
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
