import { memberProbe } from '../../../src/store/model/operations.js';
import type {
  Calls,
  KeepAliveCommand,
  KeepAliveMessage,
  Method,
  Stream,
  StreamListener,
  Transport,
  UnaryOptions,
  WatchCommand,
  WatchMessage,
} from '../../../src/store/transport.js';

/** A transport that records the requests sent through it. */
export class RecordingTransport implements Transport {
  readonly #inner: Transport;
  /** Unary methods, in the order in which they were sent. */
  readonly calls: Method[] = [];
  /** The number of unary calls in flight. */
  inFlight = 0;
  /** Called before a request is sent. If it throws, the call fails with that error. */
  onCall: (method: Method, request: object) => void = () => {};
  /** Called when a response arrives, before the caller sees it. */
  onResponse: (method: Method) => void = () => {};
  /** Called when a request fails, before the caller sees the error. */
  onFailure: (method: Method, request: object, error: unknown) => void = () => {};
  /** Called before a watch command is sent. */
  onWatchCommand: (command: WatchCommand) => void = () => {};
  /** The kinds of watch commands sent: creations, cancellations and progress requests. */
  readonly watchCommands: WatchCommand['kind'][] = [];
  /** The number of watch creations that etcd has responded to. */
  watchesCreated = 0;
  /** The number of lease renewals sent. */
  renewals = 0;
  /** The number of renewals that etcd has confirmed. */
  confirmedRenewals = 0;
  /** The number of watches whose requested revision was compacted. */
  compactedWatches = 0;
  /** The revision in the latest response to a progress request. */
  progressRevision = 0n;
  /** The endpoint of the latest stream of each kind. */
  watchEndpoint: string | undefined;
  keepAliveEndpoint: string | undefined;

  constructor(inner: Transport) {
    this.#inner = inner;
  }

  get endpoints(): readonly string[] {
    return this.#inner.endpoints;
  }

  async unary<M extends Method>(
    endpoint: string,
    method: M,
    request: Calls[M]['request'],
    options: UnaryOptions,
  ): Promise<Calls[M]['response']> {
    // On a busy machine any write can be overdue, so probes would make the counts unpredictable.
    if (request === memberProbe) return this.#inner.unary(endpoint, method, request, options);
    this.calls.push(method);
    this.onCall(method, request);
    this.inFlight += 1;
    try {
      const response = await this.#inner.unary(endpoint, method, request, options);
      this.onResponse(method);
      return response;
    } catch (error) {
      this.onFailure(method, request, error);
      throw error;
    } finally {
      this.inFlight -= 1;
    }
  }

  watchStream(endpoint: string, listener: StreamListener<WatchMessage>): Stream<WatchCommand> {
    this.watchEndpoint = endpoint;
    const stream = this.#inner.watchStream(endpoint, {
      message: (message) => {
        if (message.compactRevision !== 0n) this.compactedWatches += 1;
        if (message.watchId === -1n) this.progressRevision = message.header.revision;
        listener.message(message);
        if (message.created) this.watchesCreated += 1;
      },
      ended: (error) => listener.ended(error),
    });
    return {
      send: (command) => {
        this.watchCommands.push(command.kind);
        this.onWatchCommand(command);
        stream.send(command);
      },
      close: () => stream.close(),
    };
  }

  keepAliveStream(endpoint: string, listener: StreamListener<KeepAliveMessage>): Stream<KeepAliveCommand> {
    this.keepAliveEndpoint = endpoint;
    const stream = this.#inner.keepAliveStream(endpoint, {
      message: (message) => {
        if (message.ttlSeconds > 0) this.confirmedRenewals += 1;
        listener.message(message);
      },
      ended: (error) => listener.ended(error),
    });
    return {
      send: (command) => {
        this.renewals += 1;
        stream.send(command);
      },
      close: () => stream.close(),
    };
  }

  reset(endpoint: string): void {
    this.#inner.reset(endpoint);
  }

  close(): Promise<void> {
    return this.#inner.close();
  }
}
