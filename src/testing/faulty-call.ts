import { type Signal, whenAborted } from '../base/cancellation.js';
import { TransportError } from '../store/transport.js';
import type { Injection } from './call-faults.js';
import type { Interruptible, Route } from './route.js';

export interface CallParts<Response> {
  readonly route: Route;
  readonly signal: Signal;
  /** Executes the request on a member. */
  readonly execute: () => Promise<Response>;
}

/**
 * The client side of one request. It settles once, with either the response or a client-side failure. The
 * member may still execute the request after that.
 */
export class FaultyCall<Response> implements Interruptible {
  readonly #outcome = Promise.withResolvers<Response>();
  readonly response: Promise<Response> = this.#outcome.promise;
  readonly #parts: CallParts<Response>;
  readonly #forgetSignal: () => void;

  constructor(parts: CallParts<Response>) {
    this.#parts = parts;
    parts.route.add(this);
    this.#forgetSignal = whenAborted(parts.signal, () =>
      this.interrupt(new TransportError('cancelled', 'the call was aborted')),
    );
  }

  send(injection: Injection | undefined): void {
    const { route } = this.#parts;
    const { toMember, toClient } = route;
    const back = (settle: () => void): void => toClient.send(settle);
    const lost = (): void => {
      if (!injection?.isSilent) toClient.send(() => this.interrupt(broken()));
    };
    switch (injection?.effect.kind) {
      case undefined:
        return toMember.send(() => this.#execute(back));
      case 'lose-request':
        return toMember.send(lost);
      case 'lose-reply':
        return toMember.send(() => this.#execute(lost));
      case 'delay-reply': {
        const { ms } = injection.effect;
        return toMember.send(() => this.#execute((settle) => route.later(ms, () => back(settle))));
      }
      case 'delay-request': {
        const { ms } = injection.effect;
        return toMember.send(() => {
          lost();
          route.later(ms, () => this.#execute(back)); // the response is ignored if the client already got an error
        });
      }
      case 'repeat-request': {
        const { ms } = injection.effect;
        return toMember.send(() => {
          this.#execute(lost);
          route.later(ms, () => this.#execute(() => {}));
        });
      }
    }
  }

  interrupt(error: TransportError): void {
    this.#forget();
    this.#outcome.reject(error);
  }

  sever(): void {
    this.#forget(); // never settles, because the process is gone
  }

  /** @param back carries the response or error back to the client */
  #execute(back: (settle: () => void) => void): void {
    this.#parts.execute().then(
      (response) =>
        back(() => {
          this.#forget();
          this.#outcome.resolve(response);
        }),
      (error: unknown) =>
        back(() => {
          this.#forget();
          this.#outcome.reject(error);
        }),
    );
  }

  #forget(): void {
    this.#parts.route.remove(this);
    this.#forgetSignal();
  }
}

function broken(): TransportError {
  return new TransportError('unavailable', 'the connection broke');
}
