// Tells completions from the other ways in which a job leaves its queue, without transferring the values of jobs. All
// of them delete the job's body, and a watch that reported the new dead letters would send their values.
import { toBytes, toText } from '../../../base/bytes.js';
import { get, type GetOp, type KeyRange, prefix, range } from '../../../store/model/operations.js';
import type { GetResult, StoreEvent } from '../../../store/model/results.js';
import type { QueueLayout } from '../../model/keys.js';
import { outcomeAt } from '../../model/location.js';
import { tryDecode } from '../try-decode.js';

/** The number of held jobs that are checked per count. If further ones have died, too few completions are counted. */
const maxHeldChecks = 100;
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

/** What one revision deleted. */
interface Deletions {
  readonly revision: bigint;
  readonly ended: number;
  readonly processed: number;
  readonly deadLetters: number;
  /** The outcome keys of the running jobs that were canceled, and may have completed anyway. */
  readonly cancelled: readonly string[];
  /** The dead-letter keys of the held jobs, which were either removed or dead-lettered. */
  readonly held: readonly string[];
}

/** The reads that classify the deletions so far, and the function that takes their responses. */
export interface PendingFinishes {
  readonly reads: readonly GetOp[];
  readonly finish: (responses: readonly GetResult[]) => Finishes;
}

/** Returns the keys whose deletions a `FinishCounter` needs. One watch delivers a revision whole. */
export function finishRange({ active, jobs }: QueueLayout): KeyRange {
  return range(active, prefix(jobs).end ?? jobs);
}

/** Counts the jobs that leave a queue. It reads nothing unless a running job has finished. */
export class FinishCounter {
  /** The body keys of the running jobs that finished last, oldest first. */
  recent: readonly Uint8Array[] = [];
  readonly #layout: QueueLayout;
  readonly #uncounted: Deletions[] = [];

  constructor(layout: QueueLayout) {
    this.#layout = layout;
  }

  /** @param events the deletions of one revision in `finishRange` */
  onDeleted(revision: bigint, events: readonly StoreEvent[]): void {
    const layout = this.#layout;
    const keys = events.map(({ kv }) => toText(kv.key));
    const deleted = new Set(keys);
    const under = (start: string): string[] => keys.filter((key) => key.startsWith(start));
    const names = under(layout.jobs).map((key) => key.slice(layout.jobs.length));
    const deadLetters = under(layout.dead).length;
    if (names.length + deadLetters === 0) return;
    const running = names.filter((name) => deleted.has(layout.active + name));
    const held = names.filter(
      (name) => deleted.has(layout.held + name) && !deleted.has(layout.active + name),
    );
    this.#uncounted.push({
      revision,
      ended: names.length,
      processed: running.length,
      deadLetters,
      cancelled: running
        .filter((name) => deleted.has(layout.cancels + name))
        .map((name) => layout.results + name),
      held: held.map((name) => layout.dead + name),
    });
    this.recent = [...this.recent, ...running.map((name) => toBytes(layout.jobs + name))].slice(
      -maxRecentIds,
    );
  }

  /**
   * Starts to count the deletions since the last `finish`. The dead letters are counted just before the first of
   * them and at the last, so the result is exact however far the watch is behind.
   *
   * @param deadSlices the parts of the range of dead letters
   */
  prepare(deadSlices: readonly KeyRange[]): PendingFinishes {
    const batch = [...this.#uncounted];
    const sum = (field: 'ended' | 'processed' | 'deadLetters'): number =>
      batch.reduce((total, each) => total + each[field], 0);
    const ended = sum('ended');
    const processed = sum('processed');
    const deletedDead = sum('deadLetters');
    const countDead = (revision: bigint): GetOp[] =>
      deadSlices.map((keys) => get(keys, { countOnly: true, revision }));
    const checkHeld = ({ held, revision }: Deletions): GetOp[] =>
      held.map((key) => get(key, { countOnly: true, revision }));
    const [first] = batch;
    const last = batch.at(-1);
    const groups =
      first && last && processed > 0
        ? [
            countDead(first.revision - 1n),
            countDead(last.revision),
            batch.values().flatMap(checkHeld).take(maxHeldChecks).toArray(),
            batch.flatMap(({ cancelled, revision }) => cancelled.map((key) => get(key, { revision }))),
          ]
        : [];
    const finish = (responses: readonly GetResult[]): Finishes => {
      this.#uncounted.splice(0, batch.length);
      if (processed === 0) return { ...noFinishes, ended, deadChanges: deletedDead };
      const rest = [...responses];
      const [before = [], after = [], held = [], outcomes = []] = groups.map(({ length }) =>
        rest.splice(0, length),
      );
      const addedDead = countIn(after) - countIn(before) + deletedDead;
      const stopped = outcomes.filter((result) => !isCompletion(result)).length;
      // Another application may have written or deleted dead letters.
      const died = Math.min(Math.max(0, addedDead - countIn(held)), processed - stopped);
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
}

function countIn(results: readonly GetResult[]): number {
  return results.reduce((total, { count }) => total + count, 0);
}

/** A canceled job without a stored outcome counts as canceled, as in `Queue.events`. */
function isCompletion({ kvs: [kv] }: GetResult): boolean {
  return kv !== undefined && tryDecode(() => outcomeAt(kv).state) === 'completed';
}
