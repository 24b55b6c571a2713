import { remove } from '../../store/model/operations.js';
import type { QueueContext } from '../model/context.js';
import { dueTimeOf } from '../model/keys.js';
import { Isolation } from '../worker/isolation.js';
import type { ListChange, ListedJob } from './change.js';
import { countOf, namesOf, type Stretch } from './stretch.js';
import type { Offer, WorkerSettings } from './values.js';

/** Which of its offered jobs a worker may claim. */
export interface Screening {
  /** The most jobs to claim, from the first. */
  readonly count: number;
  /** The runners may get no job, but the callers of `receive` may. */
  readonly blocksRunners: boolean;
  /** A suspect is next, or is among those jobs, so no other job may join them. */
  readonly isExclusive: boolean;
  /** The first job is a suspect that no call can take. */
  readonly mustDefer: boolean;
}

/** A suspect that waits among the delayed jobs until this process has room for it. */
interface Reserved extends ListedJob {
  readonly key: string;
  readonly modRevision: bigint;
}

type Candidate = Pick<Stretch, 'crashed'> & { readonly reserved?: Reserved };

/**
 * Applies `Isolation` to a worker's offers, so the dispatcher need not know what else runs in its process.
 *
 *     defer   if   the offer is as seen
 *             then move its suspects to the delayed jobs, at their old positions
 *     recall  if   the list of the reserved suspect is as the deferral wrote it
 *             then make the job overdue and reserved, so that this worker gets it next, whatever its priority
 */
export class Suspects {
  readonly #isolation: Isolation<Candidate>;
  readonly #settings: WorkerSettings;

  constructor(context: QueueContext, settings: WorkerSettings) {
    this.#isolation = new Isolation(context, { ...settings, crashesOf: ({ crashed }) => crashed });
    this.#settings = settings;
  }

  /** Isolation never delays `Queue.receive`, whose caller decides what runs concurrently. */
  screen(
    offered: readonly Stretch[],
    { runners, receives }: { runners: number; receives: number },
  ): Screening {
    const startable = runners > 0 ? this.#isolation.startable(offered) : offered;
    if (typeof startable === 'string') {
      const mustDefer = startable === 'defer' && receives === 0;
      return { count: receives, blocksRunners: !mustDefer, isExclusive: startable === 'defer', mustDefer };
    }
    const isExclusive = runners > 0 && offered.some((each) => this.#isolation.isSuspect(each));
    const count = Math.min(
      runners + receives,
      isExclusive ? countOf(startable as readonly Stretch[]) : Infinity,
    );
    return { count, blocksRunners: false, isExclusive, mustDefer: false };
  }

  /** Counts a claim as running until the returned function is called. Its first job represents all. */
  track(claimed: readonly Stretch[]): () => void {
    return this.#isolation.track(claimed[0] ?? {});
  }

  /** Moves the suspects out of an offer. @returns the other jobs, and what to do once the change is applied */
  defer(
    change: ListChange,
    { stretches, isLast }: Offer,
  ): { readonly rest: readonly Stretch[]; readonly onApplied: (revision: bigint) => void } {
    const isolation = this.#isolation;
    const suspects = stretches.filter((each) => isolation.isSuspect(each));
    const rest = stretches.filter((each) => !suspects.includes(each));
    let next: Omit<Reserved, 'modRevision'> | undefined;
    for (const [i, stretch] of suspects.entries()) {
      const { runAt, delayMs, makesRoom } = isolation.deferralOf(stretch, i === 0);
      const job = { stretch, name: namesOf(stretch)[0] ?? '' };
      // With a higher default, a delayed job would block all of its group's slots, instead of the one that it had.
      const isFirst = this.#settings.groupConcurrency === 1;
      const key = change.move(job, { dueAt: dueTimeOf(runAt), delayMs, isFirst, keepsPosition: true });
      if (makesRoom) next = { ...job, key };
    }
    const onApplied = (modRevision: bigint): void => {
      if (next) isolation.reserve({ crashed: next.stretch.crashed, reserved: { ...next, modRevision } });
      if (isLast && rest.length === 0) isolation.caughtUp();
    };
    return { rest, onApplied };
  }

  /** Recalls the reserved suspect, once the process has room. If that fails, the job is due within about a minute. */
  recall(change: ListChange, worker: string): boolean {
    const reserved = this.#isolation.nextSuspect?.reserved;
    if (!reserved || this.#isolation.isBusy) return false;
    this.#isolation.endReservation();
    change.expect(reserved.key, reserved.modRevision);
    const dueAt = dueTimeOf(reserved.stretch.crashed?.at ?? 0);
    const key = change.move(reserved, { dueAt, isFirst: true, keepsPosition: true, reservedBy: worker });
    if (key !== reserved.key) change.change(remove(reserved.key));
    change.isArrival = true;
    return true;
  }
}
