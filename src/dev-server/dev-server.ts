import { createServer, type Server, type Socket } from 'node:net';

import { pathText } from '../base/addresses.js';
import { checkNetworkPermission } from '../base/node-permissions.js';
import { checkIntegerRange, checkNotTimestamp } from '../base/numbers.js';
import { type Runtime, systemRuntime } from '../base/runtime.js';
import { checkOptions } from '../base/wait.js';
import { Engine, type EngineOptions } from '../transport/memory/engine.js';
import { openData } from './data/open-data.js';
import type { Flushed } from './response-queue.js';
import { GrpcHandler } from './grpc.js';
import { HttpHandler } from './http.js';
import { loadMethods, type Method } from './methods.js';
import { rpcsOf } from './services/all.js';

/** Loopback only, so that other machines cannot connect. */
const host = '127.0.0.1';

/** Bounds the history of a server that runs for weeks, like etcd's `--auto-compaction-mode=revision`. */
const keptRevisions = 100_000;

/** etcd's `--max-request-bytes`. */
const maxRequestBytes = 1.5 * 1024 * 1024;
/** How long clients have to disconnect during shutdown. */
const graceMs = 500;

export interface DevServerOptions {
  /**
   * The port to listen on.
   *
   * @default 0, which selects any free port
   */
  readonly port?: number | undefined;
  /**
   * The path or `file:` URL of a file in which to persist the data.
   *
   * @default none, so data is kept only in memory
   */
  readonly data?: string | URL | undefined;
  /** @default systemRuntime */
  readonly runtime?: Runtime | undefined;
  /**
   * The interval between progress notifications for an idle watch that requests them.
   *
   * @default 10 minutes, as in etcd
   */
  readonly progressNotifyMs?: number | undefined;
}

/**
 * A development server that serves the in-memory engine over etcd's protocol on the loopback interface.
 *
 * It is not a replacement for etcd in production: it is a single process with no replication or
 * authentication.
 */
export class DevServer implements AsyncDisposable {
  /** The engine behind the server. Use it to inspect state or inject faults. */
  readonly engine: Engine;
  readonly #listener: Server;
  readonly #grpc: GrpcHandler;
  readonly #http: HttpHandler;
  readonly #sockets = new Set<Socket>();
  readonly #closeBackend: () => Promise<void>;
  readonly #runtime: Runtime;
  #port = 0;
  #closing: Promise<void> | undefined;

  private constructor(
    { engine, flushed, close }: Backend,
    methods: readonly Method[],
    options: DevServerOptions,
  ) {
    const { runtime = systemRuntime, progressNotifyMs = 10 * 60_000 } = options;
    this.engine = engine;
    this.#closeBackend = close;
    this.#runtime = runtime;
    const rpcs = rpcsOf(methods, engine, {
      runtime,
      progressNotifyMs: checkNotTimestamp(progressNotifyMs, 'progressNotifyMs'),
      fragmentBytes: maxRequestBytes,
      address: () => this.address,
    });
    this.#grpc = new GrpcHandler(rpcs, flushed);
    this.#http = new HttpHandler(engine, rpcs, flushed);
    this.#listener = createServer((socket) => this.#receive(socket));
  }

  /**
   * Starts a server.
   *
   * @throws TypeError, RangeError for invalid options; the Node error if the port is unavailable;
   *   ConflictError, UnavailableError if the data file cannot be used; UnsupportedError without Node's
   *   `--allow-net` permission
   */
  static async open(options: DevServerOptions = {}): Promise<DevServer> {
    checkOptions(options, ['port', 'data', 'runtime', 'progressNotifyMs'], 'devServer');
    const { runtime = systemRuntime, port = 0, data } = options;
    checkIntegerRange(port, 'port', { min: 0, max: 65_535 });
    await checkNetworkPermission('start the dev server');
    const methods = await loadMethods();
    const store = await openBackend(pathText(data), { runtime, keptRevisions });
    const server = new DevServer(store, methods, options);
    try {
      await server.#listen(port);
      return server;
    } catch (error) {
      await store.close();
      throw error;
    }
  }

  /** The URL to pass to `connect` or to any other etcd client. */
  get address(): string {
    return `http://${host}:${this.#port}`;
  }

  /** Responds to requests in flight, flushes pending data, and closes all connections. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#end();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #end(): Promise<void> {
    const isClosed = new Promise((resolve) => this.#listener.close(resolve));
    try {
      await this.#closeBackend();
    } finally {
      this.#grpc.finish();
      this.#http.finish();
      const endAll = (): void => this.#sockets.forEach((socket) => socket.destroy());
      const timer = this.#runtime.setTimer(graceMs, endAll, { background: true });
      await isClosed;
      timer.cancel();
    }
  }

  #listen(port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#listener.once('error', reject);
      this.#listener.listen({ host, port }, () => {
        const address = this.#listener.address();
        if (typeof address === 'object' && address) this.#port = address.port;
        resolve();
      });
    });
  }

  #receive(socket: Socket): void {
    this.#sockets.add(socket);
    socket.setNoDelay(true);
    socket.on('error', () => {}); // 'close' is emitted too
    socket.on('close', () => this.#sockets.delete(socket));
    let firstBytes = Buffer.alloc(0);
    const detectProtocol = (): void => {
      const chunk = socket.read() as Buffer | null;
      if (!chunk) return;
      firstBytes = Buffer.concat([firstBytes, chunk]);
      const handler = this.#handlerFor(firstBytes);
      if (!handler) return; // more bytes are needed to detect the protocol
      socket.off('readable', detectProtocol);
      socket.unshift(firstBytes);
      handler.accept(socket);
    };
    socket.on('readable', detectProtocol);
  }

  /** Selects the protocol from the first bytes of a connection, because both protocols share one port. */
  #handlerFor(firstBytes: Buffer): GrpcHandler | HttpHandler | undefined {
    const text = firstBytes.toString('latin1', 0, http2Preface.length);
    if (text === http2Preface) return this.#grpc;
    return http2Preface.startsWith(text) ? undefined : this.#http;
  }
}

/** No HTTP/1 method starts with these characters. */
const http2Preface = 'PRI';

interface Backend {
  readonly engine: Engine;
  readonly flushed?: Flushed;
  readonly close: () => Promise<void>;
}

async function openBackend(path: string | undefined, options: EngineOptions): Promise<Backend> {
  if (path !== undefined) return openData(path, options);
  const engine = new Engine(options);
  return {
    engine,
    close: () => {
      engine.close();
      return Promise.resolve();
    },
  };
}
