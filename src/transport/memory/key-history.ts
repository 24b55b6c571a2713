import { countWhile } from '../../base/collections.js';
import type { KeyText } from '../../store/model/key-text.js';
import type { KeyValue } from '../../store/model/results.js';

/** The effect of one put or delete on one key. For a delete, `kv` has only the key and `modRevision`. */
export interface KeyChange {
  readonly type: 'put' | 'delete';
  readonly key: KeyText;
  readonly kv: KeyValue;
}

/** All changes to one key since the last compaction. */
export class KeyHistory {
  /**
   * The changes in ascending revision order. A transaction can change a key twice in one revision, and the
   * later change wins.
   */
  readonly #changes: KeyChange[] = [];

  add(change: KeyChange): void {
    this.#changes.push(change);
  }

  /** Returns the pair at a revision, or undefined if the key did not exist. */
  at(revision: bigint): KeyValue | undefined {
    const newest = this.#changes.at(-1);
    const change =
      newest !== undefined && newest.kv.modRevision <= revision
        ? newest // nearly every read is at the current revision
        : this.#changes[this.#countUpTo(revision) - 1];
    return change?.type === 'put' ? change.kv : undefined;
  }

  /** Drops the changes that no read at `revision` or later can see. Returns true if none are left. */
  compact(revision: bigint): boolean {
    const newest = this.#countUpTo(revision) - 1;
    const isGone = this.#changes[newest]?.type === 'delete';
    this.#changes.splice(0, isGone ? newest + 1 : newest);
    return this.#changes.length === 0;
  }

  #countUpTo(revision: bigint): number {
    return countWhile(this.#changes, (change) => change.kv.modRevision <= revision);
  }
}
