// Tells completions from the other ways in which a job leaves its queue, without transferring the values of jobs. All
// of them delete the job's body, and a watch that reported the new dead letters would send their values.
import { toText } from '../../../base/bytes.js';
import { get, type GetOp, type KeyRange, prefix, range } from '../../../store/model/operations.js';
import type { GetResult, StoreEvent } from '../../../store/model/results.js';
import { readInBatches } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { settlementMark } from '../../lists/change.js';
import { listKeysOf } from '../../lists/keys.js';
import type { QueueLayout } from '../../model/keys.js';
import { outcomeAt } from '../../model/location.js';
import { generatedMark } from '../../model/names.js';
import { openReader } from '../open-reader.js';
import type { Pending, QueueReader } from '../reader.js';
import { tryDecode } from '../try-decode.js';

/** The number of waiting jobs that are checked per count. If further ones have died, too few completions are counted. */
const maxWaitingChecks = 100;
const maxRecentIds = 100;

/** Numbers of jobs, by how they left the queue. */
export interface Finishes {
  /** All of them, including the jobs that were canceled or cleared while waiting. */
  readonly ended: number;
  /** The jobs that were running, with any outcome. */
  readonly processed: number;
  readonly completed: number;
  /** The running jobs that were dead-lettered. */
  readonly died: number;
  /** The number of dead letters that were added or deleted. */
  readonly deadChanges: number;
}

export const noFinishes: Finishes = { ended: 0, processed: 0, completed: 0, died: 0, deadChanges: 0 };

/** Jobs and dead letters that one revision deleted. */
interface Deletions {
  readonly revision: bigint;
  readonly ended: number;
  /** The encoded ids of the last of those jobs. */
  readonly ids: readonly string[];
  /** Whether they were running. It is undefined until `moves` has been read. */
  wereRunning: boolean | undefined;
  readonly deadLetters: number;
  /** The encoded ids of the running jobs that were canceled, and may have completed anyway. */
  readonly cancelled: readonly string[];
  /** The jobs that were held, which are the only ones that can die without running. */
  readonly held: readonly string[];
}

/** Returns the keys whose deletions a `FinishCounter` needs. One watch delivers a revision whole. */
export function finishRange({ active, jobs }: QueueLayout): KeyRange {
  return range(active, prefix(jobs).end ?? jobs);
}

/** Counts the jobs that leave a queue. It reads nothing unless a job has finished. */
export class FinishCounter {
  /** The encoded ids of the running jobs that finished last, oldest first. */
  recent: readonly string[] = [];
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #reader: QueueReader;
  readonly #uncounted: Deletions[] = [];

  constructor(store: Store, layout: QueueLayout) {
    this.#store = store;
    this.#layout = layout;
    this.#reader = openReader(store, layout);
  }

  /** @param events the deletions of one revision in `finishRange` */
  onDeleted(revision: bigint, events: readonly StoreEvent[]): void {
    const layout = this.#layout;
    const keys = events.map(({ kv }) => toText(kv.key));
    const deleted = new Set(keys);
    const under = (start: string): string[] => keys.filter((key) => key.startsWith(start));
    const all = under(layout.jobs).map((key) => key.slice(layout.jobs.length).replace(generatedMark, ''));
    const isCancelled = (id: string): boolean => deleted.has(layout.cancels + id);
    const none = { revision, ended: 0, ids: [], wereRunning: false, deadLetters: 0, cancelled: [], held: [] };
    const deadLetters = under(layout.dead).length;
    if (deadLetters > 0) this.#uncounted.push({ ...none, deadLetters });
    const wasHeld = (id: string): boolean => deleted.has(layout.held + id);
    const byState = Map.groupBy(
      all,
      (id) => isCancelled(id) || (!wasHeld(id) && this.#reader.wasRunning?.(id, deleted)),
    );
    for (const [wereRunning, ids] of byState) {
      const jobs = { ended: ids.length, ids: ids.slice(-maxRecentIds), cancelled: ids.filter(isCancelled) };
      this.#uncounted.push({ ...none, ...jobs, wereRunning, held: wereRunning ? [] : ids.filter(wasHeld) });
    }
  }

  /**
   * Starts to count the deletions since the last `finish`. The dead letters are counted just before the first of
   * them and at the last, so the result is exact however far the watch is behind.
   *
   * @param deadSlices the parts of the range of dead letters
   */
  async prepare(deadSlices: readonly KeyRange[], signal: AbortSignal): Promise<Pending<Finishes>> {
    const layout = this.#layout;
    const batch = [...this.#uncounted];
    await this.#readStates(
      batch.filter(({ wereRunning }) => wereRunning === undefined),
      signal,
    );
    const running = batch.filter(({ wereRunning }) => wereRunning);
    const ended = sumOf(batch, 'ended');
    const processed = sumOf(running, 'ended');
    const deletedDead = sumOf(batch, 'deadLetters');
    const countDead = (revision: bigint): GetOp[] =>
      deadSlices.map((keys) => get(keys, { countOnly: true, revision }));
    const checkWaiting = ({ held, revision }: Deletions): GetOp[] =>
      held.map((id) => get(layout.dead + id, { countOnly: true, revision }));
    const [first] = batch;
    const last = batch.at(-1);
    const groups =
      first && last && processed > 0
        ? [
            countDead(first.revision - 1n),
            countDead(last.revision),
            batch.values().flatMap(checkWaiting).take(maxWaitingChecks).toArray(),
            batch.flatMap(({ cancelled, revision }) =>
              cancelled.map((id) => get(layout.results + id, { revision })),
            ),
          ]
        : [];
    const finish = (responses: readonly GetResult[]): Finishes => {
      this.#uncounted.splice(0, batch.length);
      this.recent = [...this.recent, ...running.flatMap(({ ids }) => ids)].slice(-maxRecentIds);
      if (processed === 0) return { ...noFinishes, ended, deadChanges: deletedDead };
      const rest = [...responses];
      const [before = [], after = [], waiting = [], outcomes = []] = groups.map(({ length }) =>
        rest.splice(0, length),
      );
      const addedDead = countIn(after) - countIn(before) + deletedDead;
      const stopped = outcomes.filter((result) => !isCompletion(result)).length;
      // Another application may have written or deleted dead letters.
      const died = Math.min(Math.max(0, addedDead - countIn(waiting)), processed - stopped);
      return {
        ended,
        processed,
        completed: processed - stopped - died,
        died,
        deadChanges: addedDead + deletedDead,
      };
    };
    return { reads: groups.flat(), finish };
  }

  /** A watch that reported the writes of `moves` would also send the bodies that sort before it. */
  async #readStates(unknown: readonly Deletions[], signal: AbortSignal): Promise<void> {
    const { moves } = listKeysOf(this.#layout);
    const reads = unknown.map(({ revision }) => get(moves, { revision }));
    const results = await readInBatches(this.#store, reads, signal);
    for (const [i, each] of unknown.entries()) {
      const kv = results[i]?.kvs[0];
      each.wereRunning = kv?.modRevision === each.revision && toText(kv.value).startsWith(settlementMark);
    }
  }
}

function sumOf(batch: readonly Deletions[], field: 'ended' | 'deadLetters'): number {
  return batch.reduce((total, each) => total + each[field], 0);
}

function countIn(results: readonly GetResult[]): number {
  return results.reduce((total, { count }) => total + count, 0);
}

/** A canceled job without a stored outcome counts as canceled, as in `Queue.events`. */
function isCompletion({ kvs: [kv] }: GetResult): boolean {
  return kv !== undefined && tryDecode(() => outcomeAt(kv).state) === 'completed';
}
