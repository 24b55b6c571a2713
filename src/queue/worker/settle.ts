import {
  HoldLostError,
  isConclaveError,
  OutcomeUnknownError,
  ResourceExhaustedError,
} from '../../base/errors.js';
import { fastBackoff, isUnavailableOrUnknown, retry, tryAgain } from '../../store/request/retry.js';
import type { Ticket } from '../../line/ticket.js';
import { compare, get, remove, txn } from '../../store/model/operations.js';
import { type KeyValue, kvsOf } from '../../store/model/results.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { floorIn } from '../model/lane.js';
import {
  type EndRecord,
  type KnownJob,
  type Move,
  toDead,
  toDelayed,
  toEnd,
  toFront,
  toReady,
} from '../model/moves.js';
import type { DeadReason } from '../model/moves.js';
import type { QueueContext } from '../model/context.js';

/** A job that this process has claimed. */
export interface HeldJob extends KnownJob {
  readonly ticket: Ticket;
  /** The key at which it has waited. */
  readonly place: string;
}

/**
 * What becomes of a job when its delivery ends. The record in `job` is the one for the next attempt, or of the dead letter.
 */
export type Disposition =
  | {
      readonly kind: 'completed';
      readonly result?: unknown;
      /** Puts what follows the job. */
      readonly next?: () => Promise<Move>;
    }
  | { readonly kind: 'requeue'; readonly job: KnownJob; readonly delayMs: number }
  /** Given back: it is the next one again. */
  | { readonly kind: 'returned' }
  | { readonly kind: 'dead'; readonly job: KnownJob; readonly reason: DeadReason }
  | { readonly kind: 'cancelled' };

/**
 * Ends a delivery in one transaction that compares the claim: a worker that has lost its claim changes nothing, nor does a
 * late copy of the request. Tries again until there is an answer, or the session is over.
 *
 * @param onEnd called after the last try: before this settles; or later, if the store has no space and the tries go on in
 * the background
 * @returns false if the claim was gone already
 * @throws OutcomeUnknownError if the session ended before the answer came; HoldLostError if it ended before anything was
 * sent; ResourceExhaustedError if the store is over its quota: it is tried again in the background
 */
export async function settle(
  context: QueueContext,
  job: HeldJob,
  disposition: Disposition,
  onEnd: () => void = () => {},
): Promise<boolean> {
  const { session } = job.ticket;
  const settlement = new Settlement(context, job, disposition);
  const settled = (mayPostpone: boolean): Promise<boolean> =>
    retry(session.options.runtime, () => settlement.attempt(), {
      signal: session.signal,
      backoff: fastBackoff,
      shouldRetry: (error) => {
        if (!isUnavailableOrUnknown(error)) return false;
        return (
          session.isAlive() &&
          !(mayPostpone && isSpaceExceeded(error) && settlement.needsSpaceWithoutResult())
        );
      },
    });
  let isPostponed = false;
  try {
    const wasHeld = await settled(true);
    session.messages.end(job.ticket.key);
    return wasHeld;
  } catch (error) {
    if (isSpaceExceeded(error) && session.isAlive()) {
      isPostponed = true;
      session.runInBackground(settled(false).then(onEnd, onEnd));
      throw new ResourceExhaustedError(
        `${job.ticket.title} is not settled yet because etcd is over quota. Conclave keeps retrying until space is available.`,
        { cause: error },
      );
    }
    if (!session.isAlive()) throw settlement.sessionEndedError(error);
    throw error;
  } finally {
    if (!isPostponed) onEnd();
  }
}

class Settlement {
  readonly #context: QueueContext;
  readonly #job: HeldJob;
  #disposition: Disposition;
  /** An earlier request went without an answer, and may have been applied. */
  #mayBeApplied = false;
  /** The job was cancelled, but its worker has completed it. */
  #wasCancelled = false;
  /** The store is over its quota: no result can be stored. */
  #isOverQuota = false;
  /** The floor of its lane, as far as it is known. */
  #floor = 0n;

  constructor(context: QueueContext, job: HeldJob, disposition: Disposition) {
    this.#context = context;
    this.#job = job;
    this.#disposition = disposition;
  }

