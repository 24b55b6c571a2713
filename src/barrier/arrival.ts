import { BrokenBarrierError, ConflictError } from '../base/errors.js';
import type { Place } from '../base/keys.js';
import { serializable } from '../base/serializable.js';
import { raceWithGrace, type Wait, type WaitOptions } from '../base/wait.js';
import type { ClientContext } from '../hold/client-context.js';
import { observe, type ObserveOptions } from '../hold/observe.js';
import { sessionForWait } from '../hold/session-for-wait.js';
import { withWait } from '../hold/with-wait.js';
import { leaveLine } from '../line/remove-ticket.js';
import { takeTicket } from '../line/take.js';
import type { Ticket } from '../line/ticket.js';
import { withRoom } from '../session/lease-pool.js';
import type { Session } from '../session/session.js';
import { prefix } from '../store/model/operations.js';
import {
  ArrivalDecision,
  type ArrivalResult,
  type BarrierRules,
  type TrippedRound,
} from './arrival-decision.js';
import { type BackgroundCleanup, withBackgroundCleanup } from './background-cleanup.js';
import { BarrierKeys, type BarrierKind } from './barrier-keys.js';
import { BarrierLine } from './barrier-line.js';
import { BarrierState } from './barrier-state.js';
import type { BarrierParty } from './outcome-value.js';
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
  readonly line: BarrierLine<ArrivalResult>;
  readonly ticket: Ticket;
  readonly result: TrippedRound;
}

/**
 * Handles a party's arrival at a barrier, from the call until the round trips. A failed attempt leaves no
 * keys behind.
 */
export class Arrival {
  readonly connection: ClientContext;
  readonly keys: BarrierKeys;
  readonly rules: BarrierRules;

  /** @throws TypeError, RangeError for an invalid name or path */
  constructor(
    connection: ClientContext,
    place: Place,
    { kind, parties }: { readonly kind: BarrierKind; readonly parties: number },
  ) {
    this.connection = connection;
    this.keys = new BarrierKeys(connection.namespace, kind, place);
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
  async enter<T>(options: WaitOptions, use: (entered: TrippedArrival) => T): Promise<T> {
    const { title, prefix } = this.keys;
    return withWait(this.connection, options, `${title} (${prefix})`, async (wait) => {
      const session = await sessionForWait(this.connection, wait);
      const turning = this.connection.runtime.untilLoopTurns?.(); // 1,000 parties may arrive in one turn
      if (turning) await wait.race(turning);
      return withBackgroundCleanup(session, async (cleanup) => {
        const { line, ticket, result } = await this.#enter(session, wait, cleanup);
        try {
          if (result.kind === 'gone') return await ticket.explainGone(wait.signal);
          session.assertAlive();
          // A party passes while `close` is in progress, as the others do, but not after `close` has returned.
          this.connection.closed.throwIfAborted();
          if (result.kind === 'tripped') return use({ line, ticket, result });
          if (result.kind === 'broken') throw this.broken(result.by);
          throw new ConflictError(`${title}: ${result.reason}`);
        } catch (error) {
          if (result.kind !== 'refused' || !result.isWithdrawn) cleanup.add(line.remove(ticket));
          throw error;
        }
      });
    });
  }

  /** Yields the current number of arrived parties, and then every change. */
  async *progress(options: ObserveOptions): AsyncGenerator<BarrierProgress, void, undefined> {
    const { keys, rules } = this;
    const { parties } = rules;
    const barrier = new BarrierState(keys, 0n, []);
    let last = -1;
    const states = observe(this.connection, prefix(keys.prefix), options, `${keys.title}: observe`);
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

  async #enter(
    session: Session,
    wait: Wait,
    cleanup: BackgroundCleanup,
  ): Promise<Omit<TrippedArrival, 'result'> & { readonly result: ArrivalResult }> {
    const { keys, rules } = this;
    let isTaken = false;
    const line = new BarrierLine(this.connection, keys, {
      ticketPrefix: keys.arrivals,
      decision: new ArrivalDecision(rules),
      opsToEnter: (ticket) => [ticket, createWithdrawalKey(keys)],
      opsToLeave: (ticketKey, lineItself) => [
        ...(isTaken ? [] : [withdrawRejected(keys, ticketKey)]),
        removeAllIf(keys, lineItself.isOnly(ticketKey)),
      ],
    });
    const options = { keys: 1, signal: wait.ended, retriesUnavailable: true };
    const taking = withRoom(session, options, (owner) =>
      takeTicket(line.request(owner, { parties: rules.parties }, wait), options),
    ).finally(() => (isTaken = true));
    try {
      wait.waitReason = '; etcd has not responded yet';
      const ticket = await wait.race(taking);
      const result = await line.untilDecided(ticket, wait);
      if (result.kind !== 'refused') return { line, ticket, result };
      // An outcome that covers this party may have been written in the meantime.
      const late = await wait.race(withdraw(keys, ticket));
      return { line, ticket, result: late ?? { ...result, isWithdrawn: true } };
    } catch (error) {
      const result = await this.#giveUp(session, taking, wait, cleanup);
      if (!result) throw error;
      return { line, ticket: await taking, result };
    } finally {
      line.end();
    }
  }

  /**
   * Withdraws the ticket. If etcd is slow, the withdrawal continues in the background.
   *
   * @returns the result that was decided before the ticket could be withdrawn; undefined if there is none or
   *   it is not known yet
   */
  async #giveUp(
    session: Session,
    taking: Promise<Ticket>,
    { signal }: Wait,
    cleanup: BackgroundCleanup,
  ): Promise<ArrivalResult | undefined> {
    const withdrawing = taking.then((ticket) => withdraw(this.keys, ticket));
    const grace = { signal, graceMs: session.requestTimeoutMs };
    const result = await raceWithGrace(this.connection.runtime, withdrawing, grace).catch(() => undefined);
    if (!result) {
      const leaving = withdrawing.then(
        async (late) => late && leaveLine(await taking),
        async () => leaveLine(await taking),
      );
      cleanup.add(leaving);
    }
    return result;
  }
}
