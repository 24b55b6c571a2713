import type { ConnectionPool } from 'etcd3/lib/connection-pool.js';

import { TransportError } from '../../../store/transport.js';
import type { ActiveCall, Cancellable, RequestHeaders } from '../calls.js';
import type { ConnectionContext } from '../connection.js';
import type { ProxyErrors } from '../proxy-errors.js';
import { resetBurst } from '../reset-pacer.js';
import { secret } from '../secret.js';
import type { Client, Metadata, ReadMethod, ServerStream, Service, UnaryRpc } from './grpc.js';
import { isRpcError, type RpcError, toTransportError } from './grpc-error.js';
import { type Etcd3, openPool } from './pool.js';
import { Sockets } from './sockets.js';

export type ChannelContext = Pick<ConnectionContext, 'settings' | 'proxyErrors'>;

/**
 * The most calls that one channel cancels. Node closes the connection after the late responses of 5,000 (see
 * `resetBurst`). Only calls that were in flight when the channel wore out can reach this limit.
 */
const maxCancels = 4_000;

/**
 * A single grpc-js connection to one endpoint. A failed channel is discarded instead of reconnected. Its
 * replacement re-reads the certificates and skips the gRPC backoff, because the layer above the transport
 * decides when to retry.
 */
export class AdminChannel {
  readonly #pool: Promise<ConnectionPool>;
  readonly #proxyErrors: ProxyErrors;
  readonly #clients = new Set<Client>();
  readonly #sockets = new Sockets();
  #inFlight = 0;
  #cancels = 0;
  #closed = false;

  constructor(etcd3: Etcd3, endpoint: string, { settings, proxyErrors }: ChannelContext) {
    this.#proxyErrors = proxyErrors;
    this.#pool = secret('tls', settings.tls).then((certificates) => {
      const pool = openPool(etcd3, endpoint, certificates, settings);
      this.#sockets.watch(pool);
      return pool;
    });
    this.#pool.catch(() => {}); // every call on this channel reports the error
  }

  /**
   * Whether so many calls were canceled that new calls need another channel. This one closes after its last call.
   * `ResetPacer` does not fit here, because a grpc-js call that awaits its reset keeps the process alive.
   */
  get isWornOut(): boolean {
    return this.#cancels >= resetBurst;
  }

  /** Counts a call as in flight until it is done. Call this before its login, which may take long. */
  admit(call: ActiveCall): void {
    this.#inFlight += 1;
    call.onDone(() => {
      this.#inFlight -= 1;
      this.#closeIfDone();
    });
  }

  async unary(
    call: ActiveCall,
    [service, method]: UnaryRpc,
    request: object,
    headers: RequestHeaders,
  ): Promise<unknown> {
    const { client, metadata } = await this.#prepare(service, headers);
    return new Promise((resolve, reject) => {
      const settle = (error: RpcError | null, response: unknown): void => {
        if (error) reject(toTransportError(error, this.#proxyErrors));
        else resolve(response);
      };
      this.#start(call, () =>
        typeof method === 'string'
          ? client[method](request, metadata, settle)
          : client.makeUnaryRequest(method.path, unchanged, unchanged, request, metadata, settle),
      );
    });
  }

  /** Opens a server-streaming RPC. An error on the stream fails the call. */
  async serverStream(
    call: ActiveCall,
    [service, method]: readonly [Service, ReadMethod],
    request: object,
    headers: RequestHeaders,
  ): Promise<ServerStream> {
    const { client, metadata } = await this.#prepare(service, headers);
    return this.#start(call, () => {
      const stream = client[method](request, metadata);
      // Attach the listener synchronously: an unhandled 'error' event would crash the process.
      return stream.on('error', (error) =>
        call.fail(isRpcError(error) ? toTransportError(error, this.#proxyErrors) : error),
      );
    });
  }

  /**
   * Closes the channel. Calls in flight run to completion unless they are aborted, and then the sockets are
   * closed.
   */
  close(): void {
    this.#closed = true;
    // Close the clients first: the pool would leave a channel that is still connecting open for a second.
    for (const client of this.#clients) client.close();
    this.#pool.then(
      (pool) => pool.close(),
      () => {},
    );
    this.#closeIfDone();
  }

  async #prepare(service: Service, headers: RequestHeaders): Promise<{ client: Client; metadata: Metadata }> {
    const pool = await this.#pool;
    // etcd3 resets its channels when this callback rejects, so the callback only returns the client and
    // metadata.
    const { client, metadata } = await pool
      .withConnection(service, (connected) => ({
        client: connected.client as unknown as Client,
        metadata: connected.metadata,
      }))
      .catch((cause: unknown) => {
        throw closed(cause);
      });
    this.#clients.add(client);
    if (headers.token !== undefined) metadata.set('token', headers.token);
    if (headers.requireLeader) metadata.set('hasleader', 'true');
    return { client, metadata };
  }

  /**
   * Starts an RPC. The channel may have been closed while the call was being prepared, so this checks for
   * that first. On a closed channel, grpc-js would throw its own error instead of a `TransportError`.
   */
  #start<R extends Cancellable>(call: ActiveCall, open: () => R): R {
    if (this.#closed) throw closed();
    return call.start(() => {
      const rpc = open();
      return { rpc, cancel: () => this.#cancel(rpc) };
    }).rpc;
  }

  #cancel(rpc: Cancellable): void {
    this.#cancels += 1;
    if (this.#cancels <= maxCancels) rpc.cancel();
    this.#closeIfDone();
  }

  #closeIfDone(): void {
    if (this.#inFlight > 0) return;
    if (this.#closed) this.#sockets.close();
    else if (this.isWornOut) this.close();
  }
}

function unchanged(message: Buffer): Buffer {
  return message;
}

function closed(cause?: unknown): TransportError {
  return new TransportError('unavailable', 'the connection is closed', { neverSent: true, cause });
}
