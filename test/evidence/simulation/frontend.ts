import { toText } from '../../../src/base/bytes.js';
import { memberProbe, type Op, type TxnOp } from '../../../src/store/model/operations.js';
import { isAuthRejection } from '../../../src/store/request/outcome.js';
import {
  type Method,
  type Transport,
  TransportError,
  type WatchMessage,
} from '../../../src/store/transport.js';
import type { Peer } from '../../../src/testing/index.js';
import type { Random } from '../../../src/testing/random.js';
import type { Configuration } from './configuration.js';
import type { EventLoss, FrontendFault } from './faults.js';

/** The interval of etcd's loop that serves watches from a past revision. */
const syncLoopMs = 100;
/** The last 3.5 release that does not check the permissions of nested operations. */
const oldRelease = '3.5.27';
/** These get no errors. A member serves the first two alone, and the World uses the third to renew as a stale leader. */
const sparedMethods: ReadonlySet<Method> = new Set(['status', 'leaseList', 'leaseTimeToLive']);

/**
 * What lies between the network and the in-memory engine in a real deployment: a proxy, and the parts of etcd that
 * queue, reorder and reject requests.
 */
export class Frontend {
  /** Called when a client gets an injected error, or a request of that client is resent. */
  onDisturbance: (peer: Peer) => void = () => {};
  /** Called when an event for a client is delayed, because its watch started at a past revision. */
  onLateEvent: (peer: Peer, forMs: number) => void = () => {};
  /** Called when a watch misses events, and when a client watches a queue's lists again after that. */
  onEventLoss: (what: 'events dropped' | 'mirror reloaded') => void = () => {};
  readonly eventLosses: Set<EventLoss> = new Set();
  /** The keys that a transaction may have written before etcd denied access to the proxy's duplicate of it. */
  readonly unreportedKeys: Set<string> = new Set();
  readonly #configuration: Configuration;
  readonly #random: Random;
  readonly #now: () => number;
  readonly #active = new Map<FrontendFault['do'], FrontendFault>();

  constructor(configuration: Configuration, random: Random, now: () => number) {
    this.#configuration = configuration;
    this.#random = random;
    this.#now = now;
  }

  start(fault: FrontendFault): void {
    this.#active.set(fault.do, fault);
  }

  stop(fault: FrontendFault): void {
    this.#active.delete(fault.do);
  }

