import type { Wait } from '../base/wait.js';
import { weakMemo } from '../base/weak-memo.js';
import type { ClientContext } from '../core/context/client-context.js';
import { WaitQueue, type WaitQueueSpec } from '../core/wait-queue/wait-queue.js';
import { leaveWaitQueue } from '../core/wait-queue/remove-ticket.js';
import { noOlderTicket } from '../core/wait-queue/rules.js';
import type { Ticket, TicketRequest } from '../core/wait-queue/ticket.js';
import { ticketSpec } from '../core/wait-queue/ticket-spec.js';
import type { TicketFields } from '../core/wait-queue/ticket-value.js';
import type { Session } from '../core/session/session.js';
import type { Op } from '../store/model/operations.js';
import type { BarrierKeys } from './barrier-keys.js';
import type { Decision } from './decision.js';
import { LocalParties } from './local-parties.js';
import { type PartyId, unmarkIfAny } from './party-id.js';
import { TicketRemover } from './ticket-remover.js';
import { unneededKeys } from './unneeded-keys.js';

export interface BarrierWaitQueueSpec<Result> extends Pick<WaitQueueSpec, 'opsToEnter' | 'reusesNames'> {
  /** The key prefix of the tickets in this wait queue. */
  readonly ticketPrefix: string;
  readonly decision: Decision<Result>;
  /** The id whose marker is deleted with the ticket. @default none */
  readonly id?: PartyId | undefined;
  /** See `TicketRequest`. @default false */
  readonly isUnordered?: boolean;
  /** Returns the operations to commit together with the deletion of a ticket. */
  readonly opsToLeave: (ticketKey: string, waitQueue: WaitQueue) => readonly Op[];
}

interface Group {
  readonly parties: LocalParties;
  readonly remover: TicketRemover;
  /** The number of parties between `request` and `end`. */
  size: number;
}

/** The groups of each session, by wait queue and number of parties. A group exists while it has a party. */
const groupsOf = weakMemo<Session, Map<string, Group>>(() => new Map());

/**
 * A barrier's wait queue, as used by one ticket. A barrier has one wait queue for all arriving parties, and
 * each round has a separate wait queue for parties that are leaving.
 */
export class BarrierWaitQueue<Result> {
  readonly #client: ClientContext;
  readonly #keys: BarrierKeys;
  readonly #spec: BarrierWaitQueueSpec<Result>;
  readonly #waitQueue: WaitQueue;
  #group: Group | undefined;
  #ticket: Ticket | undefined;
  #leaveGroup: (() => void) | undefined;

  constructor(client: ClientContext, keys: BarrierKeys, spec: BarrierWaitQueueSpec<Result>) {
    this.#client = client;
    this.#keys = keys;
    this.#spec = spec;
    this.#waitQueue = new WaitQueue({
      prefix: keys.prefix,
      ticketPrefix: spec.ticketPrefix,
      ...(spec.opsToEnter && { opsToEnter: spec.opsToEnter }),
      title: keys.title,
      reusesNames: spec.reusesNames ?? false,
      opsToLeave: (ticketKey) => [...unmarkIfAny(spec.id, ticketKey), ...this.#opsToLeave(ticketKey)],
    });
  }

  /**
   * Builds the ticket request. The caller must call `end` afterward.
   *
   * @param fields the content of the ticket
   */
  request(session: Session, fields: TicketFields, { immediate }: Wait): TicketRequest {
    const { title } = this.#keys;
    // A party that cannot wait cannot rely on a view either, so it forms a group of its own.
    const known = immediate ? new Map<string, Group>() : groupsOf(session);
    const isFirst = this.#joinGroup(session, known, `${this.#spec.ticketPrefix} ${fields.parties ?? 0}`);
    // The rule has no effect here, because a party continues only once the round's outcome (tripped or
    // broken) is stored in etcd.
    const spec = ticketSpec(noOlderTicket, fields);
    // If each party listed the barrier, 1,000 parties in one process would read half a million tickets.
    const reads = isFirst ? 'all' : 'nothing';
    const { views } = this.#client;
    return {
      waitQueues: [this.#waitQueue],
      title,
      session,
      spec,
      views,
      reads,
      isUnordered: this.#spec.isUnordered,
    };
  }

  /** Waits until the parties have agreed on the round's outcome. See `LocalParties.until`. */
  untilDecided(ticket: Ticket, wait: Wait): Promise<Result> {
    const { key, createRevision, entries } = ticket;
    const initialState = entries[0]?.initialState;
    if (!this.#group || !initialState)
      throw new TypeError('the ticket was not requested from this wait queue');
    this.#ticket = ticket;
    return this.#group.parties.until({ key, createRevision, initialState }, this.#spec.decision, wait);
  }

  /** Removes the ticket like `leaveWaitQueue`, but more cheaply if many local parties finish together. */
  remove(ticket: Ticket): Promise<void> {
    return this.#group?.remover.remove(ticket) ?? leaveWaitQueue(ticket);
  }

  /** Marks this party as having stopped waiting. Idempotent. */
  end(): void {
    this.#leaveGroup?.();
    this.#leaveGroup = undefined;
  }

  /** @returns whether this party is the only one in the group */
  #joinGroup(session: Session, known: Map<string, Group>, id: string): boolean {
    const { views } = this.#client;
    const spec = {
      session,
      views,
      keys: this.#keys,
      waitQueue: this.#waitQueue,
      decision: this.#spec.decision,
    };
    const group = known.get(id) ?? { parties: new LocalParties(spec), remover: new TicketRemover(), size: 0 };
    known.set(id, group);
    this.#group = group;
    this.#leaveGroup = () => {
      if (--group.size > 0) return;
      known.delete(id);
      group.parties.close();
    };
    return ++group.size === 1;
  }

  #opsToLeave(ticketKey: string): readonly Op[] {
    if (this.#group?.remover.isPlain(ticketKey)) return [];
    const seen = this.#group?.parties.barrier;
    const barrier = seen && this.#ticket && seen.revision >= this.#ticket.createRevision ? seen : undefined;
    return [
      ...(barrier ? unneededKeys(this.#keys, barrier, ticketKey) : []),
      ...this.#spec.opsToLeave(ticketKey, this.#waitQueue),
    ];
  }
}
