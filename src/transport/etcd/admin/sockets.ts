import { isIP, type Socket } from 'node:net';

import type { ConnectionPool } from 'etcd3/lib/connection-pool.js';

/** The private fields of etcd3's pool that this file uses. */
interface PoolInternals {
  readonly hosts: readonly { readonly channelCredentials: ChannelCredentials }[];
}

/** An internal hook of grpc-js 1.13 and later. Earlier versions, which etcd3 also allows, do not call it. */
interface ChannelCredentials {
  _createSecureConnector?(...target: readonly unknown[]): Connector;
}

interface Connector {
  readonly connectionOptions?: { servername?: string };
  /** Called before a socket is connected. */
  waitForReady(): Promise<void>;
  /** Called before anything is sent on the socket. If it rejects, grpc-js destroys the socket. */
  connect(socket: Socket): Promise<unknown>;
  getCallCredentials(): unknown;
  destroy(): void;
}

/**
 * Tracks the sockets of one pool so that they are closed with it. grpc-js leaks sockets in two cases when a
 * channel is closed. A socket stays open for as long as its peer is unresponsive. And after a failed
 * connection attempt, grpc-js reconnects once after a backoff, even if the channel has been closed, and never
 * closes that socket.
 */
export class Sockets {
  readonly #open = new Set<Socket>();
  #closed = false;

  /** Starts tracking the sockets of a pool. Call it before the pool is used. */
  watch(pool: ConnectionPool): void {
    for (const { channelCredentials } of (pool as unknown as PoolInternals).hosts) {
      const create = channelCredentials._createSecureConnector?.bind(channelCredentials);
      if (create) channelCredentials._createSecureConnector = (...target) => this.#watched(create(...target));
    }
  }

  /** Destroys the open sockets and rejects new ones. */
  close(): void {
    this.#closed = true;
    for (const socket of this.#open) socket.destroy();
  }

  #watched(connector: Connector): Connector {
    // Node rejects an IP address in SNI. grpc-js still verifies the certificate against the address.
    const { connectionOptions: tls = {} } = connector;
    if (isIP(tls.servername ?? '')) delete tls.servername;
    return {
      waitForReady: async () => {
        this.#throwIfClosed();
        await connector.waitForReady();
      },
      connect: async (socket) => {
        this.#throwIfClosed();
        this.#open.add(socket);
        socket.once('close', () => this.#open.delete(socket));
        return connector.connect(socket);
      },
      getCallCredentials: () => connector.getCallCredentials(),
      destroy: () => connector.destroy(),
    };
  }

  #throwIfClosed(): void {
    if (this.#closed) throw new Error('the connection is closed');
  }
}
