import { Cancellation } from '../base/cancellation.js';
import { isConclaveError } from '../base/errors.js';
import { LinkedList } from '../base/linked-list.js';
import { checkWholeNumber } from '../base/numbers.js';
import { type Runtime, sleep } from '../base/runtime.js';
import { checkOptions, checkTimeout, raceSignal, type Wait } from '../base/wait.js';
import { whenAborted } from '../base/when-aborted.js';
import { untilAdmitted } from '../line/admission.js';
import { Line } from '../line/line.js';
import { leaveLine } from '../line/remove-ticket.js';
import { withinTotal } from '../line/rules.js';
import { takeIfAdmitted, takeTicket } from '../line/take.js';
import type { Ticket, TicketRequest } from '../line/ticket.js';
import { ticketSpec } from '../line/ticket-spec.js';
import type { Session } from '../session/session.js';
import { put, txn } from '../store/model/operations.js';
import { backOffMs, retry } from '../store/request/retry.js';
import type { Connection } from './client-context.js';
import { isTransient } from './is-transient.js';

/** At most `max` in any span of `perMs` milliseconds, wherever it begins. */
export interface Rate {
  readonly max: number;
  readonly perMs: number;
}

/** @throws TypeError, RangeError */
export function checkRate(rate: Rate, what: string): Rate {
  checkOptions(rate, ['max', 'perMs'], what);
  const { max, perMs } = rate;
  checkWholeNumber(max, `${what}: max`);
  checkTimeout(perMs, `${what}: perMs`);
  if (perMs < 1 || perMs > maxPerMs)
    throw new RangeError(`${what}: perMs must be from 1 to ${maxPerMs}, which is a week; got ${perMs}`);
  return { max, perMs };
}

const maxPerMs = 7 * 24 * 3_600_000;
/** A process takes a fifth of the tokens at a time, at most, and uses them for a fifth of the time: others get their share. */
const parts = 5;
/** What a block's lease lasts longer than needed, so that the next block can have the same one. */
const minSpareMs = 1_000;

/** A ticket that was let pass, and outlives this process. */
interface Place {
  readonly ticket: Ticket;
  readonly lease: PassingLease;
}

/** Tokens that this process has, on one ticket. */
interface Block extends Place {
  readonly begunAt: Moment;
  /** How long they may be given out. */
  readonly useMs: number;
  left: number;
  used: number;
  usedAt: number;
}

interface Taker {
  readonly count: number;
  readonly wait: Wait;
  readonly serve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Nobody renews it. It goes with the last ticket that stands under it. */
interface PassingLease {
  readonly id: bigint;
  readonly askedAt: Moment;
  readonly ttlMs: number;
  tickets: number;
}

/** By both clocks: the monotonic one may stand still while the machine sleeps. */
interface Moment {
  readonly now: number;
  readonly wall: number;
}

/**
 * The tokens of a rate that all processes share.
 *
 * A process takes them in blocks: a ticket stands for as many as are written on it, until the last of them that was used is `perMs`
 * old. All tickets that are let pass stand for `max` tokens at most. So whatever was used in the last `perMs` is on tickets that
 * stand, whichever clocks the processes have: only how fast they go matters.
 *
 * A block outlives its process, or a restart would give out all tokens anew. So a ticket that was let pass is put under a lease that
 * nobody renews and that lasts long enough.
 */
export class TokenSupply {
  readonly #connection: Connection;
  readonly #line: Line;
  readonly #rate: Rate;
  readonly #takers = new LinkedList<Taker>();
  #isSupplying = false;
  /** The most that is taken ahead of those who want it. */
  readonly #share: number;
  /** Aborts when nobody wants the block any more that is being taken. */
  #unwanted = new Cancellation();
  #block: Block | undefined;
  /** How many tokens will be wanted in the time of a block, as far as the one before tells. */
  #expected = 0;
  #lease: PassingLease | undefined;
  /** What takers wait for, in words. */
  readonly #usedUp: string;

  /** @param prefix of all its keys @param title for messages */
  constructor(connection: Connection, rate: Rate, { prefix, title }: { prefix: string; title: string }) {
    this.#connection = connection;
    this.#rate = rate;
    this.#share = Math.ceil(rate.max / parts);
    this.#usedUp = `; the rate of ${rate.max} in ${rate.perMs} ms is used up`;
    this.#line = new Line({ prefix, title, reusesNames: true });
  }

