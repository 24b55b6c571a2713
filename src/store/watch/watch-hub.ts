import { toText } from '../../base/bytes.js';
import type { CallMonitor } from '../../base/call-failures.js';
import { AuthError, ClosedError, CompactedError, type ConclaveError } from '../../base/errors.js';
import { describeLookalike } from '../../base/lookalikes.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import type { StoreContext } from '../request/context.js';
import type { Endpoints } from '../request/endpoints.js';
import { outcomeOf, toConclaveError } from '../request/outcome.js';
import { isAwaitingCredentials } from '../request/rejections.js';
import { backoffMs, defaultBackoff } from '../request/retry.js';
import { TriedEndpoints } from '../request/tried-endpoints.js';
import { TranslatedWatchStream } from './server-assigned-ids.js';
import { WatchLink } from './watch-link.js';
import { noWatchId, Watch, type WatchListener, type WatchSpec } from './watch.js';
import {
  type StreamListener,
  type Transport,
  TransportError,
  type WatchMessage,
  type WatchRequest,
} from '../transport.js';

/**
 * The first id that the client assigns. A server that ignores the requested ids counts from 0, and a stream
 * has fewer creations than this in flight, so the first response of such a server gives it away.
 */
const firstWatchId = 1_000n;
/** The upper limit of the idle timeout. etcd may need a long time to catch a watch up on missed events. */
const maxProbeTimeoutMs = 60_000;

/**
 * Multiplexes all watches of a store over one stream.
 *
 * Each watch receives every matching event after its start exactly once and in order, grouped by revision,
 * even across reconnects to other members. Otherwise it fails with an error; it never ends silently. An
 * unresponsive stream is replaced.
 */
export class WatchHub {
  /** Describes why the stream broke, until a watch is created again. */
  outage: string | undefined;
  readonly #context: StoreContext;
  readonly #transport: Transport;
  readonly #runtime: Runtime;
  readonly #endpoints: Endpoints;
  readonly #watches = new Map<bigint, Watch>();
  readonly #heartbeatMs: number;
  readonly #monitor: CallMonitor | undefined;
  #link: WatchLink | undefined;
  #reconnect: Timer | undefined;
  #failures = 0;
  #tried: TriedEndpoints | undefined;
  /**
   * How long a stream may take to respond to a probe. Doubles after each timeout, and halves with each sign
   * of activity.
   */
  #probeTimeoutMs: number;
  #lastId = firstWatchId - 1n;
  /** Whether a server has ignored the requested watch ids. */
  #translatesIds = false;
  #closed = false;

