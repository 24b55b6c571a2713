import type { HighWater } from '../store/request/high-water.js';
import type { GrantedLease, Renewal } from '../store/lease/keep-alive.js';
import type { KeyValue } from '../store/model/results.js';
import type { MonitoredKey } from './session-monitor.js';
import type { FromThread, SessionCommand, StandingKey } from './thread-protocol.js';

/** A renewal by the thread. The main thread may hear of it minutes after its answer. */
export interface ThreadRenewal {
  readonly renewal: Renewal;
  readonly answeredAt: number;
  readonly raftTerm: bigint;
}

export interface SessionToKeep extends StandingKey {
  /** As last renewed; read anew for each thread. */
  readonly lease: GrantedLease;
  readonly onRenewed: (renewal: ThreadRenewal) => void;
  /** What somebody has put below the session's key. */
  readonly onMessage: (kv: KeyValue) => void;
  readonly onGone: () => void;
  /** The thread has waited for a heartbeat in vain, and renews no more. */
  readonly onStalled: () => void;
}

/** One session's share of the keep-alive thread, as the main thread sees it. */
export class SessionInThread {
  readonly #highWater: HighWater;
  readonly #generation: number;
  readonly #session: SessionToKeep;
  readonly #send: (command: SessionCommand) => void;
  /** Not by their names, which come back: late news of one ticket would hit the next. */
  readonly #ids = new Map<MonitoredKey, number>();
  #lastId = 0;

  constructor(highWater: HighWater, session: SessionToKeep, send: (command: SessionCommand) => void) {
    this.#highWater = highWater;
    this.#generation = highWater.generation;
    this.#session = session;
    this.#send = send;
  }

  /** Tells all there is to keep to a thread that knows nothing of it. */
  introduce(): void {
    const { key, createRevision, lease } = this.#session;
    this.#send({ kind: 'keep', key, createRevision, ttlMs: lease.ttlMs, sentAt: lease.sentAt });
    for (const each of this.#ids.keys()) this.remember(each);
  }

  remember(monitored: MonitoredKey): void {
    const id = ++this.#lastId;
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

  /** Nothing is heard after this. Idempotent. */
  stop(): void {
    this.#send({ kind: 'stop' });
  }

  hear(news: FromThread): void {
    // A term of the store before would make all answers of this one look out of date.
    if (this.#highWater.generation !== this.#generation) return this.#session.onGone();
    this.#highWater.learns({ revision: 0n, raftTerm: news.raftTerm });
    switch (news.kind) {
      case 'new-term':
        return;
      case 'renewed':
        return this.#session.onRenewed(news);
      case 'message':
        return this.#session.onMessage(news.kv);
      case 'gone':
        return this.#session.onGone();
      case 'stalled':
        return this.#session.onStalled();
      case 'key-gone':
        for (const [monitored, id] of this.#ids) if (id === news.id) return monitored.keyGone();
    }
  }
}