  /** Returns the cluster as this peer sees it. */
  wrap(inner: Transport, peer: Peer): Transport {
    const { hasLogin = false, isBehindEnvoy = false, hasLateWatches, hasOldRelease } = this.#configuration;
    return {
      endpoints: inner.endpoints,
      hasUser: hasLogin,
      mayDuplicate: isBehindEnvoy,
      unary: (endpoint, method, request, options) => {
        const execute = () => {
          const responding = inner.unary(endpoint, method, request, options);
          if (!hasOldRelease || method !== 'status') return responding;
          return responding.then((status) => ({ ...status, version: oldRelease }));
        };
        // An added promise would change the order of events in plans without these faults.
        if (this.#active.size === 0) return execute();
        const serve = () =>
          this.#reorder(peer, async () => {
            const response = await execute();
            // The peer owns the lease even if it never gets this response.
            if (method === 'leaseGrant' && 'id' in response) peer.transport.leases.add(response.id);
            return response;
          });
        if (request === memberProbe || sparedMethods.has(method)) return serve();
        return this.#proxy(peer, request, serve);
      },
      watchStream: this.#withEventLosses(
        hasLateWatches ? this.#withLateWatches(inner, peer) : inner.watchStream.bind(inner),
      ),
      keepAliveStream: (...args) => inner.keepAliveStream(...args),
      reset: (endpoint) => inner.reset(endpoint),
      close: () => inner.close(),
    };
  }

  /**
   * A proxy that resends discards the first result, and other requests may be applied before the second. The first
   * request never arrives last, because failures.md excludes that case from the guarantees.
   */
  async #proxy<T>(peer: Peer, request: object, serve: () => Promise<T>): Promise<T> {
    const fault = this.#strike('resend', peer);
    const discarded = fault && (await serve().catch(() => undefined));
    if (fault) await this.#delay(peer, fault.upToMs);
    const response = this.#strike('etcdErrors', peer) ? this.#fail(peer, serve) : serve();
    response.catch((error: unknown) => {
      if (!discarded || !(error instanceof TransportError && isAuthRejection(error))) return;
      if ('if' in request) for (const key of keysPutBy(request as TxnOp)) this.unreportedKeys.add(key);
    });
    return response;
  }

  /** After the first two errors, a write has no effect. After the others, it may be applied, even later. */
  async #fail(peer: Peer, serve: () => Promise<unknown>): Promise<never> {
    const roll = this.#random.next();
    if (roll < 0.25) throw new TransportError('unavailable', 'etcdserver: no leader');
    if (roll < 0.5) throw new TransportError('unknown', 'etcdserver: too many requests');
    const apply = (): Promise<unknown> => serve().catch(() => {});
    const effect = this.#random.next();
    if (effect < 0.4) await apply();
    else if (effect < 0.6) void this.#delay(peer, 200).then(apply);
    const reason = roll < 0.75 ? 'leader changed' : 'request timed out';
    throw new TransportError('unavailable', `etcdserver: ${reason}`);
  }

  /** etcd serves the concurrent requests of a connection in any order, and responses race with watch events. */
  async #reorder<T>(peer: Peer, execute: () => Promise<T>): Promise<T> {
    const fault = this.#active.get('reorder');
    if (fault?.do !== 'reorder') return execute();
    peer.isDisturbed = true;
    if (this.#random.next() < 0.4) await this.#delay(peer, fault.upToMs);
    return execute().finally(() => (this.#random.next() < 0.4 ? this.#delay(peer, fault.upToMs) : undefined));
  }

  /** Returns the fault of this kind if it is active and hits the current request. */
  #strike<K extends 'resend' | 'etcdErrors'>(
    kind: K,
    peer: Peer,
  ): Extract<FrontendFault, { do: K }> | undefined {
    const fault = this.#active.get(kind);
    if (!fault || !('share' in fault) || this.#random.next() >= fault.share) return undefined;
    peer.isDisturbed = true;
    this.onDisturbance(peer);
    return fault as Extract<FrontendFault, { do: K }>;
  }

  #delay(peer: Peer, upToMs: number): Promise<void> {
    return new Promise((resolve) => later(peer, this.#random.between(0, upToMs), resolve));
  }

  #withEventLosses(open: Transport['watchStream']): Transport['watchStream'] {
    return (endpoint, listener) => {
      const mirrors = new Set<bigint>();
      let hasStaleMirror = false;
      const stream = open(endpoint, {
        message: (message) => {
          const events = this.eventLosses
            .values()
            .reduce((rest, loss) => this.#drop(rest, loss), message.events);
          if (events.length === message.events.length) return listener.message(message);
          this.onEventLoss('events dropped');
          hasStaleMirror ||= mirrors.has(message.watchId);
          if (events.length > 0) listener.message({ ...message, events });
        },
        ended: (error) => listener.ended(error),
      });
      return {
        send: (command) => {
          if (command.kind === 'create' && toText(command.range.key).endsWith('/limits/')) {
            mirrors.add(command.watchId);
            if (hasStaleMirror) this.onEventLoss('mirror reloaded');
            hasStaleMirror = false;
          }
          stream.send(command);
        },
        close: () => stream.close(),
      };
    };
  }

  #drop(events: WatchMessage['events'], { share, drops }: EventLoss): WatchMessage['events'] {
    const isHit = new Map<bigint, boolean>();
    return events.filter(({ type, kv }) => {
      if (!toText(kv.key).includes('/queue/') || (drops === 'deletes' && type === 'put')) return true;
      return !isHit.getOrInsertComputed(kv.modRevision, () => this.#random.next() < share);
    });
  }

  /** The other watches of the stream continue while one is behind, but the stream reports no progress. */
  #withLateWatches(inner: Transport, peer: Peer): Transport['watchStream'] {
    return (endpoint, listener) => {
      const starts = new Map<bigint, bigint>();
      const behind = new Map<bigint, WatchMessage[]>();
      const untilSyncMs = (): number => syncLoopMs - (this.#now() % syncLoopMs);
      const catchUp = (watchId: bigint): void => {
        const messages = behind.get(watchId) ?? [];
        behind.delete(watchId);
        for (const message of messages) listener.message(message);
      };
      const stream = inner.watchStream(endpoint, {
        message: (message) => {
          const { watchId, created, canceled, compactRevision, header } = message;
          if (watchId === -1n && !created && behind.size > 0) return;
          if (canceled && compactRevision === 0n) behind.delete(watchId);
          const held = behind.get(watchId);
          if (held && message.events.length > 0) this.onLateEvent(peer, untilSyncMs());
          if (held) return void held.push(message);
          const start = starts.get(watchId) ?? 0n;
          starts.delete(watchId);
          if (created && start > 0n && start <= header.revision) {
            behind.set(watchId, []);
            later(peer, untilSyncMs(), () => catchUp(watchId));
          }
          listener.message(message);
        },
        ended: (error) => {
          behind.clear();
          listener.ended(error);
        },
      });
      return {
        send: (command) => {
          if (command.kind === 'create') starts.set(command.watchId, command.startRevision);
          stream.send(command);
        },
        close: () => {
          behind.clear();
          stream.close();
        },
      };
    };
  }
}

function keysPutBy(op: Op): string[] {
  if (op.kind === 'txn') return op.then.flatMap(keysPutBy);
  return op.kind === 'put' ? [toText(op.key)] : [];
}

/** Runs a callback on the server, even if the peer stops. The World counts it as a request in flight. */
function later(peer: Peer, ms: number, callback: () => void): void {
  peer.transport.routes[0]!.later(ms, callback);
}
