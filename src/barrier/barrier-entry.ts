import { setMaxListeners } from 'node:events';
import { ConflictError } from '../base/errors.js';
import { ticketNameIn } from '../base/keys.js';
import type { Link } from '../base/linked-list.js';
import { PublicAbortController } from '../base/outside-callbacks.js';
import { Wait, type WaitOptions } from '../base/wait.js';
import { leaveLine } from '../line/remove-ticket.js';
import { type NotTaken, takeTicketIf } from '../line/take.js';
import { Ticket } from '../line/ticket.js';
import type { Dependent } from '../session/session-monitor.js';
import { compare, prefix, remove, txn } from '../store/model/operations.js';
import type { Arrival, TrippedArrival } from './arrival.js';
import type { TrippedRound } from './arrival-decision.js';
import { type BackgroundCleanup, withBackgroundCleanup } from './background-cleanup.js';
import { BarrierLine } from './barrier-line.js';
import { DepartureDecision } from './departure-decision.js';
import { removeAllIf } from './unneeded-keys.js';

/** A party's stay inside a double barrier, together with all other parties of the round. */
export class BarrierEntry implements AsyncDisposable {
  /** The key of the ticket. */
  readonly key: string;
  /** The number of the round, a revision of the store: the same for all its parties, and larger than in every earlier round. */
  readonly round: bigint;
  /** The position of this party in the order of arrival, from 0. */
  readonly index: number;
  /**
   * Aborts when this party has lost, or may have lost, its place inside (`SessionLostError`, or `ConflictError` if somebody
   * removed its ticket), and with `ClosedError` when the program is asked to stop. Does not abort by leaving.
   */
  readonly signal: AbortSignal;

  readonly #arrival: Arrival;
  readonly #ticket: Ticket;
  readonly #entered: TrippedRound;
  readonly #controller = new PublicAbortController();
  readonly #dependent: Link<Dependent>;
  #leaving: Promise<void> | undefined;
  #body: Promise<unknown> | undefined;

