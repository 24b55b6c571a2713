import type { Runtime } from '../../base/runtime.js';
import type { Reporter } from '../../base/reporter.js';
import { isAuthRejection, isUntrusted } from '../../store/request/outcome.js';
import { backoffMs, type BackoffPolicy } from '../../store/request/retry.js';
import { TransportError } from '../../store/transport.js';

/** A step of connecting at which credentials can be rejected. */
export interface CredentialCheck {
  readonly isRejection: (error: TransportError) => boolean;
  readonly backoff: BackoffPolicy;
  readonly warning: (endpoint: string, error: TransportError) => string;
}

/** A login costs etcd a bcrypt hash, even if it fails. */
export const loginCheck: CredentialCheck = {
  isRejection: isAuthRejection,
  backoff: { minMs: 2_000, maxMs: 60_000, jitter: 'half' },
  warning: (endpoint, { detail }) =>
    `${endpoint} rejected the login (${detail}). If the password has changed, calls fail until this process has the new one.`,
};

export const handshakeCheck: CredentialCheck = {
  isRejection: isUntrusted,
  backoff: { minMs: 100, maxMs: 5_000, jitter: 'half' },
  warning: (_, { detail }) =>
    `${detail}. Other endpoints are used if they work. Check the certificates of this member and of the client with "conclave doctor".`,
};

/** Consecutive rejections of the same credentials. */
interface Rejected {
  readonly credentials: string;
  /** The latest error of each endpoint. The others are not delayed, because they may accept the credentials. */
  readonly errors: Map<string, TransportError>;
  attempts: number;
  retryAt: number;
}

/**
 * Limits how often a transport presents credentials that were rejected, however often its callers retry. During
 * the backoff, attempts fail with the previous error. New credentials are tried immediately.
 */
export class CredentialGate {
  readonly #runtime: Runtime;
  readonly #reporter: Reporter;
  readonly #check: CredentialCheck;
  readonly #source: 'function' | 'fixed';
  readonly #warned = new Set<string>();
  #rejected: Rejected | undefined;
  #hasWorked = false;

  constructor(
    { runtime, reporter }: { readonly runtime: Runtime; readonly reporter: Reporter },
    check: CredentialCheck,
    source: 'function' | 'fixed',
  ) {
    this.#runtime = runtime;
    this.#reporter = reporter;
    this.#check = check;
    this.#source = source;
  }

  /** @throws the error of `present`, marked as temporary if credentials from a function have worked before */
  async attempt<T>(endpoint: string, credentials: string, present: () => Promise<T>): Promise<T> {
    const rejected = this.#rejected?.credentials === credentials ? this.#rejected : undefined;
    const previous = rejected?.errors.get(endpoint);
    if (rejected && previous) {
      if (this.#runtime.now() < rejected.retryAt) throw previous;
      this.#backOff(rejected); // in advance, because an overloaded etcd lets the attempt time out
    }
    try {
      const result = await present();
      this.#accepted(endpoint);
      return result;
    } catch (error) {
      const isRejection = error instanceof TransportError && this.#check.isRejection(error);
      throw isRejection ? this.#record(endpoint, credentials, error) : error;
    }
  }

  #accepted(endpoint: string): void {
    // Until now, these rejections could have been a wrong configuration, which `connect` reports.
    for (const [other, error] of this.#rejected?.errors ?? [])
      if (other !== endpoint) this.#warn(other, error);
    this.#hasWorked = true;
    this.#rejected = undefined;
    this.#warned.delete(endpoint);
  }

  #record(endpoint: string, credentials: string, { status, detail, cause }: TransportError): TransportError {
    const isTemporary = this.#hasWorked && this.#source === 'function';
    const error = new TransportError(status, detail, { neverSent: true, isTemporary, cause });
    if (this.#rejected?.credentials !== credentials) {
      this.#rejected = { credentials, errors: new Map(), attempts: 0, retryAt: 0 };
      this.#backOff(this.#rejected);
    }
    this.#rejected.errors.set(endpoint, error);
    if (this.#hasWorked) this.#warn(endpoint, error);
    return error;
  }

  #backOff(rejected: Rejected): void {
    rejected.retryAt = this.#runtime.now() + backoffMs(this.#runtime, rejected.attempts, this.#check.backoff);
    rejected.attempts++;
  }

  #warn(endpoint: string, error: TransportError): void {
    if (!this.#warned.has(endpoint)) this.#reporter.warn(this.#check.warning(endpoint, error));
    this.#warned.add(endpoint);
  }
}
