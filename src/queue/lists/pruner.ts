/*
 * A ready list can have *stale* entries, whose jobs are gone (edits.ts). A worker drops only as many per claim as it has
 * free slots, so after a bulk cancel, the *pruner* removes them from the lists that come next:
 *
 *     if   the list is as mirrored, and `arrivals` has not been deleted or restored since its bodies were read
 *     then split the list around its stale entries
 *
 * Each transaction that leaves a stale entry deletes `arrivals`, so a list whose jobs are newer than that key has none.
 */
import type { Cancellation } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { commitExactlyOnce } from '../../core/commit/exactly-once.js';
import type { Session } from '../../core/session/session.js';
import { compare } from '../../store/model/operations.js';
import type { QueueContext } from '../model/context.js';
import { validJobs } from './bodies.js';
import { ListChange } from './change.js';
import { positionAt, type Stretch } from './stretch.js';
import type { QueueView, Waiting } from './view.js';

/** The number of lists at the front of the queue that are checked. */
const maxLists = 32;

/** The keys of the lists at the front of a view that have been checked. */
const checkedIn = weakMemo<QueueView, { keys: ReadonlySet<string> }>(() => ({ keys: new Set() }));

export class Pruner {
  readonly #context: QueueContext;
  readonly #session: Session;
  readonly #stop: Cancellation;
  /** The latest view, while a pass is running. */
  #latest: QueueView | undefined;

  constructor(context: QueueContext, session: Session, stop: Cancellation) {
    this.#context = context;
    this.#session = session;
    this.#stop = stop;
  }

  /** Starts to check the lists that have reached the front. Each gets one attempt, because claims drop the rest. */
  check(view: QueueView): void {
    this.#latest &&= view;
    if (this.#latest || this.#stop.aborted || !view.arrivals) return;
    const { createRevision } = view.arrivals;
    const mayBeStale = ({ content }: Waiting): boolean => content.count > 1 && content.born < createRevision;
    const front = [...view.ready.values().take(maxLists).filter(mayBeStale)];
    const checked = checkedIn(view);
    const lists = front.filter(({ key }) => !checked.keys.has(key));
    if (lists.length === 0) return;
    checked.keys = new Set(front.map(({ key }) => key));
    this.#latest = view;
    void Promise.allSettled(lists.map((list) => this.#prune(view, list, createRevision))).then(() => {
      const latest = this.#latest ?? view;
      this.#latest = undefined;
      this.check(latest);
    });
  }

  async #prune({ keys, revision }: QueueView, list: Waiting, arrivalsAt: bigint): Promise<void> {
    const { signal } = this.#stop;
    const jobs = await validJobs(this.#context, [{ stretch: list.content }], { revision, signal });
    if (jobs.length === list.content.count) return;
    const rest: Stretch[] = [];
    for (const { stretch } of jobs) {
      const last = rest.at(-1);
      if (last && positionAt(last, last.count) === stretch.position)
        rest[rest.length - 1] = { ...last, count: last.count + 1 };
      else rest.push(stretch);
    }
    const change = new ListChange(keys);
    change.if.push(compare.createRevision(keys.arrivals, '=', arrivalsAt));
    change.expect(list.key, list.modRevision);
    change.split(list.key, rest);
    await commitExactlyOnce(this.#session, { ...change.toMove(), hasSessionReceipt: true }, this.#stop);
  }
}