  /** @internal Entries come from the barrier. */
  constructor(arrival: Arrival, { ticket, result }: TrippedArrival) {
    this.#arrival = arrival;
    this.#ticket = ticket;
    this.#entered = result;
    this.key = ticket.key;
    this.round = result.round;
    this.index = result.index;
    this.signal = this.#controller.signal;
    setMaxListeners(0, this.signal); // all work that can be interrupted listens: many are no leak
    this.#dependent = ticket.session.remember({
      key: ticket.key,
      createRevision: ticket.createRevision,
      stop: (reason) => this.#stop(reason),
      sessionLost: (error) => this.#controller.abort(error),
      keyGone: () => this.#controller.abort(ticket.messages.whyGone(ticket.key)),
      note: undefined,
    });
  }

  /**
   * Leaves, and waits until all others have left. One round trip and a watch; for the last party, two round trips and no watch.
   * Idempotent: the options of the first call count.
   *
   * Whether this resolves or rejects, the party has left. If it gives up waiting (timeout, signal, close), the others get
   * `BrokenBarrierError`, since it has gone without them; unless all had left before that reached the store.
   *
   * @throws BrokenBarrierError if another party died inside, or gave up waiting for the others to leave
   * @throws SessionLostError if the session was lost before; ConflictError if somebody removed the ticket; WaitTimeoutError; the
   * signal's reason; ClosedError; AuthError
   * @throws TypeError, RangeError for bad options, before anything is sent: then the party is still inside
   */
  async leave(options: WaitOptions = {}): Promise<void> {
    this.#leaving ??= this.#leave(this.#startWait(options));
    return this.#leaving;
  }

  /** Leaves as `leave` does, but never rejects, so that it cannot hide an error of the block that it ends. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.leave().catch(() => {});
  }

  /** @internal Runs `work` inside, then leaves. @param signal ends the wait for the others */
  during<T>(work: (entry: BarrierEntry) => T | Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    const body = this.#run(work, signal);
    this.#body = body;
    return body;
  }

  async #run<T>(work: (entry: BarrierEntry) => T | Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    let result: T;
    try {
      result = await work(this);
    } catch (error) {
      await this.leave({ signal }).catch(() => {}); // The body's error is the one to report.
      throw error;
    }
    await this.leave({ signal });
    return result;
  }

  /** @throws TypeError, RangeError */
  #startWait(options: WaitOptions): Wait {
    const { keys, connection } = this.#arrival;
    const { runtime, store, closing } = connection;
    const { signal } = options;
    // If the signal has aborted, the party still leaves, but does not wait for the others.
    const hasAborted = signal?.aborted === true;
    const patient = hasAborted ? { ...options, signal: undefined } : options;
    const wait = Wait.start(runtime, patient, `${keys.title}: leave`, store.timeoutMs);
    if (hasAborted) wait.endsWith(signal);
    wait.endsWith(closing);
    return wait;
  }

  async #leave(wait: Wait): Promise<void> {
    const { session } = this.#ticket;
    try {
      session.forget(this.#dependent);
      session.assertAlive();
      wait.endsWith(session.signal);
      await withBackgroundCleanup(session, (cleanup) => this.#leaveWithAll(wait, cleanup));
    } finally {
      wait.end();
    }
  }

  async #leaveWithAll(wait: Wait, cleanup: BackgroundCleanup): Promise<void> {
    const { keys } = this.#arrival;
    const { session } = this.#ticket;
    const line = this.#departures();
    // Goes on when the wait ends: a party that is gone must not stay inside.
    const taking = takeTicketIf(line.request(session, { entered: ticketNameIn(this.key) }, wait), {
      signal: session.signal,
      isPatient: true,
      if: this.#ticket.guards(),
      then: [remove(this.key)],
    });
    try {
      wait.obstacle = '; the store has not answered yet';
      const taken = await wait.race(taking);
      if (!(taken instanceof Ticket)) return await this.#ticket.explainGone(wait.signal);
      const decision = new DepartureDecision(keys, this.#entered, taken);
      const outcome = await line.untilDecided(taken, decision, wait);
      if (outcome === 'gone') return await this.#ticket.explainGone(wait.signal);
      if (outcome.kind === 'broken') throw this.#arrival.broken(outcome.by, ' while it was left');
      if (outcome.kind === 'unreadable') throw new ConflictError(`${keys.title}: its outcome cannot be read`);
    } finally {
      line.end();
      cleanup.add(this.#clean(taking));
    }
  }

  #departures(): BarrierLine {
    const { connection, keys } = this.#arrival;
    const { round } = this;
    const isNobodyInside = compare.createRevision(prefix(keys.arrivals), '=', 0n);
    return new BarrierLine(connection, keys, {
      ticketPrefix: keys.departures(round),
      opsToLeave: (ticketKey, line, barrier) => {
        // Once no party of the round is inside, nobody will ask for this outcome any more.
        const isLeft = barrier?.tickets.every(({ createRevision }) => createRevision > round) ?? false;
        const outcome = txn({ if: line.isOnly(ticketKey), then: [remove(keys.departureOutcome(round))] });
        return [...(isLeft ? [outcome] : []), removeAllIf(keys, [isNobodyInside])];
      },
    });
  }

  async #clean(taking: Promise<Ticket | NotTaken>): Promise<void> {
    const taken = await taking.catch(() => undefined);
    // The party could not leave in order. Its ticket is removed, and to the others it has died.
    if (taken === undefined) return leaveLine(this.#ticket);
    this.#ticket.session.messages.end(this.key);
    if (taken instanceof Ticket) await leaveLine(taken);
  }

  async #stop(reason: Error): Promise<void> {
    this.#controller.abort(reason);
    // A callback is waited for, and leaves by itself. Without one there is nothing to wait for.
    if (this.#body) await this.#body.catch(() => {});
    await this[Symbol.asyncDispose]();
  }
}
