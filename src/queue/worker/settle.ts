import {
  HoldLostError,
  isConclaveError,
  OutcomeUnknownError,
  ResourceExhaustedError,
} from '../../base/errors.js';
import { leaveLine } from '../../line/remove-ticket.js';
import type { Ticket } from '../../line/ticket.js';
import { get, txn } from '../../store/model/operations.js';
import { type KeyValue, kvsOf } from '../../store/model/results.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { fastBackoff, isUnavailableOrUnknown, retry, tryAgain } from '../../store/request/retry.js';
import { atomically, type Move, noMove } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { deletionOf, readHistory } from '../model/history.js';
import { floorIn } from '../model/lane.js';
import type { RunningLocation } from '../model/location.js';
import type { JobBody, JobRecord } from '../model/records.js';
import type { Target } from '../model/target.js';
import { type Transition, transition } from '../model/transition.js';
import type { Disposition } from './disposition.js';

/** A job that this process has claimed. */
export interface OwnedJob {
  readonly id: string;
  readonly body: JobBody;
  readonly record: JobRecord;
  /** The claim. */
  readonly ticket: Ticket;
  /** The key at which the job was waiting. */
  readonly readyKey: string;
  /** The job keeps its group slot while it is delayed (`strictGroupOrder`). */
  readonly keepsSlot: boolean;
}

export function locationOf(
  { layout }: QueueContext,
  { id, body, record, ticket }: OwnedJob,
): RunningLocation {
  const { key, createRevision } = ticket;
  const claim = { key, createRevision };
  return {
    id,
    state: 'running',
    key: layout.activeOf(id),
    modRevision: createRevision,
    record,
    body,
    routing: body,
    claim,
  };
}

/**
 * Settles a job in one transaction that compares the claim, so neither a worker that has lost its claim nor a
 * duplicate request changes anything. Retries until etcd responds or the session ends. If etcd rejects the
 * request permanently, the claim is given up, and maintenance recovers the job as if its worker were lost.
 *
 * @param onEnd called after the last attempt, which runs in the background if etcd is over quota
 * @returns false if the claim was already gone
 * @throws OutcomeUnknownError if a response was lost and the outcome cannot be determined
 * @throws HoldLostError if the session ended before anything was sent
 * @throws ResourceExhaustedError if etcd is over quota. The settlement is retried in the background.
 */
export async function settle(
  context: QueueContext,
  job: OwnedJob,
  disposition: Disposition,
  onEnd: () => void = () => {},
): Promise<boolean> {
  const { ticket } = job;
  const { session } = ticket;
  const settlement = new Settlement(context, job, disposition);
  const run = async (mayPostpone: boolean): Promise<Result> => {
    const result = await retry(session.options.runtime, () => settlement.attempt(), {
      signal: session.signal,
      backoff: fastBackoff,
      shouldRetry: (error) =>
        isUnavailableOrUnknown(error) &&
        session.isAlive() &&
        !(mayPostpone && isSpaceExceeded(error) && !settlement.dropOutcome()),
    }).catch((error: unknown) => {
      if (!isSpaceExceeded(error) && session.isAlive()) session.runInBackground(leaveLine(ticket));
      throw error;
    });
    session.messages.end(ticket.key);
    return result;
  };
  let isPostponed = false;
  try {
    const result = await run(true);
    if (result !== 'unknown') return result === 'applied';
    throw new OutcomeUnknownError(
      `the response to settling ${ticket.title} was lost, and etcd has compacted the history that would show the outcome: ` +
        'either it was settled, or it was force-released and goes to another worker',
    );
  } catch (error) {
    if (!session.isAlive()) throw settlement.sessionEndedError(error);
    if (!isSpaceExceeded(error)) throw error;
    isPostponed = true;
    session.runInBackground(run(false).then(onEnd, onEnd));
    throw new ResourceExhaustedError(
      `${ticket.title} is not settled yet because etcd is over quota. Conclave keeps retrying until space is available.`,
      { cause: error },
    );
  } finally {
    if (!isPostponed) onEnd();
  }
}

type Result = 'applied' | 'claim lost' | 'unknown';

class Settlement {
  readonly #context: QueueContext;
  readonly #job: OwnedJob;
  #disposition: Disposition;
  /** An earlier request got no response and may have been applied. */
  #mayBeApplied = false;
  /** The job was canceled, but its handler completed it. */
  #wasCancelled = false;
  /** The outcome is not stored, because etcd is over quota. */
  #isOutcomeDropped = false;
  /** The floor of the job's lane, as far as it is known. */
  #floor = 0n;

  constructor(context: QueueContext, job: OwnedJob, disposition: Disposition) {
    this.#context = context;
    this.#job = job;
    this.#disposition = disposition;
  }

