import {
  type Calls,
  type KeepAliveCommand,
  type KeepAliveMessage,
  type Method,
  type Stream,
  type StreamListener,
  type Transport,
  TransportError,
  type UnaryOptions,
  type WatchCommand,
  type WatchMessage,
  type WatchRequest,
} from '../store/transport.js';
import type { GetOp } from '../store/model/operations.js';
import { CallFaults, type RequestTo, type Target } from './call-faults.js';
import { FaultyCall } from './faulty-call.js';
import type { WatchCatchUp } from './catch-up.js';
import { deadStream, FaultyStream, type StreamKind } from './faulty-stream.js';
import { type InterceptedRenewal, KeepAliveService } from './keep-alive-service.js';
import type { RevisionHistory } from './revision-history.js';
import { type Lag, Route } from './route.js';
import type { VirtualClock } from './virtual-clock.js';

export interface FaultyTransportOptions {
  readonly clock: VirtualClock;
  readonly revisions: RevisionHistory;
  readonly catchUp: WatchCatchUp;
  /** Called for everything that is sent, executed or delivered. */
  readonly onTraffic: (...words: readonly unknown[]) => void;
  /**
   * The transport that this one was forked from.
   *
   * @internal
   */
  readonly parent?: FaultyTransport;
}

/** A message that a client sent to a member: a request, a watch creation or a lease renewal. */
export type Sent = {
  readonly [M in Target | 'watch']: {
    readonly method: M;
    readonly endpoint: string;
    readonly request: M extends Target ? RequestTo<M> : WatchRequest;
    /** The virtual time at which the message was sent. */
    readonly at: number;
  };
}[Target | 'watch'];

/** The part of a watch or keep-alive stream that fault injection uses. */
type OpenStream = Pick<FaultyStream<never, never>, 'kind' | 'endpoint' | 'break'>;

/** A signal that never aborts. A member keeps executing a request even if the client has aborted the call. */
const neverAborted = new AbortController().signal;

/**
 * One client's simulated network. It wraps any transport and injects faults.
 *
 * Guarantees:
 * - Without faults, it behaves like the wrapped transport and no time passes.
 * - A request that got a response was executed exactly once. Any other request is executed at most twice,
 *   possibly after the client got an error.
 * - Messages on one connection arrive in order.
 */
export class FaultyTransport implements Transport {
  readonly endpoints: readonly string[];
  /** @internal */
  readonly hasUser: boolean;
  /** @internal */
  readonly mayDuplicate: boolean;
  /** @internal */
  readonly faults: CallFaults;
  /**
   * This transport's routes, followed by the routes of its fork.
   *
   * @internal
   */
  readonly routes: Route[];
  /** Everything sent so far. */
  readonly sent: Sent[];
  /** The leases granted to this client, including expired and revoked ones. */
  readonly leases: Set<bigint> = new Set();

  readonly #inner: Transport;
  readonly #options: FaultyTransportOptions;
  readonly #streams: Set<OpenStream>;
  readonly #watches: Set<ReadonlyMap<bigint, WatchRequest>>;
  #leftOpen: readonly string[] = [];
  #isClosed = false;

  /**
   * @param inner the transport to wrap. The caller still owns it, so closing this transport does not close it
   */
  constructor(inner: Transport, options: FaultyTransportOptions) {
    this.#inner = inner;
    this.#options = options;
    this.endpoints = inner.endpoints;
    this.hasUser = inner.hasUser ?? false;
    this.mayDuplicate = inner.mayDuplicate ?? false;
    const { clock, catchUp, parent } = options;
    this.faults = parent?.faults ?? new CallFaults();
    this.sent = parent?.sent ?? [];
    this.#streams = parent ? parent.#streams : new Set();
    this.#watches = parent ? parent.#watches : new Set();
    this.routes = this.endpoints.map((endpoint) => new Route(clock, endpoint, catchUp));
  }

  /**
   * Creates a transport for another thread of the process. It has its own connections, but shares this
   * transport's faults and records.
   *
   * @internal
   */
  fork(): FaultyTransport {
    const fork = new FaultyTransport(this.#inner, { ...this.#options, parent: this });
    this.routes.push(...fork.routes);
    return fork;
  }

  /** The active watches, which have been neither canceled nor closed with their stream. */
  get watches(): readonly WatchRequest[] {
    const all = [...this.#watches].flatMap((watches) => [...watches.values()]);
    return all.filter(({ exclude }) => exclude.length < 2); // skip watches that filter out all events, which are liveness probes
  }

  /** The streams that were still open when this transport was closed. */
  get leftOpen(): readonly string[] {
    return this.#leftOpen;
  }

  /** @hidden */
  async unary<M extends Method>(
    endpoint: string,
    method: M,
    request: Calls[M]['request'],
    { signal, requireLeader }: UnaryOptions,
  ): Promise<Calls[M]['response']> {
    const { onTraffic } = this.#options;
    const route = this.#route(endpoint);
    if (route instanceof TransportError) throw route;
    if (signal.aborted) throw new TransportError('cancelled', 'the call was aborted', { neverSent: true });
    const execute = async (): Promise<Calls[M]['response']> => {
      onTraffic('executes', endpoint, method);
      const response = await this.#execute(route, method, request, requireLeader);
      if (method === 'leaseGrant' && 'id' in response) this.leases.add(response.id);
      return response;
    };
    this.#record({ method, endpoint, request });
    const call = new FaultyCall({ route, signal, execute });
    call.send(this.faults.injectionFor({ method, endpoint, request }));
    try {
      const response = await call.response;
      onTraffic('answer', endpoint, method, response);
      return response;
    } catch (error) {
      onTraffic('failure', endpoint, method, String(error));
      throw error;
    }
  }

  /** @hidden */
  watchStream(endpoint: string, listener: StreamListener<WatchMessage>): Stream<WatchCommand> {
    const route = this.#route(endpoint);
    if (route instanceof TransportError) return deadStream(listener, route);
    const watches = new Map<bigint, WatchRequest>();
    const stream = new FaultyStream<WatchCommand, WatchMessage>({
      kind: 'watch',
      route,
      detours: [route.memberLag, route.watchLag],
      listener,
      serve: (served) =>
        this.#inner.watchStream(endpoint, {
          message: (message) => {
            served.message(message);
            const start = watches.get(message.watchId)?.startRevision ?? 0n;
            if (message.created && start > 0n)
              this.#options.catchUp.start(endpoint, Number(message.header.revision - start) + 1);
          },
          ended: (error) => served.ended(error),
        }),
      onMessage: (message) => {
        this.#options.onTraffic('watched', endpoint, message);
        if (message.canceled) watches.delete(message.watchId);
      },
      onClosed: () => {
        this.#streams.delete(stream);
        this.#watches.delete(watches);
      },
    });
    this.#streams.add(stream);
    this.#watches.add(watches);
    return {
      send: (command) => {
        if (command.kind === 'create') {
          this.#record({ method: 'watch', endpoint, request: command });
          watches.set(command.watchId, command);
        } else if (command.kind === 'cancel') {
          watches.delete(command.watchId);
        }
        stream.send(command);
      },
      close: () => stream.close(),
    };
  }

