import { detached } from '../../base/callback-context.js';
import type { Signal } from '../../base/cancellation.js';
import { describeLookalike, shimRejection } from '../../base/lookalikes.js';
import { raceSignal } from '../../base/wait.js';
import type { SnapshotPiece } from '../admin/admin-calls.js';
import type { Header } from '../model/results.js';
import { type HasHeader, isMutation } from '../request/caller.js';
import { blamesEndpoint, outcomeOf } from '../request/outcome.js';
import {
  type AdminTransport,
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
} from '../transport.js';
import type { ClusterIdentity } from './cluster-identity.js';

/**
 * A transport on which a member of another cluster appears to be unavailable, so that every caller fails over
 * as it would from a dead member.
 *
 * Every header is checked. With several endpoints, the member is also probed where a header would come too
 * late or not at all: before the first write on a connection, before an administration call, and after an
 * error such as "lease not found".
 */
export class GuardedTransport implements Transport {
  readonly endpoints: readonly string[];
  readonly admin?: AdminTransport;
  readonly #inner: Transport;
  readonly #identity: ClusterIdentity;
  /** The cluster id of the latest accepted response on each connection. */
  readonly #clusterIds = new WeakMap<object, bigint>();

  constructor(inner: Transport, identity: ClusterIdentity) {
    this.#inner = inner;
    this.#identity = identity;
    this.endpoints = inner.endpoints;
    if (inner.admin) this.admin = this.#guardAdmin(inner.admin);
  }

  get hasUser(): boolean {
    return this.#inner.hasUser ?? false;
  }

  get mayDuplicate(): boolean {
    return this.#inner.mayDuplicate ?? false;
  }

  isConnected(endpoint: string): boolean {
    return this.#inner.isConnected?.(endpoint) !== false && this.#isVerified(endpoint);
  }

