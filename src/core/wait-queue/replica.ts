import { countWhile } from '../../base/collections.js';
import { invariant } from '../../base/invariant.js';
import { type KeyText, keyText } from '../../store/model/key-text.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import type { Replica, ViewSource } from '../../store/watch/range-view.js';
import { compareTickets, type WaitQueue, type WaitQueueState } from './wait-queue.js';

/** Returns the source for a view of a wait queue. */
export function waitQueueSource(waitQueue: WaitQueue): ViewSource<WaitQueueState> {
  return {
    range: waitQueue.range,
    stateOf: (revision, kvs) => waitQueue.stateOf(revision, kvs),
    replicate: (base) => new WaitQueueReplica(waitQueue, base),
  };
}

/** The keys of a wait queue at one revision. Tickets stay sorted, so an event costs one binary search. */
export class WaitQueueReplica implements Replica<WaitQueueState> {
  readonly #waitQueue: WaitQueue;
  readonly #tickets: KeyValue[];
  readonly #ticketsByKey: Map<KeyText, KeyValue>;
  readonly #settings: Map<KeyText, KeyValue>;
  #revision: bigint;
  #snapshot: WaitQueueState;
  /** The events since the last snapshot. */
  #events: StoreEvent[] = [];

  /** @param base may come from another `WaitQueue` with the same range but a different ticket prefix */
  constructor(waitQueue: WaitQueue, base: WaitQueueState) {
    const state = waitQueue.stateOf(base.revision, [...base.tickets, ...base.settings]);
    this.#waitQueue = waitQueue;
    this.#tickets = [...state.tickets];
    this.#ticketsByKey = byKey(state.tickets);
    this.#settings = byKey(state.settings);
    this.#revision = state.revision;
    this.#snapshot = state;
  }

  get revision(): bigint {
    return this.#revision;
  }

  get keyCount(): number {
    return this.#tickets.length + this.#settings.size;
  }

  get state(): WaitQueueState {
    if (this.#snapshot.revision === this.#revision) return this.#snapshot;
    this.#snapshot = {
      revision: this.#revision,
      tickets: [...this.#tickets],
      settings: [...this.#settings.values()],
      changes: { since: this.#snapshot.revision, events: this.#events },
    };
    this.#events = [];
    return this.#snapshot;
  }

  apply(revision: bigint, events: readonly StoreEvent[]): void {
    invariant?.(revision > this.#revision, 'the revision of a replica only increases');
    for (const event of events) {
      this.#events.push(event);
      const key = keyText(event.kv.key);
      const next = event.type === 'delete' ? undefined : event.kv;
      if (this.#waitQueue.isTicket(event.kv)) this.#setTicket(key, next);
      else if (next) this.#settings.set(key, next);
      else this.#settings.delete(key);
    }
    this.#revision = revision;
  }

  #setTicket(key: KeyText, next: KeyValue | undefined): void {
    const previous = this.#ticketsByKey.get(key);
    if (previous) {
      const position = this.#countOlder(previous);
      invariant?.(this.#tickets[position] === previous, 'a replica lists each ticket once, oldest first');
      this.#tickets.splice(position, 1);
    }
    if (!next) {
      this.#ticketsByKey.delete(key);
      return;
    }
    this.#ticketsByKey.set(key, next);
    this.#tickets.splice(this.#countOlder(next), 0, next);
  }

  #countOlder(ticket: KeyValue): number {
    return countWhile(this.#tickets, (other) => compareTickets(other, ticket) < 0);
  }
}

function byKey(kvs: readonly KeyValue[]): Map<KeyText, KeyValue> {
  return new Map(kvs.map((kv) => [keyText(kv.key), kv]));
}
