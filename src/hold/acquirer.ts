import { Activity, type LockFacts } from '../base/activity.js';
import { AlreadyHeldError, UnavailableError, WaitTimeoutError } from '../base/errors.js';
import { checkOptions, Wait, type WaitOptions } from '../base/wait.js';
import { prefix } from '../store/model/operations.js';
import type { Connection } from './client-context.js';
import type { TicketSpec } from '../line/ticket-spec.js';
import { untilAdmitted } from '../line/admission.js';
import { leaveLine, removeTicket, requeueTicket } from '../line/remove-ticket.js';
import { Grant } from './grant.js';
import type { Hold } from './hold.js';
import type { Line, LineState } from '../line/line.js';
import type { LineViews } from '../line/line-view.js';
import { alone, type LocalQueue, type LocalTurn, type LocalWait } from './local-queue.js';
import { describeOlder, hintFor, noAnswer } from './wait-messages.js';
import { untilLockDelaysPass } from './until-lock-delays-pass.js';
import { heldInContext } from './callback-context.js';
import type { Session } from '../session/session.js';
import { sessionForWait } from './session-for-wait.js';
import { takeIfAdmitted, takeTicket } from '../line/take.js';
import { type Older, readsOf, type TicketRequest, statesOf, type Ticket } from '../line/ticket.js';

export interface AcquirerOptions {
  readonly lines: readonly Line[];
  /** For messages: `mutex "orders/42"`. */
  readonly title: string;
  /** What waits and holds are reported as. @default not as activities: the library takes it for itself */
  readonly lock?: Omit<LockFacts, 'namespace'>;
  /** Contenders of one process wait for each other here, and the first of them in the store. For one line. @default each waits there */
  readonly queuesLocally?: LocalWait;
  /** By which its lines are followed. @default the connection's */
  readonly views?: LineViews;
  /** A callback that asks for what it holds gets it once more; undefined: there is no such choice. */
  readonly isReentrant?: boolean | undefined;
}

export type TryOptions = Pick<WaitOptions, 'signal'>;

/** What a callback holds of the lines that it asks for. */
interface HeldHere {
  readonly ticket: Ticket;
  /** By the same names and in the same mode. */
  readonly isAsAsked: boolean;
  /** Given once more; only to the reentrant. */
  readonly again: Grant | undefined;
}

/** Makes the kind of hold that a primitive gives out. */
export type MakeHold<H extends Hold> = (grant: Grant) => H;

/** Leads from a call to a hold. An attempt that fails leaves nothing behind. */
export class Acquirer {
  readonly connection: Connection;
  readonly #options: AcquirerOptions;
  /** For messages: what is asked for, and where that stands. */
  readonly #what: string;
  readonly #lock: LockFacts | undefined;

  constructor(connection: Connection, options: AcquirerOptions) {
    this.connection = connection;
    this.#options = options;
    this.#lock = options.lock && { namespace: connection.namespace, ...options.lock };
    this.#what = `${options.title} (${options.lines.map(({ prefix }) => prefix).join(', ')})`;
  }

  /**
   * Waits in line until the ticket is admitted.
   *
   * If the wait ends otherwise (timeout, abort, session lost) it rejects at once. In the background the ticket goes to the next task
   * of this process that waits, or is removed, at the latest with the session, also if the request for it was not answered yet.
   */
  acquire<H extends Hold>(spec: TicketSpec, options: WaitOptions, make: MakeHold<H>): Promise<H> {
    return this.#reported(() => this.#acquire(spec, options, make));
  }

  /** Never waits for others, and never stands in line. @returns undefined if it is not to be had at once */
  tryAcquire<H extends Hold>(
    spec: TicketSpec,
    options: TryOptions,
    make: MakeHold<H>,
  ): Promise<H | undefined> {
    return this.#reported(() => this.#tryAcquire(spec, options, make));
  }

