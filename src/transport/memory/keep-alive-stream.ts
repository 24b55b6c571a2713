import type { Header } from '../../store/model/results.js';
import type {
  KeepAliveCommand,
  KeepAliveMessage,
  Stream,
  StreamListener,
  TransportError,
} from '../../store/transport.js';
import type { Lessor } from './lessor.js';
import { etcdError } from './etcd-error.js';
import { SendQueue } from './served-stream.js';

/**
 * The server side of a keep-alive stream. As in etcd, renewals are handled sequentially. A renewal that has
 * to wait, because its lease has expired but is not revoked yet, blocks all later ones.
 */
export class KeepAliveStream implements Stream<KeepAliveCommand> {
  readonly #lessor: Lessor;
  readonly #forbidden: ReadonlySet<bigint>;
  readonly #header: () => Header;
  readonly #sendQueue: SendQueue<KeepAliveMessage>;
  readonly #waiting: bigint[] = [];
  #busy = false;

  constructor(
    { lessor, forbidden, header }: { lessor: Lessor; forbidden: ReadonlySet<bigint>; header: () => Header },
    listener: StreamListener<KeepAliveMessage>,
  ) {
    this.#lessor = lessor;
    this.#forbidden = forbidden;
    this.#header = header;
    this.#sendQueue = new SendQueue(listener);
  }

  send({ lease }: KeepAliveCommand): void {
    this.#waiting.push(lease);
    this.#renewNext();
  }

  end(error: TransportError): void {
    this.#sendQueue.end(error);
  }

  close(): void {
    this.#sendQueue.close();
  }

  #renewNext(): void {
    if (this.#busy || !this.#sendQueue.isOpen) return;
    const lease = this.#waiting.shift();
    if (lease === undefined) return;
    if (this.#forbidden.has(lease) && this.#lessor.has(lease)) return this.end(etcdError('permissionDenied'));
    this.#busy = true;
    // Read the header first, because a client must not see a renewal at a revision where the lease is already
    // gone.
    const header = this.#header();
    this.#lessor.renew(lease, (ttlSeconds) => {
      this.#busy = false;
      this.#sendQueue.push({ header, lease, ttlSeconds });
      this.#renewNext();
    });
  }
}
