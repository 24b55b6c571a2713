import type { HighWater } from '../../store/request/high-water.js';
import type { GrantedLease, Renewal } from '../../store/lease/keep-alive.js';
import type { KeyValue } from '../../store/model/results.js';
import type { MonitoredKey } from './session-monitor.js';
import type { FromThread, SessionCommand, KeyIdentity } from './thread-protocol.js';

/**
 * A renewal made by the keep-alive thread. The main thread may process it minutes after the response arrived.
 */
export interface ThreadRenewal {
  readonly renewal: Renewal;
  readonly respondedAt: number;
  readonly raftTerm: bigint;
}

export interface SessionToKeep extends KeyIdentity {
  /** The lease as of its latest renewal. It is read again whenever a thread starts. */
  readonly lease: GrantedLease;
  readonly onRenewed: (renewal: ThreadRenewal) => void;
  /** Called for a message that another client wrote under the session key. */
  readonly onMessage: (kv: KeyValue) => void;
  readonly onGone: () => void;
  /** Called when the thread has timed out waiting for a heartbeat and has stopped renewing. */
  readonly onStalled: () => void;
}

/** The main thread's handle to one session in the keep-alive thread. */
export class SessionInThread {
  readonly #highWater: HighWater;
  readonly #generation: number;
  readonly #session: SessionToKeep;
  readonly #send: (command: SessionCommand) => void;
  /**
   * Keys are identified by unique ids because ticket names are reused: a late event could otherwise affect a
   * newer ticket.
   */
  readonly #ids = new Map<MonitoredKey, number>();
  #lastId = 0;

  constructor(highWater: HighWater, session: SessionToKeep, send: (command: SessionCommand) => void) {
    this.#highWater = highWater;
    this.#generation = highWater.generation;
    this.#session = session;
    this.#send = send;
  }

  /** Registers the session and its monitored keys with a thread that does not know them yet. */
  register(): void {
    const { key, createRevision, lease } = this.#session;
    this.#send({ kind: 'keep', key, createRevision, ttlMs: lease.ttlMs, sentAt: lease.sentAt });
    for (const each of this.#ids.keys()) this.remember(each);
  }

  remember(monitored: MonitoredKey): void {
    this.#lastId++;
    const id = this.#lastId;
    this.#ids.set(monitored, id);
    this.#send({ kind: 'remember', id, key: monitored.key, createRevision: monitored.createRevision });
  }

  forget(monitored: MonitoredKey): void {
    const id = this.#ids.get(monitored);
    this.#ids.delete(monitored);
    if (id !== undefined) this.#send({ kind: 'forget', id });
  }

  renewNow(): void {
    this.#send({ kind: 'renew' });
  }

  /** Stops renewing in the thread. No events are delivered afterward. Idempotent. */
  stop(): void {
    this.#send({ kind: 'stop' });
  }

  handleEvent(event: FromThread): void {
    // A Raft term from the replaced cluster would make every response from the new cluster look stale.
    if (this.#highWater.generation !== this.#generation) return this.#session.onGone();
    this.#highWater.merge({ revision: 0n, raftTerm: event.raftTerm });
    switch (event.kind) {
      case 'new-term':
        return;
      case 'renewed':
        return this.#session.onRenewed(event);
      case 'message':
        return this.#session.onMessage(event.kv);
      case 'gone':
        return this.#session.onGone();
      case 'stalled':
        return this.#session.onStalled();
      case 'key-gone':
        for (const [monitored, id] of this.#ids) if (id === event.id) return monitored.keyGone();
    }
  }
}
