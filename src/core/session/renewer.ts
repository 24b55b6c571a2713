import { type Link, LinkedList } from '../../base/linked-list.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import type { KeptLease } from '../../store/lease/keep-alive.js';
import { Store } from '../../store/store.js';
import type { Transport } from '../../store/transport.js';
import { type MonitoredKey, SessionMonitor } from './session-monitor.js';
import type {
  ThreadCommand,
  FromThread,
  RenewerSettings,
  ClusterView,
  ThreadEvent,
  ToThread,
} from './thread-protocol.js';

export interface RenewerOptions extends RenewerSettings {
  /** Its clock must never be ahead of the main thread's. */
  readonly runtime: Runtime;
  /** How far the clock may be behind the main thread's. @default 0 */
  readonly maxClockLagMs?: number;
  readonly openTransport: () => Transport;
  readonly send: (message: FromThread) => void;
}

interface KeptSession {
  readonly lease: KeptLease;
  readonly monitor: SessionMonitor;
  readonly keys: LinkedList<MonitoredKey>;
  readonly links: Map<number, Link<MonitoredKey>>;
  readonly emit: (event: ThreadEvent) => void;
}

/**
 * Runs in the keep-alive thread. While heartbeats arrive, it renews leases and monitors keys like the main
 * thread does, over its own connection. It only reports what it observes; each `Session` decides whether it
 * is still valid.
 */
export class Renewer {
  readonly #options: RenewerOptions;
  readonly #sessions = new Map<bigint, KeptSession>();
  /** The thread's store, and the main thread's `generation` for which it was opened. */
  #current: { readonly store: Store; readonly generation: number } | undefined;
  #watchdog: Timer | undefined;

  constructor(options: RenewerOptions) {
    this.#options = options;
  }

  receive(message: ToThread): void {
    const store = this.#syncStore(message.cluster);
    if (message.kind === 'heartbeat') return this.#expectHeartbeat();
    if (message.kind === 'keep') return this.#keep(store, message);
    if (message.kind === 'learn') return;
    const session = this.#sessions.get(message.leaseId);
    if (!session) return; // the session has ended, and the event that reports it is in flight
    switch (message.kind) {
      case 'renew':
        return session.lease.renewNow();
      case 'stop':
        return this.#end(message.leaseId);
      case 'remember': {
        const { id, key, createRevision } = message;
        const keyGone = (): void => session.emit({ kind: 'key-gone', id });
        session.links.set(id, session.keys.add({ key, createRevision, keyGone, note: undefined }));
        return;
      }
      case 'forget': {
        const link = session.links.get(message.id);
        if (link) session.keys.remove(link);
        session.links.delete(message.id);
      }
    }
  }

  async close(): Promise<void> {
    this.#endAll();
    await this.#current?.store.close();
  }

  #syncStore({ generation, clusterId, mark, endpoints }: ClusterView): Store {
    // The cluster was replaced: its old revisions and Raft terms are meaningless, and its sessions are lost.
    if (this.#current?.generation !== generation || this.#current.store.identity.isOther(clusterId ?? 0n)) {
      void this.close();
      this.#current = { store: new Store(this.#options.openTransport(), this.#options), generation };
    }
    const { store } = this.#current;
    store.identity.id ??= clusterId;
    store.context.highWater.merge(mark);
    if (endpoints.join() !== store.endpoints.join()) {
      for (const endpoint of endpoints) store.context.transport.admin?.admit(endpoint);
      store.context.endpoints.replace(endpoints);
    }
    return store;
  }

  #keep(store: Store, command: Extract<ThreadCommand, { kind: 'keep' }>): void {
    const { runtime, send, maxClockLagMs = 0 } = this.#options;
    const { leaseId, key, createRevision, ttlMs } = command;
    const { generation, context } = store;
    const emit = (event: ThreadEvent): void =>
      send({ ...event, leaseId, raftTerm: context.highWater.latest.raftTerm });
    const onGone = (): void => this.#end(leaseId, { kind: 'gone' });
    const lease = store.lease.keep(leaseId, command, {
      renewed: (renewal) => emit({ kind: 'renewed', renewal, respondedAt: runtime.now() + maxClockLagMs }),
      doubted: () => {
        if (store.generation === generation) emit({ kind: 'new-term' });
        else onGone();
      },
      gone: onGone,
      refused: () => {}, // the main thread gets the same rejection and records the reason
      mayRenew: () => true, // this thread does not know the deadline, which the main thread's renewals also extend
    });
    const keys = new LinkedList<MonitoredKey>();
    const monitor = new SessionMonitor(store, runtime, {
      key,
      createRevision,
      intervalMs: ttlMs,
      dependents: keys,
      messages: { receive: (_kind, _ticket, kv) => emit({ kind: 'message', kv }) },
      onGone,
    });
    this.#sessions.set(leaseId, { lease, monitor, keys, links: new Map(), emit });
    this.#expectHeartbeat();
  }

  #expectHeartbeat(): void {
    const { runtime, stallTimeoutMs } = this.#options;
    this.#watchdog?.cancel();
    if (this.#sessions.size === 0) return;
    // Let the leases expire instead of revoking them. Code that is still running needs the safety margin (see
    // `Deadline`) to detect the loss before another client can take over.
    this.#watchdog = runtime.setTimer(stallTimeoutMs, () => this.#endAll({ kind: 'stalled' }), {
      isLimit: true,
    });
  }

  #endAll(event?: ThreadEvent): void {
    for (const leaseId of this.#sessions.keys()) this.#end(leaseId, event);
  }

  #end(leaseId: bigint, event?: ThreadEvent): void {
    const session = this.#sessions.get(leaseId);
    if (!session) return;
    this.#sessions.delete(leaseId);
    session.lease.stop();
    session.monitor.stop();
    if (this.#sessions.size === 0) this.#watchdog?.cancel();
    if (event) session.emit(event);
  }
}