  /** @hidden */
  keepAliveStream(endpoint: string, listener: StreamListener<KeepAliveMessage>): Stream<KeepAliveCommand> {
    const route = this.#route(endpoint);
    if (route instanceof TransportError) return deadStream(listener, route);
    const stream = new FaultyStream<InterceptedRenewal, KeepAliveMessage>({
      kind: 'keepAlive',
      route,
      listener,
      serve: (served) =>
        new KeepAliveService({
          inner: this.#inner,
          route,
          listener: served,
          onBreak: () => stream.break(),
        }),
      onMessage: (message) => this.#options.onTraffic('renewed', endpoint, message),
      onClosed: () => this.#streams.delete(stream),
    });
    this.#streams.add(stream);
    return {
      send: (command) => {
        const call = { method: 'keepAlive', endpoint, request: command } as const;
        this.#record(call);
        stream.send({ command, injection: this.faults.injectionFor(call) });
      },
      close: () => stream.close(),
    };
  }

  /** @hidden */
  reset(endpoint: string): void {
    this.#options.onTraffic('reset', endpoint);
    this.#find(endpoint)?.interruptAll(new TransportError('unavailable', 'the connection was reset'));
  }

  close(): Promise<void> {
    if (!this.#isClosed)
      this.#leftOpen = [...this.#streams].map(({ kind, endpoint }) => `${kind} stream to ${endpoint}`);
    this.#isClosed = true;
    for (const route of this.routes)
      route.interruptAll(new TransportError('cancelled', 'the transport was closed'));
    return Promise.resolve();
  }

  /** Breaks all streams of one kind, to one member or to all members. */
  breakStreams(kind: StreamKind, endpoint?: string): void {
    for (const stream of [...this.#streams])
      if (stream.kind === kind && (endpoint === undefined || stream.endpoint === endpoint)) stream.break();
  }

  async #execute<M extends Method>(
    route: Route,
    method: M,
    request: Calls[M]['request'],
    requireLeader: boolean,
  ): Promise<Calls[M]['response']> {
    const { revisions } = this.#options;
    const options = { signal: neverAborted, requireLeader };
    const { lag, endpoint } = route;
    if (lag && method === 'get' && isStaleRead(request as GetOp, lag)) {
      const revision = revisions.ago(lag.ms);
      const old: Calls[M]['request'] = { ...request, revision };
      const response = await this.#inner.unary(endpoint, method, old, options).catch(ignoreCompacted);
      if (response) return { ...response, header: { ...response.header, revision } };
    }
    const response = await this.#inner.unary(endpoint, method, request, options);
    // A member responds to a request only after applying it.
    const { lateMs } = route;
    if (lateMs > 0) await new Promise<void>((resolve) => route.later(lateMs, resolve));
    return response;
  }

  /** Returns the route to an endpoint, or the error that explains why there is none. */
  #route(endpoint: string): Route | TransportError {
    const neverSent = { neverSent: true };
    if (this.#isClosed) return new TransportError('cancelled', 'the transport is closed', neverSent);
    const route = this.#find(endpoint);
    if (route === undefined)
      return new TransportError('unavailable', `unknown endpoint ${endpoint}`, neverSent);
    return route.isRefusing
      ? new TransportError('unavailable', `connection refused: ${endpoint}`, neverSent)
      : route;
  }

  #find(endpoint: string): Route | undefined {
    return this.routes.find((route) => route.endpoint === endpoint);
  }

  /**
   * Records a message. The cast is needed because the compiler cannot correlate a method with its request
   * type.
   */
  #record(sent: Pick<Sent, 'method' | 'endpoint' | 'request'>): void {
    this.#options.onTraffic('sends', sent.endpoint, sent.method, sent.request);
    this.sent.push({ ...sent, at: this.#options.clock.now() } as Sent);
  }
}

/** Returns whether a lagging member serves this read of the latest revision from its stale state. */
function isStaleRead(request: GetOp, { readsStale }: Lag): boolean {
  return request.revision === 0n && (readsStale || request.serializable);
}

/**
 * Ignores a compaction error. If the stale revision was compacted, the member would have caught up, so it
 * reads the current revision.
 */
function ignoreCompacted(error: unknown): undefined {
  if (error instanceof TransportError && error.detail.includes('compacted')) return undefined;
  throw error;
}
