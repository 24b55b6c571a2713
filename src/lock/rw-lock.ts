import { AlreadyHeldError } from '../base/errors.js';
import { type Place, placeName } from '../base/keys.js';
import { checkOptions, raceSignal } from '../base/wait.js';
import { compare, type Compare, remove } from '../store/model/operations.js';
import type { Grant } from '../hold/grant.js';
import { Acquirer } from '../hold/acquirer.js';
import type { Connection } from '../hold/client-context.js';
import { type TicketSpec, ticketSpec } from '../line/ticket-spec.js';
import { Hold } from '../hold/hold.js';
import { lineOf } from '../line/line-kinds.js';
import { TicketWriter } from '../line/ticket-writer.js';
import { divide, readersShare } from '../line/rules.js';
import { takeTicketIf } from '../line/take.js';
import { encodeTicket, readTicket, type TicketInfo } from '../line/ticket-value.js';
import { Ticket } from '../line/ticket.js';
import { Lock } from './lock.js';
import { checkReentrant, type ReentrantOptions } from './options.js';

/** Who stands in the line of a read/write lock, at one revision of the store. */
export interface RwLockState {
  readonly revision: bigint;
  /** One writer, or readers; `mode` says which. */
  readonly holders: readonly TicketInfo[];
  /** In the order in which they will get it; of a process 16 at most. */
  readonly waiters: readonly TicketInfo[];
}

const reading = ticketSpec(readersShare, { mode: 'read' });
const writing = ticketSpec(readersShare, { mode: 'write' });

/**
 * A fair read/write lock, shared by every process that uses the same name: readers share it, a writer is alone.
 *
 * Guarantees:
 * - At any revision of the store the admitted tickets are those of readers, or one writer's.
 * - First come, first served: a waiting writer is not starved, for readers that come after it wait behind it.
 * - A waiter whose session is lost rejects at once, whoever holds.
 *
 * Not guaranteed: a holder paused past its lease can wake up and go on. A writer's `fencingToken` is larger than that of
 * every earlier holder; several readers are valid at a time, so guard what they write with `hold.guard()`, not with the
 * highest token seen.
 *
 * After the read/write lock of ZooKeeper's recipes; etcd's Go client has one (`recipes.RWMutex`) whose writers starve.
 */
export class RwLock {
  /** Shared with other readers. */
  readonly read: Lock<ReadHold>;
  /** Alone. */
  readonly write: Lock<WriteHold>;
  readonly #acquirer: Acquirer;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name or option */
  constructor(connection: Connection, place: Place, options: ReentrantOptions = {}) {
    const line = lineOf(connection.namespace, 'rwLock', place);
    checkOptions(options, ['reentrant'], line.title);
    checkReentrant(options, line.title);
    this.#acquirer = new Acquirer(connection, {
      lines: [line],
      title: line.title,
      lock: { kind: 'rwLock', name: placeName(place) },
      queuesLocally: 'until granted',
      isReentrant: options.reentrant ?? false,
    });
    this.read = new Lock(this.#acquirer, reading, (grant) => new ReadHold(grant));
    this.write = new Lock(this.#acquirer, writing, (grant) => new WriteHold(grant));
  }

  /** Who holds and who waits, in order. One read. @throws ConflictError if a newer version of this library wrote a ticket */
  async inspect(): Promise<RwLockState> {
    const [state] = await this.#acquirer.read();
    if (!state) throw new TypeError('there is no line');
    const { holders, waiters } = divide(readersShare, state);
    return { revision: state.revision, holders: holders.map(readTicket), waiters: waiters.map(readTicket) };
  }
}

/** A reader's hold: others may read, too. */
export class ReadHold extends Hold {
  #isUpgrading = false;

  /** While it is being exchanged it cannot be asked for again. */
  protected override get spec(): TicketSpec | undefined {
    return this.#isUpgrading ? undefined : reading;
  }

