import { toBytes } from '../../../base/bytes.js';
import { isoTime } from '../../../base/runtime.js';
import type { KeyValue } from '../../../store/model/results.js';
import { VersionCache } from '../../../store/read/version-cache.js';
import type { Store } from '../../../store/store.js';
import type { QueueLayout } from '../../model/keys.js';
import { letterIn } from '../dead-letter.js';
import { type BlockedJobs, blockedJobsIn, HeldJobs } from '../held-jobs.js';
import { type DatedKey, newestKeys } from '../job-keys.js';
import { groupByPattern, patternOf, shortError } from './error-groups.js';
import { stored } from './stored.js';

/** The number of dead letters that are read, once each, and grouped by error: the newest of those listed. */
const maxSummaries = 1_000;
/** The keys are listed when they are known to have changed, and this often in case the queue is not watched. */
const relistMs = 30_000;

/** What is cached of a dead letter. */
interface Summary {
  readonly id: string;
  readonly error: string;
  readonly pattern: string;
  /** Undefined if the dead letter is unreadable. */
  readonly diedAt: number | undefined;
}

/** The dead letters of a queue whose errors have the same pattern. */
export interface ErrorGroup {
  /** The value to pass as `errorGroup`. */
  readonly id: string;
  /** Their error, with `…` for each part in which they differ. */
  readonly error: string;
  readonly count: number;
  readonly newestAt?: string;
}

/** The dead letters of a queue, newest first. */
export interface IndexedDeadLetters {
  readonly [stored]: readonly DatedKey[];
  readonly summaries: readonly (Summary & { readonly [stored]: DatedKey })[];
  /** The groups of `summaries`, largest first. */
  readonly groups: readonly ErrorGroup[];
  readonly blocked: BlockedJobs | undefined;
}

export const noDeadLetters: IndexedDeadLetters = {
  [stored]: [],
  summaries: [],
  groups: [],
  blocked: undefined,
};

/** Orders the dead letters of a queue by time, groups them by error, and finds the jobs that they block. */
export class DeadLetterIndex {
  current: IndexedDeadLetters = noDeadLetters;
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #summaries = new VersionCache(summaryOf);
  readonly #held: HeldJobs;
  #listed = { count: 0, changes: 0, at: -Infinity };

  constructor(store: Store, layout: QueueLayout) {
    this.#store = store;
    this.#layout = layout;
    this.#held = new HeldJobs(store, layout);
  }

  /**
   * @param counts the latest job counts, and a number that grows when a dead letter is seen to come or go
   * @throws the same errors as `Store.txn`
   */
  async refresh(
    { dead, held, changes }: Record<'dead' | 'held' | 'changes', number>,
    signal: AbortSignal,
  ): Promise<void> {
    const now = this.#store.runtime.now();
    const mayBeReplaced = changes !== this.#listed.changes || now - this.#listed.at >= relistMs;
    const isStale = dead !== this.#listed.count || (dead > 0 && mayBeReplaced);
    const keys = isStale ? await newestKeys(this.#store, this.#layout.dead, signal) : this.current[stored];
    const isComplete = this.current.summaries.length === Math.min(keys.length, maxSummaries);
    const summarized = isStale || !isComplete ? await this.#summarize(keys, signal) : this.current;
    const dependents = dead > 0 && held > 0 ? await this.#held.read(signal) : [];
    this.current = { ...summarized, [stored]: keys, blocked: blockedJobsIn(dependents, keys) };
    if (isStale) this.#listed = { count: dead, changes, at: now };
  }

  async #summarize(
    keys: readonly DatedKey[],
    signal: AbortSignal,
  ): Promise<Pick<IndexedDeadLetters, 'summaries' | 'groups'>> {
    const newest = keys.slice(0, maxSummaries).map((dated) => ({ ...dated, key: toBytes(dated.key), dated }));
    await this.#summaries.load(this.#store, newest, signal);
    const summaries = newest.flatMap((version) => {
      const summary = this.#summaries.get(version);
      return summary ? [{ ...summary, [stored]: version.dated }] : [];
    });
    const groups = groupByPattern(summaries).map(({ error, items }) => {
      const [{ pattern, diedAt }] = items;
      const newestAt = diedAt === undefined ? {} : { newestAt: isoTime(diedAt) };
      return { id: pattern, error, count: items.length, ...newestAt };
    });
    return { summaries, groups };
  }
}

function summaryOf(kv: KeyValue): Summary {
  const { id, reason, error: stored, diedAt } = letterIn(kv);
  const error = shortError(stored ?? reason);
  return { id, error, pattern: patternOf(error), diedAt: diedAt.getTime() || undefined };
}
