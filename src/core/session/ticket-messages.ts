import { Cancellation } from '../../base/cancellation.js';
import { ConflictError } from '../../base/errors.js';
import { type MessageKind, ticketNameIn } from '../../base/keys.js';
import type { KeyValue } from '../../store/model/results.js';
import { ForcedRelease, type ReleaseMessage, readMessage, ReleaseRequest } from './release-message.js';

/** The messages that other clients have sent to a session about one of its tickets. */
export class TicketMessages {
  readonly #title: string;
  /** Aborts with a `ReleaseRequest` when another client requests the release of the ticket. */
  readonly releaseRequest: Cancellation = new Cancellation();
  /** Set once the ticket is known to have been force-released. */
  forced: ForcedRelease | undefined;
  /**
   * Called with the revision at which the ticket was force-released. Set by the waiter that owns the ticket.
   */
  onForced: ((revision: bigint) => void) | undefined;
  /** The tickets in the latest hand-over notice for a ticket with this name. */
  handOver: readonly string[] | undefined;
  /** A time before the ticket was requested, and therefore before any message about it was written. */
  readonly requestedAt: number;
  /** The number of keys of the ticket, or 0 until it is known to exist. */
  keyCount = 0;
  /** The create revision of the ticket, or undefined until it is known. */
  #createRevision: bigint | undefined;
  /** Messages received before the create revision was known. */
  #early: TicketMessage[] | undefined;

  /** @param title the resource that the ticket is for, used in error messages */
  constructor(title: string, requestedAt: number = -Infinity) {
    this.#title = title;
    this.requestedAt = requestedAt;
  }

  get createRevision(): bigint | undefined {
    return this.#createRevision;
  }

  /**
   * Sets the create revision of the ticket. Older messages refer to an earlier ticket with the same name and
   * are ignored.
   */
  setCreateRevision(createRevision: bigint): void {
    this.#createRevision = createRevision;
    for (const message of this.#early ?? []) this.receive(message);
    this.#early = undefined;
  }

  receive(message: TicketMessage): void {
    if (this.#createRevision === undefined) {
      this.#early ??= [];
      this.#early.push(message);
    } else if (message.revision > this.#createRevision) {
      if (message.kind === 'ask') this.releaseRequest.abort(new ReleaseRequest(this.#title, message.content));
      else this.#force(message);
    }
  }

  /** Returns the error that explains why a waiter's ticket is gone. */
  goneError(key: string): ConflictError {
    const { forced } = this;
    if (!forced)
      return new ConflictError(
        `ticket ${key} is gone from the wait queue: it was deleted, or erased by a snapshot restore`,
      );
    return new ConflictError(`lost the position in the wait queue: ${forced.message}`, { cause: forced });
  }

  #force({ content, revision }: TicketMessage): void {
    this.forced ??= new ForcedRelease(this.#title, content);
    this.onForced?.(revision);
  }
}

/** A message about a ticket, as stored in etcd. */
export interface TicketMessage {
  readonly kind: MessageKind;
  readonly content: ReleaseMessage;
  /** The revision at which the message was written. */
  readonly revision: bigint;
}

/**
 * Collects the messages for all tickets of a session. Collection starts before a ticket is created and ends
 * when it is released, so a hold does not miss a message that arrives before the response to the ticket's
 * creation.
 */
export class SessionMessages {
  readonly #tickets = new Map<string, TicketMessages>();
  #keyCount = 0;
  #newestEnded = 0n;
  /** True once the session's hand-over key is known to have been created. */
  hasHandOverKey = false;
  /** The number of tickets that are waiting for a lock that this client also waited for a moment ago. */
  takingTurns = 0;

  /** The highest create revision of the tickets that have ended, or 0n if none has. */
  get newestEnded(): bigint {
    return this.#newestEnded;
  }

  /** True if no ticket exists or is being created. */
  get isEmpty(): boolean {
    return this.#tickets.size === 0;
  }

  /** The number of keys of the tickets that are known to exist. */
  get keyCount(): number {
    return this.#keyCount;
  }

  /** Checks whether a ticket with this name exists or is being created. */
  has(ticket: string): boolean {
    return this.#tickets.has(ticket);
  }

  /**
   * Starts collecting messages for a ticket.
   *
   * @param ticket the name of the ticket
   * @param title the resource that the ticket is for, used in error messages
   */
  begin(ticket: string, title: string, now?: number): void {
    this.#tickets.set(ticket, new TicketMessages(title, now));
  }

  /**
   * Records that a ticket exists. Idempotent.
   *
   * @param key one of the ticket's keys
   */
  created(key: string, createRevision: bigint, keyCount: number): TicketMessages {
    const messages = this.#tickets.get(ticketNameIn(key));
    if (!messages) return new TicketMessages("the ticket's resource");
    this.#keyCount += keyCount - messages.keyCount;
    messages.keyCount = keyCount;
    messages.setCreateRevision(createRevision);
    return messages;
  }

  /**
   * Stops collecting messages for a ticket. If its keys remain on the lease, `RevivedTickets` removes them.
   *
   * @param key one of the ticket's keys, or its name
   */
  end(key: string): void {
    const name = ticketNameIn(key);
    this.#keyCount -= this.#tickets.get(name)?.keyCount ?? 0;
    const createRevision = this.#tickets.get(name)?.createRevision ?? 0n;
    if (createRevision > this.#newestEnded) this.#newestEnded = createRevision;
    this.#tickets.delete(name);
  }

  /** @param key one of the ticket's keys */
  of(key: string): TicketMessages {
    return this.#tickets.get(ticketNameIn(key)) ?? new TicketMessages("the ticket's resource");
  }

  /** Records a value of the hand-over key. The waiter finds it when the deletion of its predecessor wakes it. */
  receiveHandOver(notice: string): void {
    this.hasHandOverKey = true;
    const tickets = ticketsIn(notice);
    const messages = this.#tickets.get(tickets[0]?.split('@')[0] ?? '');
    if (messages) messages.handOver = tickets;
  }

  /** Records a message read from etcd. Deleting its key later has no effect. Idempotent. */
  receive(kind: MessageKind, ticket: string, { value, modRevision }: KeyValue): void {
    const content = readMessage(value);
    if (content) this.#tickets.get(ticket)?.receive({ kind, content, revision: modRevision });
  }
}

/** Parses a hand-over notice. Any other value lists no tickets. */
function ticketsIn(notice: string): readonly string[] {
  try {
    const { tickets } = JSON.parse(notice) as { readonly tickets?: unknown };
    return Array.isArray(tickets) ? tickets.map(String) : [];
  } catch {
    return [];
  }
}
