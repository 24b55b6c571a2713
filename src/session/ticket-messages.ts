import { Cancellation } from '../base/cancellation.js';
import { ConflictError } from '../base/errors.js';
import { type MessageKind, ticketNameIn } from '../base/keys.js';
import { whenAborted } from '../base/when-aborted.js';
import type { KeyValue } from '../store/model/results.js';
import { ForcedRelease, type ReleaseMessage, readMessage, ReleaseRequest } from './release-message.js';

/** What others have told a session about one of its tickets. */
export class TicketMessages {
  readonly #title: string;
  readonly #asked = new Cancellation();
  /** Set once it is known that somebody has taken it away. */
  forced: ForcedRelease | undefined;
  /** Told at which revision the ticket was taken away. For who waits with it. */
  onForced: ((revision: bigint) => void) | undefined;
  /** The ticket's create revision; undefined until it is known. */
  #since: bigint | undefined;
  /** Come before that was known. */
  #early: Message[] | undefined;

  /** @param title for messages: what it is a ticket of */
  constructor(title: string) {
    this.#title = title;
  }

  /** Aborts with a `ReleaseRequest` when somebody asks for the ticket. */
  get releaseRequested(): AbortSignal {
    return this.#asked.signal;
  }

  /** The ticket stands since this revision: what was said before was said about another one of the same name. */
  standsSince(createRevision: bigint): void {
    this.#since = createRevision;
    for (const message of this.#early ?? []) this.receive(message);
    this.#early = undefined;
  }

  receive(message: Message): void {
    if (this.#since === undefined) {
      (this.#early ??= []).push(message);
    } else if (message.revision > this.#since) {
      if (message.kind === 'ask') this.#asked.abort(new ReleaseRequest(this.#title, message.content));
      else this.#force(message);
    }
  }

  /** This ticket was exchanged for `next`: a request to release that one counts for this one, too. */
  follow(next: TicketMessages): void {
    whenAborted(next.#asked, () => this.#asked.abort(next.#asked.reason));
  }

  /** Why a ticket that was waited with is gone. */
  whyGone(key: string): ConflictError {
    const { forced } = this;
    if (!forced) return new ConflictError(`ticket ${key} was removed from the line by somebody else`);
    return new ConflictError(`the place in the line is lost: ${forced.message}`, { cause: forced });
  }

  #force({ content, revision }: Message): void {
    this.forced ??= new ForcedRelease(this.#title, content);
    this.onForced?.(revision);
  }
}

/** What stands in the store about a ticket. */
export interface Message {
  readonly kind: MessageKind;
  readonly content: ReleaseMessage;
  /** At which it was put. */
  readonly revision: bigint;
}

/**
 * The news of all tickets of a session, from before each is put until it has been given up: what is said about one while
 * the answer to its take is still on its way is not missed by the hold that comes of it.
 */
export class SessionMessages {
  readonly #tickets = new Map<string, TicketMessages>();

  /** @param ticket its name @param title for messages: what it is a ticket of */
  begin(ticket: string, title: string): void {
    this.#tickets.set(ticket, new TicketMessages(title));
  }

  /** That it is over: nothing can be said about it any more that anybody should hear. @param key one of its keys, or its name */
  end(key: string): void {
    this.#tickets.delete(ticketNameIn(key));
  }

  /** @param key one of the ticket's keys */
  of(key: string): TicketMessages {
    return this.#tickets.get(ticketNameIn(key)) ?? new TicketMessages('what this was a ticket of');
  }

  /** Takes note of a message as it stands in the store; that it is removed later means nothing. Idempotent. */
  receive(kind: MessageKind, ticket: string, { value, modRevision }: KeyValue): void {
    const content = readMessage(value);
    if (content) this.#tickets.get(ticket)?.receive({ kind, content, revision: modRevision });
  }
}
