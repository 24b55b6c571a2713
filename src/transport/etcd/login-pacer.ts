import type { Runtime } from '../../base/runtime.js';
import { isAuthRejection } from '../../store/request/outcome.js';
import { backoffMs, type BackoffPolicy } from '../../store/request/retry.js';
import { TransportError } from '../../store/transport.js';
import type { Token } from './authenticator.js';
import { asTransportError, isConnectionFailure } from './transport-error.js';

const backoff: BackoffPolicy = { minMs: 10_000, maxMs: 60_000, jitter: 'half' };
/** How long a member counts as overloaded after a login had to be repeated. */
const overloadMs = 2 * backoff.maxMs;

export interface LoginSteps {
  readonly connect: () => Promise<unknown>;
  /** Sends a request that needs no token and costs etcd no hash. */
  readonly probe: () => Promise<unknown>;
  /** After a timeout, it resolves late or never settles. */
  readonly logIn: () => Promise<Token>;
}

interface Member {
  unanswered: number;
  retryAt: number;
  overloadedUntil: number;
  token?: Token;
}

/**
 * Spares a member that does not respond to logins. etcd finishes the hash of a login that was canceled, and each
 * timeout causes a reconnect with more logins, so a fleet would otherwise keep etcd overloaded forever.
 *
 * Retries back off, except the first, until a token arrives. New connections and streams share the latest token
 * during a backoff and for a while after it. They do not always share it, because a restored etcd may never
 * respond to a simple token from before the restore.
 */
export class LoginPacer {
  readonly #runtime: Runtime;
  readonly #members = new Map<string, Member>();

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  async send(endpoint: string, { connect, probe, logIn }: LoginSteps): Promise<Token> {
    const member = this.#members.get(endpoint) ?? { unanswered: 0, retryAt: 0, overloadedUntil: 0 };
    const sharedUntil = Math.max(member.retryAt, member.overloadedUntil);
    if (member.token !== undefined && this.#runtime.now() < sharedUntil) return member.token;
    if (this.#runtime.now() < member.retryAt) {
      const text = `${endpoint} has not responded to ${member.unanswered} logins and may be overloaded`;
      throw new TransportError('aborted', text, { neverSent: true }); // `unavailable` would drop the connection
    }
    this.#members.set(endpoint, member);
    await connect();
    // An unreachable member is not overloaded, and the handshake may have been a proxy's.
    if (member.unanswered > 0)
      await probe().catch((error: unknown) => {
        if (isConnectionFailure(asTransportError(error))) throw error;
      });
    member.unanswered++;
    if (member.unanswered > 1)
      member.retryAt = this.#runtime.now() + backoffMs(this.#runtime, member.unanswered - 2, backoff);
    try {
      member.token = await logIn();
      if (member.unanswered > 1) member.overloadedUntil = this.#runtime.now() + overloadMs;
      member.unanswered = 0;
      return member.token;
    } catch (error) {
      if (isAuthRejection(asTransportError(error))) this.discardTokens();
      throw error;
    } finally {
      member.unanswered = Math.max(0, member.unanswered - 1);
      member.retryAt = 0;
    }
  }

  /** Stops sharing all tokens, or `only` one, because etcd may have rejected them. */
  discardTokens(only?: Token): void {
    for (const member of this.#members.values())
      if (only === undefined || member.token === only) member.token = undefined;
  }
}