  /**
   * @param heartbeatMs how long a stream may be idle before it is probed; it then has twice this time to
   *   respond
   */
  constructor(context: StoreContext, heartbeatMs: number, monitor?: CallMonitor) {
    this.#context = context;
    this.#monitor = monitor;
    this.#heartbeatMs = heartbeatMs;
    this.#probeTimeoutMs = 2 * heartbeatMs;
    this.#transport = context.transport;
    this.#runtime = context.runtime;
    this.#endpoints = context.endpoints;
    context.highWater.onClusterReplaced = (revision) => this.#clusterReplaced(revision);
    context.endpoints.whenLeft((endpoint, why) => {
      if (this.#link?.endpoint === endpoint) this.#broken(this.#link, why);
    });
  }

  open(request: WatchSpec, listener: WatchListener): Watch {
    if (this.#closed) throw new ClosedError('watch: the connection is closed');
    const watch = new Watch(request, listener, this.#drop);
    this.#attach(watch);
    return watch;
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#endAll(new ClosedError('watch: the connection was closed'));
  }

  #attach(watch: Watch): void {
    // Use a new id for each creation, so that late events for an earlier id are ignored.
    watch.id = this.#newId();
    this.#watches.set(watch.id, watch);
    if (this.#link) this.#link.create(watch);
    else if (!this.#reconnect) this.#connect();
  }

  /** The cancel callback, shared by all watches. */
  readonly #drop = (watch: Watch): void => {
    if (!this.#watches.delete(watch.id)) return;
    this.#link?.cancel(watch);
    if (this.#watches.size === 0) this.#goIdle();
  };

  /** Closes the stream and cancels the timer when no watches remain. */
  #goIdle(): void {
    this.#forgetFailures();
    this.#reconnect?.cancel();
    this.#reconnect = undefined;
    this.#unlink();
  }

  #newId(): bigint {
    this.#lastId++;
    return this.#lastId;
  }

  /** Fails all watches. Clears the map first, because a listener may open new watches, which must survive. */
  #endAll(error: ConclaveError): void {
    const watches = [...this.#watches.values()];
    this.#watches.clear();
    this.#goIdle();
    for (const watch of watches) watch.end(error);
  }

  /**
   * Fails all watches after the cluster was replaced. Their revisions are invalid, so watchers must re-read.
   */
  #clusterReplaced(revision: bigint): void {
    const text = `watch: etcd was re-created or restored from a snapshot, and is at revision ${revision}`;
    this.#endAll(new CompactedError(text, revision));
  }

  #connect(): void {
    this.#reconnect = undefined;
    this.#unlink();
    const endpoint = (this.#tried ?? this.#endpoints).pick();
    const link = new WatchLink(this.#context, {
      endpoint,
      heartbeatMs: this.#heartbeatMs,
      probeTimeoutMs: () => this.#probeTimeoutMs,
      nextProbe: () => this.#probeRequest(),
      onSilence: (silentMs) => this.#silent(link, silentMs),
    });
    this.#link = link;
    const listener: StreamListener<WatchMessage> = {
      message: (message) => {
        if (this.#link === link) this.#message(link, message);
      },
      ended: (error) => {
        if (this.#link === link) this.#broken(link, error);
      },
    };
    link.stream = this.#translatesIds
      ? new TranslatedWatchStream(this.#context, endpoint, listener)
      : this.#transport.watchStream(endpoint, listener);
    const watches = [...this.#watches.values()];
    this.#watches.clear();
    for (const watch of watches) this.#attach(watch);
    link.startHeartbeat();
  }

  /** Builds a probe: a watch that filters out all events, on a key that this client is allowed to watch. */
  #probeRequest(): WatchRequest | undefined {
    const [watch] = this.#watches.values();
    if (!watch) return undefined;
    const { key } = watch.spec.range;
    const exclude = ['put', 'delete'] as const;
    return {
      kind: 'create',
      watchId: this.#newId(),
      range: { key },
      startRevision: 0n,
      prevKv: false,
      exclude,
    };
  }

  #unlink(): void {
    this.#link?.close();
    this.#link = undefined;
  }

  #silent(link: WatchLink, silentMs: number): void {
    this.#probeTimeoutMs = Math.min(2 * this.#probeTimeoutMs, maxProbeTimeoutMs);
    const error = new TransportError('unavailable', `no response on the watch stream for ${silentMs} ms`);
    // Order matters, because the reset also ends the stream. The reset fails the calls that are waiting on
    // the same dead connection.
    this.#broken(link, error);
    this.#transport.reset(link.endpoint);
  }

  #broken(link: WatchLink, error: TransportError): void {
    this.#unlink();
    this.#endpoints.failed(link.endpoint);
    this.#context.highWater.interruptions++;
    this.#failures++;
    this.outage = `the watch on etcd is interrupted (${error.detail})`;
    this.#context.reporter.report('conclave:retry', () => ({
      what: `watch stream to ${link.endpoint}`,
      attempt: this.#failures,
      error,
    }));
    const ours = toConclaveError(error, 'watch', false);
    this.#tried ??= new TriedEndpoints(this.#context);
    this.#tried.record(link.endpoint, error);
    if (ours instanceof AuthError && !isAwaitingCredentials(ours) && !this.#tried.mayFailOver(error))
      return this.#endAll(ours);
    // Until then, this is an ordinary failover.
    if (this.#failures > this.#endpoints.count) this.#monitor?.retrying(ours, this.#probeTimeoutMs);
    this.#scheduleReconnect(this.#failures);
  }

  #forgetFailures(): void {
    this.outage = undefined;
    this.#tried = undefined;
    this.#monitor?.recovered();
  }

  #scheduleReconnect(failures: number): void {
    if (this.#reconnect) return;
    const delayMs = backoffMs(this.#runtime, failures, defaultBackoff);
    this.#reconnect = this.#runtime.setTimer(delayMs, () => this.#connect(), { background: true });
  }

  /** Replaces the stream, because it is unknown which watch each of its ids belongs to. */
  #startTranslatingIds({ endpoint }: WatchLink): void {
    const { highWater, reporter } = this.#context;
    this.#translatesIds = true;
    this.#unlink();
    this.#scheduleReconnect(0);
    // Some shims assign ids too, but have no Raft term.
    if (highWater.latest.raftTerm > 0n) reporter.warn(describeLookalike('grpcProxy', endpoint));
  }

  #message(link: WatchLink, message: WatchMessage): void {
    const hasServerAssignedId = message.watchId !== noWatchId && message.watchId < firstWatchId;
    if (hasServerAssignedId && !this.#translatesIds) return this.#startTranslatingIds(link);
    const { revision } = message.header;
    // A creation response does not count as activity, because etcd sends it before it looks up the missed
    // events.
    if (link.recordMessage(message.header) || message.events.length > 0)
      this.#probeTimeoutMs = Math.max(this.#probeTimeoutMs / 2, 2 * this.#heartbeatMs);
    if (message.watchId === noWatchId && !message.created) {
      const isInOrder = link.progressed(revision);
      for (const watch of this.#watches.values()) watch.progress(revision, isInOrder);
      return;
    }
    const watch = this.#watches.get(message.created ? link.acknowledgeCreate(message) : message.watchId);
    if (!watch) return;
    if (message.canceled) return this.#canceled(link, watch, message);
    if (message.created) {
      this.#failures = 0;
      this.#forgetFailures();
      this.#endpoints.succeeded(link.endpoint);
      watch.created(revision);
    }
    watch.receive(message.events);
  }

  #canceled(link: WatchLink, watch: Watch, { compactRevision, cancelReason }: WatchMessage): void {
    const what = `watch ${JSON.stringify(toText(watch.spec.range.key))}`;
    if (compactRevision !== 0n) {
      // etcd keeps the watch, and reports no progress for the stream until the watch is canceled.
      link.cancel(watch);
      const text = `${what}: events before revision ${compactRevision} have been compacted`;
      return this.#finish(watch, new CompactedError(text, compactRevision));
    }
    const status = cancelReason.includes('permission denied') ? 'permission-denied' : 'failed-precondition';
    const error = new TransportError(status, cancelReason || `canceled by ${link.endpoint}`);
    // A watch that is rejected because of its auth token is always re-created on a new stream, because any
    // change to a user or role invalidates signed tokens. Some etcd versions report an invalid token as
    // "permission denied", so a rejection for any other reason is also retried, but only once. The other
    // watches continue on this stream until the new stream opens, and one reconnect covers all watches
    // rejected in the meantime.
    if (outcomeOf(error) === 'not-done' || watch.rejections === 0) {
      watch.rejections++;
      const attempt = watch.rejections;
      this.#context.reporter.report('conclave:retry', () => ({ what, attempt, error }));
      return this.#scheduleReconnect(attempt - 1);
    }
    this.#finish(watch, toConclaveError(error, what, false));
  }

  #finish(watch: Watch, error: ConclaveError): void {
    this.#watches.delete(watch.id);
    watch.end(error);
    if (this.#watches.size === 0) this.#goIdle();
  }
}