  async attempt(): Promise<boolean> {
    const { layout, connection } = this.#context;
    const { ticket, id } = this.#job;
    const { session } = ticket;
    session.assertAlive();
    const move = await this.#move();
    session.assertAlive(); // from here on it may be sent
    // A cancelled job is not tried again, so these compare that nobody has cancelled it. One that is completed counts as
    // completed all the same; if that leaves no result, this has to know of the cancellation to store one.
    const { kind } = this.#disposition;
    const mayBeCancelled = kind === 'completed' ? this.#keepsNoResult() : kind !== 'cancelled';
    const unlessCancelled = mayBeCancelled ? [compare.createRevision(layout.cancelOf(id), '=', 0n)] : [];
    const taken = [remove(ticket.key), remove(layout.activeOf(id)), ticket.removeRequest()];
    const { floorKey } = layout.ready.lane(this.#job.body.priority);
    const keysToRead = [ticket.key, layout.cancelOf(id), session.key, layout.activeOf(id), layout.job(id)];
    const answer = await connection.store
      .commit(
        txn({
          if: [...ticket.guards(), ...unlessCancelled, ...move.if],
          then: [...taken, ...move.then],
          else: [...keysToRead.map((key) => get(key, { keysOnly: true })), get(floorKey)],
        }),
        // Not aborted when the session ends: the answer can still tell whether the job was settled.
        { timeoutMs: session.requestTimeoutMs, withTurn: true }, // its worker may be taking the next job
      )
      .catch((error: unknown) => {
        if (isConclaveError(error, 'OUTCOME_UNKNOWN') || session.signal.aborted) this.#mayBeApplied = true;
        if (isConclaveError(error, 'NOT_FOUND')) {
          this.#context.retention.forget(); // the only lease that this transaction uses
          throw tryAgain;
        }
        throw error;
      });
    session.options.runtime.probe('queue.settled');
    if (answer.succeeded) return true;
    const [claim, cancel, ...others] = answer.responses.map((response) => kvsOf([response])[0]);
    const floor = others.pop();
    if (claim?.createRevision !== ticket.createRevision) return this.#wasSettledBefore(others);
    if (cancel && kind === 'completed') this.#wasCancelled = true;
    else if (cancel) this.#disposition = { kind: 'cancelled' };
    if (floor) this.#floor = floorIn(floor);
    throw tryAgain;
  }

  /**
   * The claim is gone. Whether an earlier request of this settlement has removed it, and not somebody else.
   *
   * @throws SessionLostError
   */
  #wasSettledBefore([self, active, body]: readonly (KeyValue | undefined)[]): boolean {
    const { session, createRevision } = this.#job.ticket;
    if (!this.#mayBeApplied) return false;
    // The claims of a session are deleted with it.
    if (!session.epoch.observe(self)) throw session.signal.reason;
    // The same transaction would have removed this key as well.
    if (active?.createRevision === createRevision) return false;
    const isMoved = this.#disposition.kind === 'requeue' || this.#disposition.kind === 'returned';
    return isMoved || !body || body.createRevision > createRevision;
  }

  /**
   * To be called when the store is over its quota. From then on no result of a completed job is stored: that it is done
   * matters more. What is followed by other jobs waits for space, and so does what is cancelled: without a trace it would
   * count as completed.
   *
   * @returns true if the settlement needs space even without a result, so that it has to be postponed
   */
  needsSpaceWithoutResult(): boolean {
    this.#isOverQuota = this.#disposition.kind === 'completed' && !this.#disposition.next;
    return !this.#isOverQuota;
  }

  sessionEndedError(cause: unknown): Error {
    const { ticket } = this.#job;
    const text = `the session ended before ${ticket.title} was settled`;
    if (this.#mayBeApplied)
      return new OutcomeUnknownError(`${text}: either it was settled, or another worker will get the job`, {
        cause,
      });
    return new HoldLostError(
      `${text}: another worker will get the job`,
      { key: ticket.key, fencingToken: ticket.createRevision },
      { cause },
    );
  }

  async #move(): Promise<Move> {
    const { layout, connection } = this.#context;
    const now = connection.runtime.wallNow();
    const disposition = this.#disposition;
    switch (disposition.kind) {
      case 'completed': {
        const { result, next } = disposition;
        const puts = (await next?.()) ?? { if: [], then: [] };
        const end = await this.#moveToEnd({
          state: 'completed',
          at: now,
          ...(result !== undefined && { result }),
        });
        return { if: [...end.if, ...puts.if], then: [...end.then, ...puts.then] };
      }
      case 'cancelled':
        return this.#moveToEnd({ state: 'cancelled', at: now });
      case 'dead':
        return toDead(layout, disposition.job, disposition.reason, now);
      case 'returned': {
        const job = { ...this.#job, record: { ...this.#job.record, because: 'returned' as const } };
        return toFront(layout, job, job.place, this.#floor);
      }
      case 'requeue':
        if (disposition.delayMs > 0)
          return toDelayed(layout, disposition.job, now + disposition.delayMs, disposition.delayMs);
        return toReady(layout, disposition.job, await currentRevision(this.#context));
    }
  }

  /** Stores how the job has ended, unless there is no space, or nobody would ask for it. */
  async #moveToEnd(end: EndRecord): Promise<Move> {
    const { layout, retention } = this.#context;
    if (this.#isOverQuota || this.#keepsNoResult()) return toEnd(layout, this.#job);
    return retention.moveToEnd(layout, this.#job, end);
  }

  /**
   * The queue could store how the job ends, but need not: it is completed without a result, its id was not chosen by the
   * caller, and nobody has cancelled it.
   */
  #keepsNoResult(): boolean {
    const disposition = this.#disposition;
    if (disposition.kind !== 'completed' || this.#isOverQuota || this.#context.retention.keepMs === 0)
      return false;
    return disposition.result === undefined && !this.#job.body.isNamed && !this.#wasCancelled;
  }
}

/** The store's current revision; later writes are never below it. */
export async function currentRevision({
  connection,
  layout,
}: Pick<QueueContext, 'connection' | 'layout'>): Promise<bigint> {
  const { header } = await connection.store.get(layout.paused, { keysOnly: true });
  return header.revision;
}
