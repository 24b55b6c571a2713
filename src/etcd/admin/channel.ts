import type { ConnectionPool } from 'etcd3/lib/connection-pool.js';

import { TransportError } from '../../store/transport.js';
import type { ActiveCall, Cancellable, RequestHeaders } from '../calls.js';
import { secret } from '../secret.js';
import type { Settings } from '../settings.js';
import type { Client, Metadata, ReadMethod, ServerStream, Service, UnaryMethod } from './grpc.js';
import { isRpcError, toTransportError } from './grpc-error.js';
import { type Etcd3, openPool } from './pool.js';
import { Sockets } from './sockets.js';

/**
 * One dial of one endpoint by grpc-js. When it fails it is thrown away, not dialled again: the next one reads certificates
 * anew, and has no gRPC backoff to wait for, since when to try again is decided above the transport.
 */
export class Channel {
  readonly #pool: Promise<ConnectionPool>;
  readonly #clients = new Set<Client>();
  readonly #sockets = new Sockets();
  #underWay = 0;
  #closed = false;

  constructor(etcd3: Etcd3, endpoint: string, { tls, grpcOptions }: Settings) {
    this.#pool = secret('tls', tls).then((certificates) => {
      const pool = openPool(etcd3, endpoint, certificates, grpcOptions);
      this.#sockets.watch(pool);
      return pool;
    });
    this.#pool.catch(() => {}); // every call on this connection reports it
  }

  async unary(
    call: ActiveCall,
    [service, method]: readonly [Service, UnaryMethod],
    request: object,
    headers: RequestHeaders,
  ): Promise<unknown> {
    const { client, metadata } = await this.#prepare(service, headers);
    return new Promise((resolve, reject) => {
      this.#start(call, () =>
        client[method](request, metadata, (error, response) => {
          if (error) reject(toTransportError(error));
          else resolve(response);
        }),
      );
    });
  }

  /** A stream of messages from the server alone. Its error ends the call. */
  async serverStream(
    call: ActiveCall,
    [service, method]: readonly [Service, ReadMethod],
    request: object,
    headers: RequestHeaders,
  ): Promise<ServerStream> {
    const { client, metadata } = await this.#prepare(service, headers);
    return this.#start(call, () => {
      const stream = client[method](request, metadata);
      // At once: an error without a listener would end the process.
      return stream.on('error', (error) => call.fail(isRpcError(error) ? toTransportError(error) : error));
    });
  }

  /** Calls that were sent run to their end, unless they are ended too. No connected socket outlives them. */
  close(): void {
    this.#closed = true;
    // Before the pool does it: that leaves a channel that is still connecting open for a second.
    for (const client of this.#clients) client.close();
    this.#pool.then(
      (pool) => pool.close(),
      () => {},
    );
    this.#endSockets();
  }

  async #prepare(service: Service, headers: RequestHeaders): Promise<{ client: Client; metadata: Metadata }> {
    const pool = await this.#pool;
    // etcd3 resets the channels of a function that rejects, so this one only hands out what it is given.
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

  /** Opens an RPC, unless the connection was closed while it was prepared: grpc-js would throw an error of its own. */
  #start<R extends Cancellable>(call: ActiveCall, open: () => R): R {
    if (this.#closed) throw closed();
    this.#underWay += 1;
    call.whenOver(() => {
      this.#underWay -= 1;
      this.#endSockets();
    });
    return call.start(open);
  }

  #endSockets(): void {
    if (this.#closed && this.#underWay === 0) this.#sockets.close();
  }
}

function closed(cause?: unknown): TransportError {
  return new TransportError('unavailable', 'the connection is closed', { neverSent: true, cause });
}
