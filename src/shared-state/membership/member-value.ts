import type { Signal } from '../../base/cancellation.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { noOlderTicket } from '../../core/wait-queue/rules.js';
import { encodeTicket } from '../../core/wait-queue/ticket-value.js';
import type { TicketSpec } from '../../core/wait-queue/ticket-spec.js';

/** A value of a member. */
export interface MemberUpdate {
  /** The position in call order. It is assigned before validation, which may be asynchronous. */
  readonly sequence: number;
  readonly text: string;
}

interface PendingUpdate extends MemberUpdate {
  /** Aborts when the caller stops waiting. */
  readonly signal: Signal;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/**
 * The value of a member across its registrations: the last one that etcd confirmed, and the updates since.
 * The two are kept apart so that an update that etcd rejects leaves no trace.
 */
export class MemberValue {
  readonly #client: ClientContext;
  readonly #since: number;
  #confirmed: MemberUpdate;
  /** In call order, and all later than `#confirmed`. */
  #pending: readonly PendingUpdate[] = [];
  #offered: MemberUpdate | undefined;
  #lastSequence = 0;
  #onUpdate: (() => void) | undefined;

  constructor(client: ClientContext, text: string) {
    this.#client = client;
    this.#since = client.runtime.wallNow();
    this.#confirmed = { sequence: 0, text };
  }

  /**
   * The ticket spec for a member. The oldest ticket in an id's wait queue is the member. A new ticket carries
   * the latest update, because the previous ticket may already have shown it to other processes.
   */
  readonly spec: TicketSpec = {
    rule: noOlderTicket,
    fields: {},
    encode: () => {
      this.#offered = this.latest;
      return this.encode(this.#offered ?? this.#confirmed);
    },
  };

  /** The latest update that etcd has not confirmed yet. */
  get latest(): MemberUpdate | undefined {
    return this.#pending.at(-1);
  }

  /** The unconfirmed update that the last request for a ticket carried. */
  get offered(): MemberUpdate | undefined {
    return this.#offered;
  }

  nextSequence(): number {
    this.#lastSequence++;
    return this.#lastSequence;
  }

  /**
   * Resolves when this update or a later one is confirmed.
   *
   * @param signal aborts when the caller stops waiting. The update stays pending until a later one is added
   * @throws the error passed to `discard`
   */
  async update(update: MemberUpdate, signal: Signal): Promise<void> {
    if (update.sequence < this.#confirmed.sequence) return;
    await new Promise<void>((resolve, reject) => {
      const earlier = this.#pending.filter((each) => each.sequence < update.sequence && !each.signal.aborted);
      const later = this.#pending.filter((each) => each.sequence > update.sequence);
      this.#pending = [...earlier, { ...update, signal, resolve, reject }, ...later];
      this.#onUpdate?.();
    });
  }

  /** Resolves when an update is added. Only one caller can wait at a time. */
  untilUpdated(): Promise<void> {
    return new Promise((resolve) => {
      this.#onUpdate = resolve;
    });
  }

  /** Records that etcd has stored an update, which supersedes the earlier ones. */
  confirm(update: MemberUpdate): void {
    if (update.sequence < this.#confirmed.sequence) return;
    this.#confirmed = update;
    for (const { resolve } of this.#remove(({ sequence }) => sequence <= update.sequence)) resolve();
  }

  /** Drops an update that etcd has rejected. Earlier updates stay pending. */
  discard(update: MemberUpdate, error: unknown): void {
    this.#offered = undefined;
    for (const { reject } of this.#remove((each) => each === update)) reject(error);
  }

  encode({ text }: MemberUpdate): string {
    return encodeTicket(this.#client.options.holder, this.#since, { value: text });
  }

  #remove(matches: (update: MemberUpdate) => boolean): readonly PendingUpdate[] {
    const removed = this.#pending.filter(matches);
    this.#pending = this.#pending.filter((each) => !matches(each));
    return removed;
  }
}
