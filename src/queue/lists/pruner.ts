/*
 * A ready list can have *stale* entries, whose jobs are gone (edits.ts). A worker drops only as many per claim as it has
 * free slots, so after a bulk cancel, the *pruner* removes them from the lists that come next:
 *
 *     if   the list is as mirrored, and so are `stale` and the creation of `arrivals`, which a restore would revert
 *     then split the list around its stale entries
 *
 * A contended cancel writes `stale`, so a list whose jobs are newer than that key has none. Over quota, a cancel
 * can only delete `arrivals`. If no enqueue recreates that key, the pruner does.
 */
import type { Cancellation } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { commitExactlyOnce } from '../../core/commit/exactly-once.js';
import type { Session } from '../../core/session/session.js';
import { compare } from '../../store/model/operations.js';
import type { QueueContext } from '../model/context.js';
import { validJobs, validSince } from './bodies.js';
import { ListChange } from './change.js';
import { positionAt, type Stretch } from './stretch.js';
import type { QueueView, Waiting } from './view.js';

/** The number of lists at the front of the queue that are checked. */
const maxLists = 32;
/** The least time between two checks of a list, because every further cancel may have left a stale entry in it. */
const recheckMs = 1_000;

/** The lists at the front of a view that have been checked, and when and for which `validSince` the checks began. */
const checkedIn = weakMemo<QueueView, { keys: ReadonlySet<string>; since: number; at: number }>(() => ({
  keys: new Set(),
  since: 0,
  at: -Infinity,
}));

export class Pruner {
  readonly #context: QueueContext;
  readonly #session: Session;
  readonly #stop: Cancellation;
  /** The latest view, while a pass is running. */
  #latest: QueueView | undefined;
  #isRecreating = false;

  constructor(context: QueueContext, session: Session, stop: Cancellation) {
    this.#context = context;
    this.#session = session;
    this.#stop = stop;
  }

  /** Starts to check the lists that have reached the front. A failed attempt leaves the entries to the claims. */
  check(view: QueueView): void {
    this.#latest &&= view;
    if (this.#latest || this.#stop.aborted) return;
    const since = validSince(view);
    const mayBeStale = ({ content }: Waiting): boolean => content.count > 1 && content.born < since;
    const front = [...view.ready.values().take(maxLists).filter(mayBeStale)];
    if (front.length === 0) return;
    if (!view.arrivals) return this.#recreateArrivals(view);
    const checked = checkedIn(view);
    const at = this.#context.client.runtime.now();
    if (checked.since !== since && at - checked.at >= recheckMs)
      Object.assign(checked, { keys: new Set(), since, at });
    const lists = front.filter(({ key }) => !checked.keys.has(key));
    if (lists.length === 0) return;
    checked.keys = new Set(front.map(({ key }) => key));
    this.#latest = view;
    void Promise.allSettled(lists.map((list) => this.#prune(view, list))).then(() => {
      const latest = this.#latest ?? view;
      this.#latest = undefined;
      this.check(latest);
    });
  }

  /** Fails while etcd is over quota. The first claim afterwards changes the view, which starts another attempt. */
  #recreateArrivals({ keys }: QueueView): void {
    if (this.#isRecreating) return;
    this.#isRecreating = true;
    const writing = this.#context.client.store.put(keys.arrivals, '', { signal: this.#stop.signal });
    void Promise.allSettled([writing]).then(() => {
      this.#isRecreating = false;
    });
  }

  async #prune({ keys, revision, arrivals, stale }: QueueView, list: Waiting): Promise<void> {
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
    change.if.push(compare.createRevision(keys.arrivals, '=', arrivals?.createRevision ?? 0n));
    change.expect(keys.stale, stale?.modRevision ?? 0n);
    change.expect(list.key, list.modRevision);
    change.split(list.key, rest);
    await commitExactlyOnce(this.#session, { ...change.toMove(), hasSessionReceipt: true }, this.#stop);
  }
}
