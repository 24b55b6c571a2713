import type { TransportError } from '../transport.js';
import type { StoreContext } from './context.js';
import { isUntrusted } from './outcome.js';

/**
 * The endpoints on which one call or stream has failed. One failed handshake does not show whether the member
 * or the client has the bad certificate, so the client is blamed only after it has tried every endpoint.
 */
export class TriedEndpoints {
  readonly #context: Pick<StoreContext, 'endpoints' | 'highWater'>;
  readonly #failed = new Set<string>();
  /** The endpoints whose latest error concerns a certificate. */
  readonly #untrusted = new Set<string>();

  constructor(context: Pick<StoreContext, 'endpoints' | 'highWater'>) {
    this.#context = context;
  }

  record(endpoint: string, error: TransportError): void {
    this.#failed.add(endpoint);
    if (isUntrusted(error)) this.#untrusted.add(endpoint);
    else this.#untrusted.delete(endpoint);
  }

  /** Returns the endpoint for the next attempt. After a certificate error, that is one that was not tried. */
  pick(): string {
    const { endpoints } = this.#context;
    const current = endpoints.pick();
    if (!this.#untrusted.has(current)) return current;
    return endpoints.all.find((each) => !this.#failed.has(each)) ?? current;
  }

  /**
   * Returns whether this is a certificate error that another endpoint may avoid. Before the first response, a
   * majority decides, so that a wrong configuration is reported even while a member is down.
   */
  mayFailOver(error: TransportError): boolean {
    if (!isUntrusted(error)) return false;
    const { endpoints, highWater } = this.#context;
    const others = endpoints.all.filter((each) => !this.#untrusted.has(each));
    if (highWater.latest.revision > 0n) return others.length > 0;
    return others.length >= endpoints.count / 2 || others.some((each) => !this.#failed.has(each));
  }
}