  #reported<H extends Hold | undefined>(acquire: () => Promise<H>): Promise<H> {
    const lock = this.#lock;
    const waiting =
      lock && Activity.begin('wait', this.connection.runtime, () => ({ ...lock, isGranted: false }));
    const acquiring = acquire();
    waiting?.endWith(acquiring, (hold) => (waiting.facts.isGranted = hold !== undefined));
    return acquiring;
  }

  async #acquire<H extends Hold>(spec: TicketSpec, options: WaitOptions, make: MakeHold<H>): Promise<H> {
    const wait = this.#startWait(options);
    try {
      const turning = this.connection.runtime.untilLoopTurns?.();
      if (turning) await wait.race(turning);
      const held = this.#heldHere(spec);
      if (held?.again) return await this.#join(held.again, wait, make);
      if (held) throw this.#alreadyHeld(held);
      if (wait.immediate) {
        const hold = await this.#tryAcquire(spec, { signal: options.signal }, make);
        if (hold) return hold;
        throw wait.timeout();
      }
      const session = await sessionForWait(this.connection, wait);
      const turn = await this.#turn(session, spec, wait);
      return await this.#grant(await this.#enter(session, spec, wait, turn), turn, wait, make);
    } finally {
      wait.end();
    }
  }

  async #tryAcquire<H extends Hold>(
    spec: TicketSpec,
    options: TryOptions,
    make: MakeHold<H>,
  ): Promise<H | undefined> {
    checkOptions(options, ['signal'], `${this.#options.title}: tryAcquire`);
    const { signal } = options;
    const wait = this.#startWait({ signal, timeoutMs: this.connection.store.timeoutMs });
    try {
      const turning = this.connection.runtime.untilLoopTurns?.(); // what is held or refused here needs no I/O
      if (turning) await wait.race(turning);
      const held = this.#heldHere(spec);
      if (held) return held.again && (await this.#join(held.again, wait, make));
      const session = await wait.race(this.connection.session());
      wait.endsWith(session.signal);
      const queue = this.#queue(session);
      const turn = queue ? await queue.tryToEnter(wait.over) : alone;
      if (!turn) return undefined;
      const ticket = await this.#tryEnter(session, spec, wait, turn);
      if (ticket) return await this.#grant(ticket, turn, wait, make);
      void turn.end();
      return undefined;
    } catch (error) {
      if (signal?.aborted || !(error instanceof WaitTimeoutError)) throw error;
      throw new UnavailableError(`${error.message}: the store does not answer`, { cause: error });
    } finally {
      wait.end();
    }
  }

  /** Acquires, runs `work` under the hold, and releases in every case. */
  async run<H extends Hold, T>(acquire: () => Promise<H>, work: (hold: H) => T | Promise<T>): Promise<T> {
    if (typeof work !== 'function') throw new TypeError('run needs a function');
    const hold = await acquire();
    return this.connection.runCallback(() => hold.during(work));
  }

  /** Starts the clock of a blocking call. @throws ClosedError, RangeError, the signal's reason */
  #startWait(options: WaitOptions): Wait {
    const wait = Wait.start(this.connection.runtime, options, this.#what);
    wait.endsWith(this.connection.closing);
    return wait;
  }

  #queue(session: Session): LocalQueue | undefined {
    const { lines, queuesLocally } = this.#options;
    const [line] = lines;
    return queuesLocally && line && this.connection.queues.of(session, line.prefix, queuesLocally);
  }

  #turn(session: Session, spec: TicketSpec, wait: Wait): LocalTurn | Promise<LocalTurn> {
    const queue = this.#queue(session);
    if (!queue) return alone;
    wait.obstacle = '; another task of this process holds it, or waits for it, too';
    return queue.enter(wait.over, (ticket) => ticket.serves(spec, this.#options.lines));
  }

  #request(session: Session, spec: TicketSpec): TicketRequest {
    const { lines, title, views = this.connection.views } = this.#options;
    return { lines, title, session, spec, views, lock: this.#lock };
  }

  async #enter(session: Session, spec: TicketSpec, wait: Wait, turn: LocalTurn): Promise<Ticket> {
    const request = this.#request(session, spec);
    const take = (): Promise<Ticket> => takeTicket(request, { signal: wait.over, isPatient: true });
    let taking = turn.ticket ? Promise.resolve(turn.ticket) : take();
    try {
      while (true) {
        wait.obstacle = noAnswer;
        const ticket = await wait.race(taking);
        wait.obstacle = '';
        const onBlocked = (older: Older, line: Line): void => {
          turn.blocked();
          if (!wait.mayTimeOut) return;
          const start = request.lines.length > 1 ? `; ${line.title} is` : ';';
          wait.obstacle = describeOlder(older, start, this.connection.runtime.wallNow());
        };
        if ((await untilAdmitted(ticket, wait.over, onBlocked)) === 'admitted') return ticket;
        taking = goBehind(ticket, take);
      }
    } catch (error) {
      this.#abandon(session, leftOf(taking, wait), turn);
      throw error;
    }
  }

  async #tryEnter(
    session: Session,
    spec: TicketSpec,
    wait: Wait,
    turn: LocalTurn,
  ): Promise<Ticket | undefined> {
    const request = this.#request(session, spec);
    const taking = takeIfAdmitted(request, wait.over);
    try {
      return await wait.race(taking);
    } catch (error) {
      this.#abandon(session, leftOf(taking, wait), turn);
      throw error;
    }
  }

  /**
   * Makes a hold of an admitted ticket.
   *
   * @throws the reason of the wait, if it has ended since: `close` has told all holds to stop, and would miss this one
   */
  async #grant<H extends Hold>(ticket: Ticket, turn: LocalTurn, wait: Wait, make: MakeHold<H>): Promise<H> {
    try {
      if (ticket.spots.some(({ line }) => line.delay)) await wait.race(untilLockDelaysPass(ticket, wait));
      if (!ticket.session.isValid()) wait.obstacle = noAnswer;
      // Both asked in the same turn in which the hold becomes known.
      while (!ticket.session.isValid()) await ticket.session.untilValid(wait.over);
      wait.over.throwIfAborted();
      let holding = turn;
      const hold = make(new Grant(ticket, wait.waitedMs(), (held) => giveBack(held, holding)));
      holding = turn.granted();
      return hold;
    } catch (error) {
      this.#abandon(ticket.session, leftOf(Promise.resolve(ticket), wait), turn);
      throw error;
    }
  }

  /** One more hold on a ticket, at once: it must not be given back meanwhile. @throws ClosedError */
  async #join<H extends Hold>(held: Grant, wait: Wait, make: MakeHold<H>): Promise<H> {
    wait.over.throwIfAborted();
    const hold = make(held);
    try {
      await held.ticket.session.untilValid(wait.over);
      return hold;
    } catch (error) {
      await hold[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Ends the turn in the background, when it is known what is left of it. */
  #abandon(session: Session, left: Promise<Ticket | undefined>, turn: LocalTurn): void {
    session.runInBackground(left.then((ticket) => turn.end(ticket)));
  }

  /** What a callback around this code holds of these lines. */
  #heldHere(spec: TicketSpec): HeldHere | undefined {
    const { lines, isReentrant } = this.#options;
    const held = heldInContext
      .around()
      .find(({ grant }) => grant.ticket.standsIn(this.connection.store, lines));
    if (!held) return undefined;
    const { ticket } = held.grant;
    const isSame = held.spec === spec && ticket.spots.length === lines.length;
    const isAll = lines.every((line) => ticket.standsIn(this.connection.store, [line]));
    const again = isReentrant === true && isSame && isAll ? held.grant : undefined;
    return { ticket, isAsAsked: isSame && isAll, again };
  }

  #alreadyHeld({ ticket: { spots, createRevision }, isAsAsked }: HeldHere): AlreadyHeldError {
    const { isReentrant, title, lines } = this.#options;
    const shared = spots.find(({ line }) => lines.some(({ prefix }) => prefix === line.prefix));
    const key = shared?.key ?? '';
    const facts = { key, fencingToken: createRevision };
    const hint = hintFor({ mayBeReentrant: isReentrant !== undefined, isAsAsked });
    return new AlreadyHeldError(`${title}: the callback that asks holds ${key} already (${hint})`, facts);
  }

  /** The lines as they are now, all at one revision: one linearizable read. */
  async read(): Promise<readonly LineState[]> {
    const { connection } = this;
    connection.closing.throwIfAborted();
    const { lines } = this.#options;
    const [only, ...others] = lines;
    if (only && others.length === 0) {
      const { header, kvs } = await connection.store.get(prefix(only.prefix));
      return [only.stateOf(header.revision, kvs)];
    }
    const { header, responses } = await connection.store.txn({ then: readsOf(lines) });
    return statesOf(lines, { revision: header.revision, results: responses }).map(([, state]) => state);
  }
}

