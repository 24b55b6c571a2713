import { toText } from '../base/bytes.js';
import { BrokenBarrierError, ConflictError, isConclaveError } from '../base/errors.js';
import type { Place } from '../base/keys.js';
import { serializable } from '../base/serializable.js';
import { checkOptions, raceWithGrace, type Wait, withGrace } from '../base/wait.js';
import type { ClientContext } from '../core/context/client-context.js';
import { observe, type ObserveOptions } from '../core/context/observe.js';
import { sessionForWait } from '../core/context/session-for-wait.js';
import { withWait } from '../core/context/with-wait.js';
import { leaveWaitQueue } from '../core/wait-queue/remove-ticket.js';
import { createTicket } from '../core/wait-queue/create-ticket.js';
import type { Ticket } from '../core/wait-queue/ticket.js';
import { withLeaseCapacity } from '../core/session/lease-pool.js';
import type { Session } from '../core/session/session.js';
import { prefix } from '../store/model/operations.js';
import { AbandonedTickets, type PartyCall } from './abandoned-tickets.js';
import {
  ArrivalDecision,
  type ArrivalResult,
  type BarrierRules,
  type TrippedRound,
} from './arrival-decision.js';
import { type BackgroundCleanup, withBackgroundCleanup } from './background-cleanup.js';
import { BarrierKeys, type RoundBarrierKind } from './barrier-keys.js';
import { BarrierWaitQueue } from './barrier-wait-queue.js';
import { BarrierState } from './barrier-state.js';
import type { ArrivalOptions } from './options.js';
import type { BarrierParty } from './outcome-value.js';
import { PartyId, unmarkIfAny } from './party-id.js';
import { removeAllIf } from './unneeded-keys.js';
import { createWithdrawalKey, withdraw, withdrawRejected } from './withdrawal.js';

/** The number of parties that have arrived for a round, at one etcd revision. */
export interface BarrierProgress {
  readonly arrived: number;
  readonly parties: number;
  readonly revision: bigint;
}

/** A party whose round has tripped. Its ticket still exists. */
export interface TrippedArrival {
  readonly waitQueue: BarrierWaitQueue<ArrivalResult>;
  readonly ticket: Ticket;
  readonly result: TrippedRound;
  readonly id: PartyId | undefined;
}

/** The state of one call of `enter`. */
interface Attempt {
  readonly call: PartyCall;
  readonly session: Session;
  readonly wait: Wait;
  readonly cleanup: BackgroundCleanup;
}

/**
 * Handles a party's arrival at a barrier, from the call until the round trips. The ticket of a failed attempt
 * is removed in the background, and at the latest before the client's next arrival.
 */
export class Arrival {
  readonly client: ClientContext;
  readonly keys: BarrierKeys;
  readonly rules: BarrierRules;
  readonly abandoned: AbandonedTickets;

  /** @throws TypeError, RangeError for an invalid name or path */
  constructor(
    client: ClientContext,
    place: Place,
    { kind, parties }: { readonly kind: RoundBarrierKind; readonly parties: number },
  ) {
    this.client = client;
    this.abandoned = AbandonedTickets.of(client.store);
    this.keys = new BarrierKeys(client.namespace, kind, place);
    this.rules = { keys: this.keys, parties, isExclusive: kind === 'double barrier' };
  }

  /**
   * Arrives and waits for the other parties.
   *
   * A party that gives up (timeout, signal or close) first checks with etcd whether the round has tripped. If
   * it has, the call still resolves. If etcd does not respond to that check within one request timeout, the
   * call rejects with the original error, even though the round may have tripped.
   *
   * @param use called with the ticket in the same event loop turn in which the round is seen to have tripped
   */
  async enter<T>(options: ArrivalOptions, use: (entered: TrippedArrival) => T): Promise<T> {
    const { keys } = this;
    const what = `${keys.title} (${keys.prefix})`;
    checkOptions(options, ['timeoutMs', 'signal', 'id'], what);
    const { timeoutMs, signal } = options;
    const id = options.id === undefined ? undefined : new PartyId(keys, options.id);
    return withWait(this.client, { timeoutMs, signal }, what, async (wait) => {
      const session = await sessionForWait(this.client, wait);
      const removing = this.abandoned.remove(keys, session, wait);
      if (removing) await removing;
      const turning = this.client.runtime.untilLoopTurns?.(); // 1,000 parties may arrive in one turn
      if (turning) await wait.race(turning);
      return withBackgroundCleanup(session, (cleanup) => {
        const call: PartyCall = { keys, id, ticket: undefined };
        return this.abandoned.track(call, wait, this.#pass({ call, session, wait, cleanup }, use));
      });
    });
  }

  /** Yields the current number of arrived parties, and then every change. */
  async *progress(options: ObserveOptions): AsyncGenerator<BarrierProgress, void, undefined> {
    const { keys, rules } = this;
    const { parties } = rules;
    const barrier = new BarrierState(keys, 0n, []);
    let last = -1;
    const states = observe(this.client, prefix(keys.prefix), options, `${keys.title}: observe`);
    for await (const { revision, kvs } of states) {
      barrier.replace(revision, kvs);
      const arrived = Math.min(parties, barrier.waitingFor(parties).count);
      if (arrived !== last) yield serializable({ arrived, parties, revision });
      last = arrived;
    }
  }

  /**
   * Creates the error for a broken round.
   *
   * @param when a phrase to include in the message
   */
  broken({ ticket, holder }: BarrierParty, when = ''): BrokenBarrierError {
    const key = this.keys.arrivals + ticket;
    const message = `${this.keys.title}: the round broke${when} because ${holder} (${key}) is gone`;
    return new BrokenBarrierError(message, { key, party: holder });
  }

  async #pass<T>(attempt: Attempt, use: (entered: TrippedArrival) => T): Promise<T> {
    const { call, session, wait, cleanup } = attempt;
    const { waitQueue, ticket, result } = await this.#enter(attempt);
    if (result.kind !== 'tripped') this.abandoned.forget(call);
    try {
      if (result.kind === 'gone') return await this.#explainGone(ticket, attempt);
      // A party inside a double barrier relies on its ticket, which a session in doubt may have lost.
      const staysInside = result.kind === 'tripped' && this.rules.isExclusive;
      while (staysInside && !ticket.session.isValid()) await this.#resolveDoubt(ticket.session, wait);
      session.assertAlive();
      // A party passes while `close` is in progress, as the others do, but not after `close` has returned.
      this.client.closed.throwIfAborted();
      if (result.kind === 'tripped') return use({ waitQueue, ticket, result, id: call.id });
      if (result.kind === 'broken') throw this.broken(result.by);
      throw new ConflictError(`${this.keys.title}: ${result.reason}`);
    } catch (error) {
      if (result.kind !== 'refused' || !result.isWithdrawn) cleanup.add(waitQueue.remove(ticket));
      throw error;
    }
  }