  unary<M extends Method>(
    endpoint: string,
    method: M,
    request: Calls[M]['request'],
    options: UnaryOptions,
  ): Promise<Calls[M]['response']> {
    const { signal } = options;
    const send = (): Promise<Calls[M]['response']> =>
      this.#checked(endpoint, signal, this.#inner.unary(endpoint, method, request, options));
    if (this.#isVerified(endpoint)) return send();
    if (isMutation(method, request)) return this.#verify(endpoint, signal).then(send);
    return this.#untilChosen(endpoint, signal).then(send);
  }

  watchStream(endpoint: string, listener: StreamListener<WatchMessage>): Stream<WatchCommand> {
    return this.#guardStream(endpoint, listener, (guarded) => this.#inner.watchStream(endpoint, guarded));
  }

  keepAliveStream(endpoint: string, listener: StreamListener<KeepAliveMessage>): Stream<KeepAliveCommand> {
    return this.#guardStream(endpoint, listener, (guarded) => this.#inner.keepAliveStream(endpoint, guarded));
  }

  reset(endpoint: string): void {
    this.#inner.reset(endpoint);
  }

  redial(endpoint: string): void {
    this.#inner.redial?.(endpoint);
  }

  close(): Promise<void> {
    this.#identity.close();
    return this.#inner.close();
  }

  #guardAdmin(admin: AdminTransport): AdminTransport {
    return {
      admit: (endpoint) => admin.admit(endpoint),
      snapshot: (endpoint, signal) => this.#snapshot(admin, endpoint, signal),
      unary: async (endpoint, method, request, options) => {
        if (this.#identity.needsProbes) await this.#verify(endpoint, options.signal);
        const { generation } = this.#identity;
        const response = await admin.unary(endpoint, method, request, options);
        const { header }: HasHeader = response;
        if (header) this.#accept(endpoint, header, generation);
        return response;
      },
    };
  }

  async *#snapshot(
    admin: AdminTransport,
    endpoint: string,
    signal: AbortSignal,
  ): AsyncGenerator<SnapshotPiece, void, undefined> {
    if (this.#identity.needsProbes) await this.#verify(endpoint, signal);
    yield* admin.snapshot(endpoint, signal);
  }

  #guardStream<Command, Message extends { readonly header: Header }>(
    endpoint: string,
    listener: StreamListener<Message>,
    open: (listener: StreamListener<Message>) => Stream<Command>,
  ): Stream<Command> {
    const { generation } = this.#identity;
    const buffered: Command[] = [];
    let inner: Stream<Command> | undefined;
    let isClosed = false;
    const close = (): void => {
      isClosed = true;
      inner?.close();
    };
    const ended = (error: TransportError): void => {
      if (isClosed) return;
      close();
      listener.ended(error);
    };
    const message = (received: Message): void => {
      const stray = this.#identity.check(endpoint, received.header, generation);
      if (stray) ended(stray);
      else if (!isClosed) listener.message(received);
    };
    const start = (failure?: TransportError): void => {
      if (failure) ended(unsent(failure));
      if (isClosed) return;
      inner = detached(() => open({ ...listener, message, ended }));
      for (const command of buffered.splice(0)) inner.send(command);
    };
    if (this.#mustChoose) void this.#identity.choose(endpoint).then(start);
    else start();
    return {
      send: (command) => {
        if (inner) inner.send(command);
        else buffered.push(command);
      },
      close,
    };
  }

  /** Checks the outcome of a request that has just been sent. */
  #checked<T extends HasHeader>(endpoint: string, signal: Signal, sent: Promise<T>): Promise<T> {
    const connection = this.#connectionTo(endpoint);
    const { generation } = this.#identity;
    return sent.then(
      (response) => {
        // The outcome of a rejected write is unknown, because the client may yet move to that cluster.
        if (response.header) this.#accept(endpoint, response.header, generation, connection);
        return response;
      },
      (error: unknown) => {
        const isRejection = error instanceof TransportError && !error.neverSent && !blamesEndpoint(error);
        if (!isRejection || !this.#identity.needsProbes) throw error;
        return this.#rethrowIfVerified(endpoint, signal, error);
      },
    );
  }

  /** Probes even a verified connection, because a connection to a proxy can outlive the member behind it. */
  async #rethrowIfVerified(endpoint: string, signal: Signal, error: TransportError): Promise<never> {
    await this.#verify(endpoint, signal).catch((cause: unknown) => {
      const mayBeApplied = this.mayDuplicate
        ? outcomeOf(error) !== 'refused'
        : outcomeOf(error) === 'unknown';
      if (!(cause instanceof TransportError) || !mayBeApplied) throw cause;
      throw new TransportError('unavailable', `could not verify the cluster of ${endpoint}`, { cause });
    });
    throw error;
  }

  /** @throws TransportError, marked as never sent, unless a probe shows that the member is in the cluster */
  async #verify(endpoint: string, signal: Signal): Promise<void> {
    await this.#untilChosen(endpoint, signal);
    const connection = this.#connectionTo(endpoint);
    const { generation } = this.#identity;
    const result = await unlessAborted(this.#identity.probe(endpoint), signal);
    if (result instanceof TransportError && shimRejection.test(result.detail))
      throw unsent(new TransportError('unavailable', describeLookalike('shim', endpoint)));
    if (result instanceof TransportError) throw unsent(result);
    const stray = this.#identity.check(endpoint, result, generation);
    if (stray) throw unsent(stray);
    if (connection) this.#clusterIds.set(connection, result.clusterId);
  }

  async #untilChosen(endpoint: string, signal: Signal): Promise<void> {
    const failure = this.#mustChoose && (await unlessAborted(this.#identity.choose(endpoint), signal));
    if (failure) throw unsent(failure);
  }

  /** @throws TransportError if the header is from another cluster */
  #accept(endpoint: string, header: Header, generation: number, connection?: object): void {
    const stray = this.#identity.check(endpoint, header, generation);
    if (stray) throw stray;
    if (connection) this.#clusterIds.set(connection, header.clusterId);
  }

  get #mustChoose(): boolean {
    return !this.#identity.isChosen && this.#identity.needsProbes;
  }

  #isVerified(endpoint: string): boolean {
    const connection = this.#connectionTo(endpoint);
    return !connection || (!this.#mustChoose && this.#clusterIds.get(connection) === this.#identity.id);
  }

  /** @returns undefined if there is nothing to verify */
  #connectionTo(endpoint: string): object | undefined {
    return this.#identity.needsProbes ? this.#inner.connectionTo?.(endpoint) : undefined;
  }
}

/** Converts the failure of a probe to the failure of the request that waited for it. */
function unsent(cause: TransportError): TransportError {
  return cause.neverSent ? cause : new TransportError(cause.status, cause.detail, { neverSent: true, cause });
}

/** @param result must never reject */
async function unlessAborted<T>(result: Promise<T>, signal: Signal): Promise<T> {
  try {
    return await raceSignal(result, signal);
  } catch (cause) {
    throw new TransportError('cancelled', 'canceled by the caller', { neverSent: true, cause });
  }
}
