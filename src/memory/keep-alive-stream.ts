import type { Header } from '../store/model/results.js';
import type {
  KeepAliveCommand,
  KeepAliveMessage,
  Stream,
  StreamListener,
  TransportError,
} from '../store/transport.js';
import type { Lessor } from './lessor.js';
import { refusal } from './refusal.js';
import { Outbox } from './served-stream.js';

/**
 * The server side of a keep-alive stream. As in etcd, renewals are handled sequentially. A renewal that has
 * to wait, because its lease has expired but is not revoked yet, blocks all later ones.
 */
export class KeepAliveStream implements Stream<KeepAliveCommand> {
  readonly #lessor: Lessor;
  readonly #forbidden: ReadonlySet<bigint>;
  readonly #header: () => Header;
  readonly #outbox: Outbox<KeepAliveMessage>;
  readonly #waiting: bigint[] = [];
  #busy = false;

  constructor(
    { lessor, forbidden, header }: { lessor: Lessor; forbidden: ReadonlySet<bigint>; header: () => Header },
    listener: StreamListener<KeepAliveMessage>,
  ) {
    this.#lessor = lessor;
    this.#forbidden = forbidden;
    this.#header = header;
    this.#outbox = new Outbox(listener);
  }

  send({ lease }: KeepAliveCommand): void {
    this.#waiting.push(lease);
    this.#renewNext();
  }

  end(error: TransportError): void {
    this.#outbox.end(error);
  }

  close(): void {
    this.#outbox.close();
  }

  #renewNext(): void {
    if (this.#busy || !this.#outbox.isOpen) return;
    const lease = this.#waiting.shift();
    if (lease === undefined) return;
    if (this.#forbidden.has(lease) && this.#lessor.has(lease)) return this.end(refusal('permissionDenied'));
    this.#busy = true;
    // Read the header first, because a client must not see a renewal at a revision where the lease is already
    // gone.
    const header = this.#header();
    this.#lessor.renew(lease, (ttlSeconds) => {
      this.#busy = false;
      this.#outbox.push({ header, lease, ttlSeconds });
      this.#renewNext();
    });
  }
}
