import { asTransportError } from '../transport/etcd/transport-error.js';
import type { TransportError } from '../store/transport.js';

/**
 * Resolves once all changes so far are on disk, and rejects if they cannot be written. Undefined if the
 * server does not persist data.
 */
export type Flushed = (() => Promise<void>) | undefined;

/**
 * Queues the outgoing messages of one stream. They are sent in order, and only after the state that they
 * reflect is on disk. This includes reads, because data that a client has seen must survive a crash.
 */
export class ResponseQueue {
  readonly #flushed: Flushed;
  readonly #failed: (error: TransportError) => void;
  #last: Promise<void> = Promise.resolve();

  /**
   * @param failed sends an error instead of a message whose state could not be persisted, and instead of all
   *   later messages
   */
  constructor(flushed: Flushed, failed: (error: TransportError) => void) {
    this.#flushed = flushed;
    this.#failed = failed;
  }

  add(send: () => void): void {
    if (!this.#flushed) return send();
    const persisted = this.#flushed();
    persisted.catch(() => {}); // handled below, but possibly later
    this.#last = this.#last
      .then(() => persisted)
      .then(send, (error: unknown) => this.#failed(asTransportError(error)));
  }
}
