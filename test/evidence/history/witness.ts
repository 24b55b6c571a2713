import { numberOf } from './facts.js';
import { revisionAt } from './lifetimes.js';
import type { Change, Operation } from './record.js';

/**
 * Derives from writes an upper bound on etcd's revision at a given time.
 *
 * A caller records the time before it sends a request and after it receives the response, on a clock that all
 * processes share. So a write that started after some response arrived was applied later, at a larger
 * revision. This holds regardless of how late the response was, which member sent it, and when the dump
 * observed the change.
 *
 * Fencing tokens cannot serve as such a witness, because a ticket may be older than the call that receives
 * it.
 */
export class Witness {
  /** The writes sorted by start time, each with the smallest revision among itself and all later writes. */
  readonly #writes: { readonly startedAt: number; revision: number }[];

  /** @param operations the operations of all clients. More operations give tighter bounds */
  constructor(operations: readonly Operation[]) {
    this.#writes = operations
      .filter(({ call, outcome }) => call === 'write' && outcome === 'ok')
      .map(({ invokedAt, output }) => ({ startedAt: invokedAt, revision: numberOf(output, 'revision') }))
      .filter(({ revision }) => !Number.isNaN(revision))
      .sort((a, b) => a.startedAt - b.startedAt);
    let smallest = Infinity;
    for (const each of this.#writes.toReversed())
      each.revision = smallest = Math.min(smallest, each.revision);
  }

  /**
   * Returns the smallest revision of a write that started strictly after this time, or Infinity if there is
   * none.
   */
  after(time: number): number {
    let [low, high] = [0, this.#writes.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#writes[middle]?.startedAt ?? 0) <= time) low = middle + 1;
      else high = middle;
    }
    return this.#writes[low]?.revision ?? Infinity;
  }
}

/** The data from which etcd's revision at a given time is determined. */
export interface RevisionEvidence {
  readonly changes: readonly Change[];
  /**
   * The maximum delay between a change and its observation.
   *
   * @default 0
   */
  readonly lagMs?: number;
  /** @default none, so only `lagMs` bounds the revision */
  readonly witness?: Witness;
}

/** Returns the tightest known upper bound on etcd's revision at this time. */
export function revisionBy({ changes, lagMs = 0, witness }: RevisionEvidence, time: number): number {
  return Math.min(revisionAt(changes, time + lagMs), witness?.after(time) ?? Infinity);
}
