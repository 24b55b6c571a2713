import { setInvariantCheck } from '../../../src/base/invariant.js';
import type {
  Calls,
  KeepAliveCommand,
  KeepAliveMessage,
  Method,
  Stream,
  Transport,
  WatchCommand,
} from '../../../src/store/transport.js';
import { TransportError } from '../../../src/store/transport.js';
import { WatchLog } from './watch-log.js';

/** Longer than any response or event takes. The server's internal loops run every 100 ms. */
export const timeoutMs = 10_000;

/** One side of the comparison. It sends requests and records the messages from its streams. */
export class Side {
  readonly log: WatchLog = new WatchLog();
  readonly keepAlives: KeepAliveMessage[] = [];
  readonly watch: Stream<WatchCommand>;
  readonly keepAlive: Stream<KeepAliveCommand>;
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
    const endpoint = transport.endpoints[0]!;
    this.watch = transport.watchStream(endpoint, this.log);
    this.keepAlive = transport.keepAliveStream(endpoint, {
      message: (message) => this.keepAlives.push(message),
      ended: (error) => this.log.ended(error),
    });
  }

  /** Returns the response, or the error with which the server rejected the request. */
  async call<M extends Method>(
    method: M,
    request: Calls[M]['request'],
  ): Promise<Calls[M]['response'] | TransportError> {
    const options = { signal: AbortSignal.timeout(timeoutMs), requireLeader: true };
    // These are the requests of any client, which the library's invariants do not restrict.
    const check = setInvariantCheck(undefined);
    const response = this.#transport.unary(this.#transport.endpoints[0]!, method, request, options);
    setInvariantCheck(check);
    try {
      return await response;
    } catch (error) {
      if (error instanceof TransportError) return error;
      throw error;
    }
  }

  close(): void {
    this.watch.close();
    this.keepAlive.close();
  }
}
