import { createServer, connect, type Server, type Socket } from 'node:net';
import { type Reservation, reservePort } from './ports.js';

/**
 * - `pass`: forwards data in both directions.
 * - `silent`: drops data in both directions and keeps connections open, like a network that loses packets.
 *   Neither side sees the other disconnect. Connections that lost data are reset when this mode ends.
 * - `mute-requests`, `mute-responses`: like `silent`, but in one direction only.
 * - `refuse`: resets open connections and refuses new ones.
 * - `drop-response`: forwards requests, drops responses, and resets the connection `resetAfterMs` after the
 *   first dropped byte. The request takes effect, but the caller cannot know that.
 * - `delay`: forwards data in both directions, delaying each chunk by `delayMs`.
 */
export type ProxyMode =
  | 'pass'
  | 'silent'
  | 'mute-requests'
  | 'mute-responses'
  | 'refuse'
  | { readonly kind: 'drop-response'; readonly resetAfterMs: number }
  | { readonly kind: 'delay'; readonly delayMs: number };

/**
 * A loopback TCP proxy in front of one endpoint. Its fault mode can be changed while connections are open.
 */
export class Proxy implements AsyncDisposable {
  /** The address of the proxy, with the scheme of the endpoint behind it. */
  readonly endpoint: string;
  readonly #target: URL;
  /** Keeps the port from other servers while the proxy does not listen. */
  readonly #reservation: Reservation;
  readonly #pairs = new Set<Pair>();
  readonly #timers = new Set<NodeJS.Timeout>();
  #server: Server | undefined;
  #mode: ProxyMode = 'pass';
  #accepted = 0;
  #swallowedBytes = 0;
  /** Called with each chunk that a client sends, and the number of its connection, starting at 1. */
  onRequest: (connection: number, bytes: Buffer) => void = () => {};

  private constructor(target: URL, reservation: Reservation, server: Server) {
    this.#target = target;
    this.#server = server;
    this.#reservation = reservation;
    this.endpoint = `${target.protocol}//127.0.0.1:${reservation.port}`;
    server.on('connection', (socket) => this.#accept(socket));
  }

  static async start(endpoint: string): Promise<Proxy> {
    const reservation = await reservePort();
    return new Proxy(new URL(endpoint), reservation, await listen(reservation.port));
  }

  get mode(): ProxyMode {
    return this.#mode;
  }

  /** The number of open connections. */
  get connections(): number {
    return this.#pairs.size;
  }

  /** The total number of accepted connections. */
  get accepted(): number {
    return this.#accepted;
  }

  /** The number of bytes dropped in both directions. An increase shows that a request is in flight. */
  get swallowedBytes(): number {
    return this.#swallowedBytes;
  }

  /** Changes the mode immediately, including for open connections. */
  async set(mode: ProxyMode): Promise<void> {
    // A side that missed data must not receive the data that follows it.
    const isStillMute = isMuting(mode) && (mode === this.#mode || !isMuting(this.#mode));
    this.#mode = mode;
    if (!isStillMute) for (const pair of [...this.#pairs]) if (pair.damaged) this.#reset(pair);
    if (mode === 'refuse') {
      const server = this.#server;
      this.#server = undefined;
      this.cut();
      if (server) await new Promise((resolve) => server.close(resolve));
    } else if (!this.#server) {
      this.#server = (await listen(this.#reservation.port)).on('connection', (socket) =>
        this.#accept(socket),
      );
    }
  }

  /** Resets every open connection, on both sides. */
  cut(): void {
    for (const pair of [...this.#pairs]) this.#reset(pair);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.set('refuse');
    for (const timer of this.#timers) clearTimeout(timer);
    this.#reservation.release();
  }

  #accept(client: Socket): void {
    const number = ++this.#accepted;
    const upstream = connect(Number(this.#target.port), this.#target.hostname);
    const pair: Pair = { client, upstream, damaged: false };
    this.#pairs.add(pair);
    client.on('data', (bytes: Buffer) => {
      this.onRequest(number, bytes);
      this.#request(pair, bytes);
    });
    upstream.on('data', (bytes: Buffer) => this.#respond(pair, bytes));
    for (const socket of [client, upstream]) {
      socket.setNoDelay(true);
      socket.on('error', () => {}); // 'close' follows
      socket.on('end', () => this.#ended(pair));
      socket.on('close', () => this.#ended(pair));
    }
  }

  #request(pair: Pair, bytes: Buffer): void {
    if (this.#mode === 'silent' || this.#mode === 'mute-requests') this.#swallow(pair, bytes);
    else this.#forward(pair.upstream, bytes);
  }

  #respond(pair: Pair, bytes: Buffer): void {
    const mode = this.#mode;
    const dropping = typeof mode === 'object' && mode.kind === 'drop-response';
    if (dropping && !pair.damaged) this.#later(mode.resetAfterMs, () => this.#reset(pair));
    const isMute = mode === 'silent' || mode === 'mute-responses';
    if (dropping || isMute || (pair.damaged && !isMuting(mode))) this.#swallow(pair, bytes);
    else this.#forward(pair.client, bytes);
  }

  #swallow(pair: Pair, bytes: Buffer): void {
    pair.damaged = true;
    this.#swallowedBytes += bytes.length;
  }

  #forward(to: Socket, bytes: Buffer): void {
    const write = (): void => {
      if (to.writable) to.write(bytes);
    };
    if (typeof this.#mode === 'object' && this.#mode.kind === 'delay') this.#later(this.#mode.delayMs, write);
    else write();
  }

  #ended(pair: Pair): void {
    if (isMuting(this.#mode)) pair.damaged = true;
    else this.#reset(pair);
  }

  #reset(pair: Pair): void {
    this.#pairs.delete(pair);
    for (const socket of [pair.client, pair.upstream]) if (!socket.destroyed) socket.resetAndDestroy();
  }

  #later(delayMs: number, action: () => void): void {
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      action();
    }, delayMs);
    this.#timers.add(timer);
  }
}

interface Pair {
  readonly client: Socket;
  readonly upstream: Socket;
  /** Whether data or a disconnect from one side never reached the other. */
  damaged: boolean;
}

/** Whether this mode drops data silently. */
function isMuting(mode: ProxyMode): boolean {
  return mode === 'silent' || mode === 'mute-requests' || mode === 'mute-responses';
}

function listen(port: number): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer({ allowHalfOpen: true });
    server.once('error', reject);
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}