  /** The round has tripped, so a party that gives up still waits for one request timeout. */
  #resolveDoubt(session: Session, wait: Wait): Promise<void> {
    wait.waitReason = '; etcd has not confirmed the session yet';
    const grace = { signal: wait.ended, graceMs: session.requestTimeoutMs };
    return withGrace(this.client.runtime, grace, (ended) => session.untilValid(ended));
  }

  #explainGone(ticket: Ticket, { call: { id }, wait }: Attempt): Promise<never> {
    return ticket.explainGone(wait.signal).catch((cause: unknown) => {
      if (!id || wait.ended.aborted || !isConclaveError(cause, 'CONFLICT')) throw cause;
      const reason = `another call arrived with the id ${JSON.stringify(id.id)}, or ${ticket.key} was deleted`;
      throw new ConflictError(`${this.keys.title}: ${reason}. Give each party its own id`, { cause });
    });
  }

  async #enter(
    attempt: Attempt,
  ): Promise<Pick<TrippedArrival, 'waitQueue' | 'ticket'> & { readonly result: ArrivalResult }> {
    const { keys, rules } = this;
    const { call, session, wait } = attempt;
    const { id } = call;
    let owner = session;
    let isCreationSettled = false;
    const waitQueue = new BarrierWaitQueue(this.client, keys, {
      ticketPrefix: keys.arrivals,
      decision: new ArrivalDecision(rules),
      id,
      // At a double barrier, a ticket counts as inside if an outcome lists its name.
      reusesNames: !rules.isExclusive,
      opsToEnter: (ticket) => {
        this.abandoned.assign(call, owner, toText(ticket.key));
        return [ticket, createWithdrawalKey(keys), ...(id ? [id.mark(ticket)] : [])];
      },
      opsToLeave: (ticketKey, ownWaitQueue) => [
        ...(isCreationSettled ? [] : [withdrawRejected(keys, ticketKey)]),
        removeAllIf(keys, ownWaitQueue.onlyTicketConditions(ticketKey)),
      ],
    });
    const options = { keys: 1, signal: wait.ended, retriesUnavailable: true };
    const creating = withLeaseCapacity(session, options, (available) => {
      owner = available;
      const request = waitQueue.request(owner, { parties: rules.parties }, wait);
      return id ? id.createTicket(request, wait) : createTicket(request, options);
    }).finally(() => (isCreationSettled = true));
    try {
      wait.waitReason = '; etcd has not responded yet';
      const ticket = await wait.race(creating);
      const result = await waitQueue.untilDecided(ticket, wait);
      if (result.kind !== 'refused') return { waitQueue, ticket, result };
      // An outcome that covers this party may have been written in the meantime.
      const late = await wait.race(this.#withdraw(call, ticket));
      return { waitQueue, ticket, result: late ?? { ...result, isWithdrawn: true } };
    } catch (error) {
      const result = await this.#giveUp(attempt, creating);
      if (!result) throw error;
      return { waitQueue, ticket: await creating, result };
    } finally {
      waitQueue.end();
    }
  }

  /**
   * Withdraws the ticket. If etcd is slow, the withdrawal continues in the background.
   *
   * @returns the result that was decided before the ticket could be withdrawn; undefined if there is none or
   *   it is not known yet
   */
  async #giveUp(
    { call, session, wait: { signal }, cleanup }: Attempt,
    creating: Promise<Ticket>,
  ): Promise<ArrivalResult | undefined> {
    const withdrawing = creating.then(
      (ticket) => this.#withdraw(call, ticket),
      (error: unknown) => {
        // After other errors, the ticket may exist. See `createTicket`.
        if (error === signal.reason && session.isAlive()) this.abandoned.forget(call);
        throw error;
      },
    );
    const grace = { signal, graceMs: session.requestTimeoutMs };
    const result = await raceWithGrace(this.client.runtime, withdrawing, grace).catch(() => undefined);
    if (!result) {
      const leaving = withdrawing.then(
        async (late) => late && leaveWaitQueue(await creating),
        async () => leaveWaitQueue(await creating),
      );
      cleanup.add(leaving.then(() => session.isAlive() && this.abandoned.forget(call)));
    }
    return result;
  }

  async #withdraw(call: PartyCall, ticket: Ticket): Promise<ArrivalResult | undefined> {
    const result = await withdraw(this.keys, ticket, unmarkIfAny(call.id, ticket.key));
    if (!result) this.abandoned.forget(call);
    return result;
  }
}
