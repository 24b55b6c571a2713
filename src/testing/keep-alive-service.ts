import type {
  KeepAliveCommand,
  KeepAliveMessage,
  Stream,
  StreamListener,
  Transport,
} from '../store/transport.js';
import type { Injection } from './call-faults.js';
import type { Route } from './route.js';

/** A lease renewal and the fault to inject into it, if any. */
export interface InterceptedRenewal {
  readonly command: KeepAliveCommand;
  readonly injection: Injection | undefined;
}

export interface KeepAliveServiceParts {
  readonly inner: Transport;
  readonly route: Route;
  readonly listener: StreamListener<KeepAliveMessage>;
  /** Breaks the connection. */
  readonly onBreak: () => void;
}

const { signal } = new AbortController();

/**
 * The member's side of a keep-alive stream, with faults on individual renewals. As in etcd, it reads the next
 * renewal only after responding to the previous one. A stream cannot lose one message and continue, so a lost
 * renewal either breaks the stream or silences it permanently.
 */
export class KeepAliveService implements Stream<InterceptedRenewal> {
  readonly #parts: KeepAliveServiceParts;
  readonly #stream: Stream<KeepAliveCommand>;
  readonly #waiting: InterceptedRenewal[] = [];
  /** The renewal that is waiting for its response. */
  #current: InterceptedRenewal | undefined;
  #isMute = false;

  constructor(parts: KeepAliveServiceParts) {
    this.#parts = parts;
    this.#stream = parts.inner.keepAliveStream(parts.route.endpoint, {
      message: (message) => this.#respond(message),
      ended: (error) => {
        if (!this.#isMute) parts.listener.ended(error);
      },
    });
  }

  send(renewal: InterceptedRenewal): void {
    this.#waiting.push(renewal);
    if (!this.#current) this.#serveNext();
  }

  close(): void {
    this.#isMute = true;
    this.#stream.close();
  }

  #serveNext(): void {
    this.#current = this.#isMute ? undefined : this.#waiting.shift();
    if (!this.#current) return;
    const { command, injection } = this.#current;
    if (injection?.effect.kind === 'lose-request') return this.#lose(injection);
    const { staleTerm } = this.#parts.route;
    if (staleTerm !== undefined) {
      void this.#respondAsStaleLeader(command, staleTerm);
      return;
    }
    this.#stream.send(command);
  }

  #respond(message: KeepAliveMessage): void {
    const injection = this.#current?.injection;
    if (injection?.effect.kind === 'lose-reply') return this.#lose(injection);
    const reply = (): void => {
      if (this.#isMute) return;
      this.#parts.listener.message(message);
      this.#serveNext();
    };
    if (injection?.effect.kind === 'delay-reply') this.#parts.route.later(injection.effect.ms, reply);
    else reply();
  }

  #lose({ isSilent }: Injection): void {
    if (this.#isMute) return;
    this.#isMute = true;
    if (!isSilent) this.#parts.onBreak();
  }

  async #respondAsStaleLeader({ lease }: KeepAliveCommand, raftTerm: bigint): Promise<void> {
    const { inner, route } = this.#parts;
    const request = { id: lease, keys: false };
    const options = { signal, requireLeader: false };
    const { header, grantedTtlSeconds } = await inner.unary(
      route.endpoint,
      'leaseTimeToLive',
      request,
      options,
    );
    this.#respond({ header: { ...header, raftTerm }, lease, ttlSeconds: grantedTtlSeconds });
  }
}
