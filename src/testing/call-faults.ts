import { checkIntegerRange } from '../base/numbers.js';
import { memberProbe } from '../store/model/operations.js';
import type { Calls, KeepAliveCommand, Method } from '../store/transport.js';
import { checkOptionalTypes } from './check-type.js';

/**
 * The kind of call that a fault can target: a request method, or a single lease renewal.
 *
 * @useDeclaredType
 */
export type Target = Method | 'keepAlive';

/** All targets, as a record so that the compiler reports a missing one. */
const targets: Readonly<Record<Target, true>> = {
  get: true,
  put: true,
  remove: true,
  txn: true,
  compact: true,
  leaseGrant: true,
  leaseRevoke: true,
  leaseTimeToLive: true,
  leaseList: true,
  status: true,
  keepAlive: true,
};

/** The request type of a target. */
export type RequestTo<T extends Target> = T extends keyof Calls ? Calls[T]['request'] : KeepAliveCommand;

/** Selects the request that a fault applies to. */
export interface CallFilter<T extends Target = Target> {
  /**
   * The method to match. A write made with `commit` under a lock is a `txn`.
   *
   * @default any method except lease renewals
   */
  readonly method?: T | undefined;
  /**
   * The endpoint to match.
   *
   * @default any
   */
  readonly endpoint?: string | undefined;
  /**
   * Matches only requests for which this function returns true.
   *
   * @default all
   */
  readonly where?: ((request: RequestTo<T>) => boolean) | undefined;
  /**
   * Which matching request to affect, where 1 is the next one.
   *
   * @default 1
   */
  readonly nth?: number | undefined;
}

/** The effect of a fault on one request. */
export type FaultEffect =
  /** The request never arrives. */
  | { readonly kind: 'lose-request' }
  /** The request is executed, but the response never arrives. */
  | { readonly kind: 'lose-reply' }
  /** The request is executed after `ms`. */
  | { readonly kind: 'delay-request'; readonly ms: number }
  /** The request is executed immediately, and the response arrives after `ms`. */
  | { readonly kind: 'delay-reply'; readonly ms: number }
  /** The request is executed immediately and again after `ms`. The response never arrives. */
  | { readonly kind: 'repeat-request'; readonly ms: number };

/** A handle to an armed fault. */
export interface Fault {
  readonly hasFired: boolean;
  /** Disarms the fault. Idempotent. */
  cancel(): void;
}

/** A request in flight, as seen by a fault filter. */
export interface InterceptedCall<T extends Target = Target> {
  readonly endpoint: string;
  readonly method: T;
  readonly request: RequestTo<T>;
}

/** A fault to inject, and whether it is silent or the client gets a connection error. */
export interface Injection {
  readonly effect: FaultEffect;
  readonly isSilent: boolean;
}

interface Armed {
  readonly injection: Injection;
  readonly matches: (call: InterceptedCall) => boolean;
  remaining: number;
}

/** The faults that target individual requests of one client. */
export class CallFaults {
  readonly #armed = new Set<Armed>();

  /**
   * @throws RangeError if `nth` is not a positive integer
   * @throws TypeError for an unknown method, because the fault would never fire and the test would pass
   */
  add<T extends Target>(filter: CallFilter<T>, injection: Injection): Fault {
    const { nth = 1, method, where } = filter;
    if (method !== undefined && !Object.hasOwn(targets, method))
      throw new TypeError(`unknown method ${method}; expected one of ${Object.keys(targets).join(', ')}`);
    const { kind } = injection.effect;
    if (method === 'keepAlive' && (kind === 'delay-request' || kind === 'repeat-request'))
      throw new TypeError('a keepAlive request cannot be delayed or repeated. Use delayReply or dropRequest');
    checkIntegerRange(nth, 'nth');
    checkOptionalTypes('function', { where });
    const armed: Armed = { injection, remaining: nth, matches: (call) => matches(call, filter) };
    this.#armed.add(armed);
    return {
      get hasFired() {
        return armed.remaining === 0;
      },
      cancel: () => this.#armed.delete(armed),
    };
  }

  /** Disarms all faults. */
  clear(): void {
    this.#armed.clear();
  }

  /**
   * Returns the fault to inject into this request, if any. A request that triggers a fault is not counted by
   * faults added later.
   */
  injectionFor(call: InterceptedCall): Injection | undefined {
    // Probes depend on timing, so they would consume faults that are aimed at other requests.
    if (call.request === memberProbe) return undefined;
    for (const armed of this.#armed) {
      if (!armed.matches(call)) continue;
      armed.remaining--;
      if (armed.remaining > 0) continue;
      this.#armed.delete(armed);
      return armed.injection;
    }
    return undefined;
  }
}

function matches<T extends Target>(
  call: InterceptedCall,
  { method, endpoint, where }: CallFilter<T>,
): boolean {
  if (method === undefined ? call.method === 'keepAlive' : call.method !== method) return false;
  if (endpoint !== undefined && call.endpoint !== endpoint) return false;
  // The method was just checked to be T. Without a method, T covers every target.
  return where?.(call.request as RequestTo<T>) ?? true;
}
