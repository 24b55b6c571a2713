import { toText } from '../../base/bytes.js';
import { UnavailableError } from '../../base/errors.js';
import type { Link } from '../../base/linked-list.js';
import type { LineState } from '../../line/line.js';
import type { Resyncable, ResyncRead } from '../../line/resync.js';
import { get } from '../../store/model/operations.js';
import { kvsOf, type StoreEvent } from '../../store/model/results.js';
import type { Watch } from '../../store/watch/watch.js';
import type { IdleContext } from './idle-context.js';
import { IdlePeers, peersPerSide } from './idle-peers.js';

/** Keeps `IdlePeers` current, with one watch on the wait queue of idle workers. */
export class PeerWatch implements Resyncable {
  readonly #context: IdleContext;
  readonly #watch: Watch;
  readonly #link: Link<Resyncable>;
  #peers: IdlePeers | undefined;
  /** The events that arrive during a read. Undefined while no read is in flight. */
  #buffered: (readonly [revision: bigint, events: readonly StoreEvent[]])[] | undefined;
  #isClosed = false;

  /** @param base the whole wait queue from a recent response, which may save the first read */
  constructor(context: IdleContext, base: LineState | undefined) {
    const { connection, layout, line, ticket, onFailure } = context;
    this.#context = context;
    this.#peers = base && new IdlePeers(layout, ticket, base);
    this.#link = connection.idleViews.resync.add(this);
    this.#watch = connection.store.listen(
      line.range,
      {},
      {
        created: (revision) => {
          if (!this.#peers || this.#peers.revision < revision) void this.#read(revision);
        },
        events: (revision, events) => this.#receive(revision, events),
        ended: onFailure,
      },
    );
  }

  /** The latest known state, or undefined until the first read has returned. */
  get peers(): IdlePeers | undefined {
    return this.#peers;
  }

  close(): void {
    this.#isClosed = true;
    this.#watch.cancel();
    this.#context.connection.idleViews.resync.remove(this.#link);
  }

  /** Reads a short wait queue as a whole, and otherwise only the nearest tickets. */
  resyncRead(): ResyncRead {
    const { layout, line, ticket } = this.#context;
    const count = this.#peers?.count ?? Infinity;
    const isShort = count <= peersPerSide;
    return {
      reads: isShort
        ? [get(line.range, { keysOnly: true })]
        : [...line.findsAround(ticket.createRevision, peersPerSide), get(layout.paused, { keysOnly: true })],
      keyCount: Math.max(1, Math.min(count, 2 * peersPerSide)),
      onResult: (revision, results) => {
        if (this.#isClosed || revision < (this.#peers?.revision ?? ticket.createRevision)) return;
        const state = line.stateOf(revision, kvsOf(results));
        this.#peers = new IdlePeers(layout, ticket, state, isShort ? undefined : results[0]?.count);
        this.#watch.skipThrough(revision);
        if (!this.#buffered) this.#context.onChange();
      },
    };
  }

  #receive(revision: bigint, events: readonly StoreEvent[]): void {
    const { layout, onAlert } = this.#context;
    if (events.some(({ type, kv }) => type === 'put' && toText(kv.key) === layout.alert)) onAlert();
    if (this.#buffered) this.#buffered.push([revision, events]);
    else this.#apply([[revision, events]]);
  }

  #apply(changes: readonly (readonly [bigint, readonly StoreEvent[]])[]): void {
    for (const [revision, events] of changes) this.#peers?.apply(revision, events);
    this.#context.onChange();
    if (!this.#isClosed && this.#peers?.needsRead) void this.#read(this.#peers.revision);
  }

  /** Never rejects. */
  async #read(atLeast: bigint): Promise<void> {
    const { connection, ticket, onFailure } = this.#context;
    const { reads, onResult } = this.resyncRead();
    const buffered = (this.#buffered = []);
    try {
      const { revision, results } = await connection.idleViews.reads.read(reads);
      if (this.#isClosed) return;
      // Some etcd versions serve stale reads (3.4.20 to 3.4.41).
      if (revision < atLeast || revision < ticket.createRevision)
        throw new UnavailableError(`stale read: etcd responded at the old revision ${revision}`);
      onResult(revision, results);
      this.#buffered = undefined;
      this.#apply(buffered);
    } catch (error) {
      if (!this.#isClosed) onFailure(error);
    }
  }
}