  async attempt(): Promise<Result> {
    const { layout, connection, retention } = this.#context;
    const { ticket, id, body } = this.#job;
    const { session } = ticket;
    session.assertAlive();
    const move = await this.#move();
    session.assertAlive(); // from here on, the request may be sent
    const keysToRead = [ticket.key, layout.cancelOf(id), session.key, layout.activeOf(id)];
    const { floorKey } = layout.ready.lane(body.priority);
    const response = await connection.store
      .commit(
        txn({
          if: move.if,
          then: [ticket.removeRequest(), ...move.then],
          else: [...keysToRead.map((key) => get(key, { keysOnly: true })), get(floorKey)],
        }),
        // No signal: even after the session ends, the response shows whether the job was settled. `withTurn`
        // lets the request carry the worker's next claim.
        { timeoutMs: session.requestTimeoutMs, withTurn: true },
      )
      .catch((error: unknown) => {
        if (isConclaveError(error, 'OUTCOME_UNKNOWN') || session.signal.aborted) this.#mayBeApplied = true;
        if (!isConclaveError(error, 'NOT_FOUND')) throw error;
        retention.forget(); // the only lease that this transaction uses
        throw tryAgain;
      });
    session.options.runtime.probe('queue.settled');
    if (response.succeeded) return 'applied';
    const [claim, cancel, self, active, floor] = response.responses.map((each) => kvsOf([each])[0]);
    if (claim?.createRevision !== ticket.createRevision) {
      if (!this.#mayBeApplied) return 'claim lost';
      if (!session.epoch.observe(self)) throw session.signal.reason;
      return this.#resultOfEarlierRequest(active, response.header.revision);
    }
    if (cancel && this.#disposition.kind === 'completed') this.#wasCancelled = true;
    else if (cancel) this.#disposition = { kind: 'cancelled' };
    if (floor) this.#floor = floorIn(floor);
    throw tryAgain;
  }

  /**
   * Determines whether a request whose response was lost deleted the claim. Only a settlement deletes the
   * claim and the record in one revision. After a force-release, the record outlives the claim.
   */
  async #resultOfEarlierRequest(active: KeyValue | undefined, now: bigint): Promise<Result> {
    const { key, createRevision, session } = this.#job.ticket;
    if (active?.createRevision === createRevision) return 'claim lost';
    const revision = await deletionOf(this.#context, key, { from: createRevision, to: now }, session.signal);
    const reads = [
      get(this.#context.layout.activeOf(this.#job.id), { revision, keysOnly: true }),
      get(key, { revision: revision - 1n, keysOnly: true }), // fails if the search ran into a compaction
    ] as const;
    const past = await readHistory(this.#context, reads, session.signal);
    if (!past) return 'unknown';
    return past[0].kvs.length === 0 ? 'applied' : 'claim lost';
  }

  /**
   * Stops storing the outcome of a completed job, so that its settlement only deletes and works over quota.
   * That is not possible if it has follow-up jobs or dependents, or if it was canceled: a job that leaves no
   * trace counts as completed.
   *
   * @returns false if the settlement must wait for space
   */
  dropOutcome(): boolean {
    const disposition = this.#disposition;
    this.#isOutcomeDropped =
      disposition.kind === 'completed' && !disposition.next && !this.#job.body.hasDependents;
    return this.#isOutcomeDropped;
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
    const disposition = this.#disposition;
    const { kind } = disposition;
    const next = (kind === 'completed' && (await disposition.next?.())) || noMove;
    // A canceled job is not retried. It may still complete, but then its outcome must be stored.
    const failsIfCancelled = kind === 'completed' ? this.#needsNoOutcome() : kind !== 'cancelled';
    const from = { ...locationOf(this.#context, this.#job), ...(failsIfCancelled && { cancelRevision: 0n }) };
    return atomically([transition(this.#context.layout, { ...(await this.#transition()), from }), next]);
  }

  async #transition(): Promise<Omit<Transition, 'from'>> {
    const disposition = this.#disposition;
    const at = this.#context.connection.runtime.wallNow();
    switch (disposition.kind) {
      case 'completed':
        return {
          cause: 'ack',
          to: { kind: 'completed', result: disposition.result, at, lease: await this.#lease() },
        };
      case 'cancelled':
        return { cause: 'stop', to: { kind: 'cancelled', at, lease: await this.#lease() } };
      case 'returned':
        return { cause: 'release', to: { kind: 'front', key: this.#job.readyKey, floor: this.#floor } };
      case 'dead': {
        const { reason, counted, error } = disposition;
        const to = { kind: 'dead', reason, at } as const;
        return counted ? { cause: 'fail', to, failure: counted } : { cause: 'reject', to, error };
      }
      case 'requeue': {
        const { delayMs, counted } = disposition;
        const to = await this.#requeueTarget(at, delayMs);
        return counted ? { cause: 'fail', to, failure: counted } : { cause: 'release', to };
      }
    }
  }

  async #requeueTarget(now: number, delayMs: number): Promise<Target> {
    const { connection, layout } = this.#context;
    if (delayMs > 0)
      return { kind: 'delayed', runAt: now + delayMs, delayMs, keepsSlot: this.#job.keepsSlot };
    const { header } = await connection.store.get(layout.paused, { keysOnly: true });
    return { kind: 'lane', position: { revision: header.revision } };
  }

  async #lease(): Promise<bigint | undefined> {
    return this.#isOutcomeDropped || this.#needsNoOutcome()
      ? undefined
      : this.#context.retention.leaseIfRetained();
  }

  /** Returns whether the outcome could be stored but has no reader: no result, no chosen id, and no cancel. */
  #needsNoOutcome(): boolean {
    const disposition = this.#disposition;
    if (disposition.kind !== 'completed' || this.#isOutcomeDropped || this.#context.retention.keepMs === 0)
      return false;
    return disposition.result === undefined && !this.#job.body.isNamed && !this.#wasCancelled;
  }
}