/** Should the store have no space for a new ticket now, one is taken in the usual way. */
async function goBehind(ticket: Ticket, take: () => Promise<Ticket>): Promise<Ticket> {
  const { wasThere, next } = await requeueTicket(ticket).catch((error: unknown) => {
    ticket.session.runInBackground(leaveLine(ticket));
    throw error;
  });
  if (next) return next;
  return wasThere ? take() : ticket.explainGone(ticket.session.signal);
}

/**
 * What an attempt that has failed leaves to the next task of this process: its place in the line, also if the request for it is
 * not answered yet. Nothing if it was not for lack of time: then the place may be worth nothing.
 */
async function leftOf(taking: Promise<Ticket | undefined>, { over }: Wait): Promise<Ticket | undefined> {
  const hasGivenUp = over.aborted;
  const ticket = await taking.catch(() => undefined);
  if (hasGivenUp || !ticket) return ticket;
  await leaveLine(ticket);
  return undefined;
}

/**
 * With somebody waiting in this process the ticket is exchanged for one at the end of the line, in one transaction: fair
 * to other processes, and cheaper than releasing and taking again.
 */
async function giveBack(ticket: Ticket, turn: LocalTurn): Promise<boolean> {
  let next: Ticket | undefined;
  try {
    const given = await (turn.hasFollower(ticket) ? requeueTicket(ticket) : removeTicket(ticket));
    next = given.next;
    return given.wasThere;
  } catch (error) {
    ticket.session.runInBackground(leaveLine(ticket));
    throw error;
  } finally {
    void turn.end(next);
  }
}
