import { countWhile } from '../../base/collections.js';
import type { Runtime } from '../../base/runtime.js';

interface Mark {
  readonly revision: bigint;
  readonly at: number;
}

/** Thinning keeps marks that are 1% of their age apart, which is at most half this many for a year. */
const maxMarks = 10_000;
const precision = 0.01;

/**
 * Dates revisions by the monotonic time at which this process learned of them. That is never too early, whatever
 * the writer's clock showed and however long its request took.
 */
export class RevisionClock {
  readonly #runtime: Pick<Runtime, 'now' | 'wallNow'>;
  /** Nothing was observed before this. */
  #first: (Mark & { readonly wallAt: number }) | undefined;
  #marks: Mark[] = [];

  constructor(runtime: Pick<Runtime, 'now' | 'wallNow'>) {
    this.#runtime = runtime;
  }

  /** Records that etcd has reached this revision. */
  record(revision: bigint): void {
    const at = this.#runtime.now();
    this.#first ??= { revision, at, wallAt: this.#runtime.wallNow() };
    if (revision <= (this.#marks.at(-1)?.revision ?? 0n)) return;
    if (this.#marks.push({ revision, at }) < maxMarks) return;

    const kept: Mark[] = [];
    for (const mark of this.#marks.reverse())
      if ((kept.at(-1)?.at ?? Infinity) - mark.at > precision * (at - mark.at)) kept.push(mark);
    this.#marks = kept.reverse();
  }

  /** Converts a wall-clock time. */
  monotonicOf(wallTime: number): number {
    return this.#runtime.now() + wallTime - this.#runtime.wallNow();
  }

  /** @param writtenAt the writer's wall-clock time, which dates a revision from before the first `record` */
  timeOf(revision: bigint, writtenAt: number): number {
    const first = this.#first;
    if (first && revision <= first.revision) return first.at - Math.max(0, first.wallAt - writtenAt);
    const index = countWhile(this.#marks, (mark) => mark.revision < revision);
    return this.#marks[index]?.at ?? this.#runtime.now();
  }
}
