import type { AdminCalls, AdminMethod, SnapshotPiece } from '../../../store/admin/admin-calls.js';
import type { UnaryOptions } from '../../../store/transport.js';
import { authenticated, type Tokens } from '../authenticator.js';
import { ActiveCalls } from '../calls.js';
import { asTransportError, isConnectionFailure } from '../transport-error.js';
import { AdminChannel, type ChannelContext } from './channel.js';
import type { Etcd3 } from './etcd3.js';
import { adminMethods, type RpcCodec } from './methods.js';
import { snapshotPieces } from './snapshot-stream.js';

export interface AdminOptions extends ChannelContext {
  /**
   * Returns the source of auth tokens for an endpoint.
   *
   * @throws TransportError if requests to that endpoint are not allowed
   */
  readonly loginAt: (endpoint: string) => Tokens;
}

/** Manages the connections used for administration, one per endpoint. */
export class AdminConnections {
  readonly #etcd3: Etcd3;
  readonly #options: AdminOptions;
  readonly #calls = new ActiveCalls();
  readonly #channels = new Map<string, AdminChannel>();

  constructor(etcd3: Etcd3, options: AdminOptions) {
    this.#etcd3 = etcd3;
    this.#options = options;
  }

  async unary<M extends AdminMethod>(
    endpoint: string,
    method: M,
    request: AdminCalls[M]['request'],
    { signal, requireLeader }: UnaryOptions,
  ): Promise<AdminCalls[M]['response']> {
    const { rpc, encode, decode }: RpcCodec<AdminCalls[M]['request'], AdminCalls[M]['response']> =
      adminMethods[method];
    return this.#calls.runUntil(signal, endpoint, (call) =>
      this.#withChannel(endpoint, async (channel) => {
        const message = encode(request);
        const result = await authenticated(this.#options.loginAt(endpoint), (token) =>
          channel.unary(call, rpc, message, { token, requireLeader }),
        );
        return decode(result as never); // the RPC definition determines the type of the response
      }),
    );
  }

  snapshot(endpoint: string, signal: AbortSignal): AsyncGenerator<SnapshotPiece, void, undefined> {
    return snapshotPieces(this.#calls, endpoint, signal, (call) =>
      this.#withChannel(endpoint, async (channel) => {
        // Use a fresh token, because this stream would not detect that a stale token was rejected.
        const token = await this.#options.loginAt(endpoint).freshToken();
        return channel.serverStream(call, ['Maintenance', 'snapshot'], {}, { token, requireLeader: false });
      }),
    );
  }

  close(): void {
    for (const [endpoint, channel] of this.#channels) {
      this.#calls.abort(endpoint, 'cancelled', 'the transport is closed');
      channel.close();
    }
  }

  /** Runs `work` on the channel of an endpoint, and discards the channel if the connection failed. */
  async #withChannel<T>(endpoint: string, work: (channel: AdminChannel) => Promise<T>): Promise<T> {
    this.#options.loginAt(endpoint); // throws for an unknown endpoint
    const channel = this.#channels.get(endpoint) ?? new AdminChannel(this.#etcd3, endpoint, this.#options);
    this.#channels.set(endpoint, channel);
    try {
      return await work(channel);
    } catch (error) {
      if (isConnectionFailure(asTransportError(error))) {
        channel.close();
        this.#channels.delete(endpoint);
      }
      throw error;
    }
  }
}