  /** First come, first served, within this process; between processes by blocks. @throws what ends the wait; AuthError */
  async take(count: number, wait: Wait): Promise<void> {
    wait.over.throwIfAborted();
    if (this.#takers.isEmpty && this.#use(count)) return;
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        forget();
        this.#takers.remove(link);
      };
      const link = this.#takers.add({
        count,
        wait,
        serve: () => {
          leave();
          resolve();
        },
        reject: (error) => {
          leave();
          reject(error);
        },
      });
      const forget = whenAborted(wait.over, () => {
        // A block that is larger than usual may take long, and only who is first wants so many.
        const isForIt = this.#takers.first === link.value && count > this.#share;
        this.#takers.remove(link);
        if (this.#takers.isEmpty || isForIt) this.#unwanted.abort(notWanted);
        reject(wait.over.reason);
      });
      wait.obstacle = this.#usedUp;
      if (!this.#isSupplying) void this.#supply();
    });
  }

  /** Without standing in line. @returns false if the rate is used up, or others wait @throws what ends the wait; as `takeTicket` */
  async tryToTake(count: number, wait: Wait): Promise<boolean> {
    wait.over.throwIfAborted();
    if (!this.#takers.isEmpty) return false;
    if (this.#use(count)) return true;
    const session = await wait.race(this.#connection.session());
    const taking = takeIfAdmitted(this.#request(session, count), wait.over).then(
      (ticket) => ticket && this.#keep(ticket, wait.over),
    );
    const place = await wait.race(taking).catch((error: unknown) => {
      session.runInBackground(taking.then((late) => late && this.#leave(late)).catch(() => {}));
      throw error;
    });
    if (!place) return false;
    this.#begin(place, count); // in the turn in which it is used: others may begin one as well
    return this.#use(count);
  }

  /** Serves one taker after the other, until none is left. Never rejects. */
  async #supply(): Promise<void> {
    this.#isSupplying = true;
    let failures = 0;
    for (let next = this.#takers.first; next; next = this.#takers.first) {
      if (this.#use(next.count)) {
        next.serve();
        continue;
      }
      if (this.#unwanted.aborted) this.#unwanted = new Cancellation();
      try {
        await this.#takeBlock(next.count, this.#unwanted);
        failures = 0;
      } catch (error) {
        if (error !== notWanted) await this.#onError(error, ++failures);
      }
    }
    this.#isSupplying = false;
  }

  async #onError(error: unknown, failures: number): Promise<void> {
    const { runtime } = this.#connection;
    if (!isTransient(this.#connection, error, 'CONFLICT', 'NOT_FOUND')) {
      this.#takers.forEach(({ reject }) => reject(error));
      return;
    }
    this.#takers.forEach(({ wait }) => (wait.obstacle = `; ${String(error)}`));
    const pauseMs = runtime.random() * backOffMs(failures, 20, 1_000);
    await sleep(runtime, pauseMs, { signal: this.#unwanted }).catch(() => {});
  }

  async #takeBlock(atLeast: number, signal: Cancellation): Promise<void> {
    let wanted = 0;
    this.#takers.forEach(({ count }) => (wanted += count));
    const count = Math.max(atLeast, Math.min(this.#share, Math.max(wanted, this.#expected)));
    const session = await raceSignal(this.#connection.session(), signal);
    const ticket = await takeTicket(this.#request(session, count), { signal, isPatient: true });
    this.#takers.forEach(({ wait }) => (wait.obstacle = this.#usedUp)); // not an error that has passed
    try {
      await untilAdmitted(ticket, signal, () => {});
    } catch (error) {
      session.runInBackground(leaveLine(ticket));
      throw error;
    }
    this.#begin(await this.#keep(ticket, signal), count);
  }

  #request(session: Session, count: number): TicketRequest {
    const spec = ticketSpec(withinTotal(this.#rate.max), { weight: count });
    return { lines: [this.#line], title: this.#line.title, session, spec, views: this.#connection.views };
  }

  /** Has the ticket outlive this process. @throws if that cannot be done: the ticket leaves */
  async #keep(ticket: Ticket, signal: Cancellation): Promise<Place> {
    const { runtime, store } = this.#connection;
    const { session, key } = ticket;
    const lease = await this.#leaseThatLasts().catch((error: unknown) => {
      session.runInBackground(leaveLine(ticket));
      throw error;
    });
    const place = { ticket, lease };
    try {
      const kept = put(key, '', { ignoreValue: true, lease: lease.id });
      const keep = txn({ if: ticket.guards(), then: [kept] });
      const { succeeded } = await retry(runtime, () => store.commit(keep), {
        signal,
        again: (error) => isConclaveError(error, 'OUTCOME_UNKNOWN', 'UNAVAILABLE') && session.isAlive(),
      });
      if (!succeeded) await ticket.explainGone(signal);
      return place;
    } catch (error) {
      this.#leave(place);
      throw error;
    }
  }

  /** Gives out the tokens of this ticket from now on. */
  #begin({ ticket, lease }: Place, count: number): void {
    this.#end();
    const { runtime } = this.#connection;
    const { perMs } = this.#rate;
    const useMs = Math.min(perMs / parts, lease.ttlMs - ageMs(runtime, lease.askedAt) - perMs);
    const begunAt = momentOf(runtime);
    const block: Block = { ticket, lease, begunAt, useMs, left: count, used: 0, usedAt: begunAt.now };
    this.#block = block;
    this.#later(useMs, () => this.#end(block));
  }

  #use(count: number): boolean {
    const block = this.#block;
    const { runtime } = this.#connection;
    if (!block || block.left < count || ageMs(runtime, block.begunAt) > block.useMs) return false;
    block.left -= count;
    block.used += count;
    block.usedAt = runtime.now();
    if (block.left === 0) this.#end();
    return true;
  }

  /** No more tokens of this block are given out. Its ticket leaves when the last one is old enough. */
  #end(block: Block | undefined = this.#block): void {
    if (!block || block !== this.#block) return;
    this.#block = undefined;
    this.#expected = block.left === 0 ? 2 * block.used : block.used;
    const { used, usedAt } = block;
    const leftMs = used === 0 ? 0 : usedAt + this.#rate.perMs - this.#connection.runtime.now();
    this.#later(leftMs, () => this.#leave(block));
  }

  #leave({ ticket, lease }: Place): void {
    const leaving = async (): Promise<void> => {
      await leaveLine(ticket);
      if (--lease.tickets > 0) return;
      if (this.#lease === lease) this.#lease = undefined;
      await this.#connection.store.lease.revoke(lease.id).catch(() => {}); // or it runs out
    };
    ticket.session.runInBackground(leaving());
  }

  /** Not once the connection is closed: then the lease does it. */
  #later(delayMs: number, act: () => void): void {
    const { runtime, closing } = this.#connection;
    sleep(runtime, delayMs, { background: true, signal: closing }).then(act, () => {});
  }

  /** For one more ticket: that of the block before, if it lasts as long as one that begins now. */
  async #leaseThatLasts(): Promise<PassingLease> {
    const { runtime, store } = this.#connection;
    const neededMs = this.#rate.perMs * (1 + 1 / parts);
    const spareMs = Math.max(minSpareMs, neededMs / 10);
    if (this.#lease && ageMs(runtime, this.#lease.askedAt) < spareMs) {
      this.#lease.tickets++;
      return this.#lease;
    }
    const askedAt = momentOf(runtime);
    const ttlSeconds = Math.ceil((neededMs + 2 * spareMs) / 1_000);
    const { id } = await store.lease.grant({ ttlSeconds });
    this.#lease = { id, askedAt, ttlMs: ttlSeconds * 1_000, tickets: 1 };
    return this.#lease;
  }
}

function momentOf(runtime: Runtime): Moment {
  return { now: runtime.now(), wall: runtime.wallNow() };
}

function ageMs(runtime: Runtime, { now, wall }: Moment): number {
  return Math.max(runtime.now() - now, Math.abs(runtime.wallNow() - wall));
}

const notWanted = new Error('nobody wants this block of tokens any more');