  /**
   * Becomes a writer if nobody else stands in the line, neither holding nor waiting; never waits. One round trip.
   *
   * The new hold has a token of its own, so writes under it are fenced against all earlier ones; this hold ends. A
   * callback (`read.run`) goes on under the new one, which is released when it has ended.
   *
   * @returns undefined if it is not alone: this hold stands as before
   * @throws HoldLostError if it is lost, or was released meanwhile; UnavailableError, this hold stands then;
   * ResourceExhaustedError if the store is over its quota: ask `isHeld()` then
   */
  async tryUpgrade(): Promise<WriteHold | undefined> {
    this.assertHeld();
    if (this.#isUpgrading || this.grant.isShared) return undefined;
    this.#isUpgrading = true;
    const { ticket } = this.grant;
    const exchange = raceSignal(exchangeIfAlone(ticket), ticket.session.signal);
    const taken = await this.grant.replacing(exchange).catch(async (error: unknown) => {
      this.#isUpgrading = false;
      if (ticket.session.isAlive()) await ticket.session.confirm(); // it may have been exchanged all the same
      this.assertStanding();
      throw error;
    });
    this.assertStanding(); // released or lost meanwhile: then that gives back what was taken
    this.#isUpgrading = false;
    if (taken instanceof Ticket) return this.#becomeWriter(taken);
    const isThere = taken.some(([, { tickets }]) =>
      tickets.some(({ createRevision }) => createRevision === this.fencingToken),
    );
    if (!isThere) this.keyGone(ticket.key);
    this.assertStanding();
    return undefined;
  }

  /** While it is exchanged the key is gone, and not lost. */
  protected override keyGone(key: string): void {
    if (!this.#isUpgrading) super.keyGone(key);
  }

  async #becomeWriter(ticket: Ticket): Promise<WriteHold> {
    const hold = new WriteHold(this.grant.replacedBy(ticket));
    await this.continueAs(hold);
    // Nothing is granted while the session is in doubt.
    await ticket.session.untilValid(ticket.session.signal).catch(() => {});
    hold.assertHeld();
    return hold;
  }
}

/**
 * In place it could not be done safely: a guard "nobody has come since" does not see a writer leave, who lets a reader
 * behind it pass. So the ticket is exchanged for a new one.
 */
async function exchangeIfAlone(ticket: Ticket): ReturnType<typeof takeTicketIf> {
  const { session, request, spots, key } = ticket;
  return takeTicketIf(
    { ...request, spec: writing },
    {
      signal: session.signal,
      if: [...ticket.guards(), ...spots.flatMap(({ line }) => line.isOnly(key))],
      then: [remove(key), ticket.removeRequest()],
    },
  );
}

/** Tickets begin with their version, and so stand behind this, whatever is written on them later. */
const afterFormerWriters = '{"v"';

/** The ticket of a reader that was a writer begins with its mode. */
function formerWriter({ ticket: { session }, heldSince }: Grant): string {
  const { holder, runtime } = session.options;
  return `{"mode":"read",${encodeTicket(holder, runtime.wallNow(), { heldSince }).slice(1)}`;
}

/** A writer's hold: nobody else holds. */
export class WriteHold extends Hold {
  /** The reader that it becomes keeps the ticket, and with it the create revision. What is written there tells them apart. */
  protected override get conditions(): readonly Compare[] {
    return [...this.grant.ticket.guards(), compare.value(this.key, '>', afterFormerWriters)];
  }

  /**
   * Becomes a reader and keeps its place, so no writer comes in between; readers that wait right behind it are let in.
   *
   * This hold ends, and nothing may be written any more from the call on. Once the store has done it, it refuses what was sent
   * under this hold before (`commit`, `guard`). Elsewhere nothing does, since the new hold has the same token: wait for such
   * writes first. A callback (`write.run`) goes on under the new one, which is released when it has ended.
   *
   * @throws HoldLostError; ResourceExhaustedError if the store is over its quota, AuthError if a permission was withdrawn:
   * then the lock is given back
   * @throws AlreadyHeldError if a callback holds it more than once (`reentrant`)
   */
  async downgrade(): Promise<ReadHold> {
    this.assertHeld();
    if (this.grant.isShared) {
      throw new AlreadyHeldError(
        `${this.key} is held more than once here: somebody else counts on writing`,
        this,
      );
    }
    const { ticket } = this.grant;
    const hold = new ReadHold(this.grant);
    await this.continueAs(hold);
    try {
      await new TicketWriter(ticket).write(formerWriter(this.grant));
      // Nothing is granted while the session is in doubt.
      await ticket.session.untilValid(ticket.session.signal);
      return hold;
    } catch (error) {
      // Whether others see a reader or a writer is not known: neither can be relied on.
      await hold[Symbol.asyncDispose]();
      throw hold.signal.aborted ? hold.signal.reason : error;
    }
  }
}
