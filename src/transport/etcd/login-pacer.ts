import type { Runtime } from '../../base/runtime.js';
import { backoffMs, type BackoffPolicy } from '../../store/request/retry.js';
import { TransportError } from '../../store/transport.js';
import type { Token } from './authenticator.js';

const backoff: BackoffPolicy = { minMs: 10_000, maxMs: 60_000, jitter: 'half' };
/** How long a member counts as overloaded after a login had to be repeated. */
const overloadMs = 2 * backoff.maxMs;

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
 * Retries back off, except the first, so that one lost login does not cost the session. New connections and
 * streams also share the next token. They do not always share it, because a restored etcd may never respond to a
 * simple token from before the restore.
 */
export class LoginPacer {
  readonly #runtime: Runtime;
  readonly #members = new Map<string, Member>();

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /**
   * @param connect is not counted if it fails, because an unreachable member is not loaded
   * @param logIn never settles if the client cancels it
   */
  async send(endpoint: string, connect: () => Promise<unknown>, logIn: () => Promise<Token>): Promise<Token> {
    const member = this.#members.get(endpoint) ?? { unanswered: 0, retryAt: 0, overloadedUntil: 0 };
    if (member.token !== undefined && this.#runtime.now() < member.overloadedUntil) return member.token;
    if (this.#runtime.now() < member.retryAt) {
      const text = `${endpoint} has not responded to ${member.unanswered} logins and may be overloaded`;
      throw new TransportError('aborted', text, { neverSent: true }); // `unavailable` would drop the connection
    }
    this.#members.set(endpoint, member);
    member.token = undefined;
    await connect();
    if (++member.unanswered > 1) {
      member.retryAt = this.#runtime.now() + backoffMs(this.#runtime, member.unanswered - 2, backoff);
      member.overloadedUntil = this.#runtime.now() + overloadMs;
    }
    try {
      member.token = await logIn();
      member.unanswered = 0;
      return member.token;
    } finally {
      member.unanswered = Math.max(0, member.unanswered - 1);
      member.retryAt = 0;
    }
  }

  /** Makes the next logins real ones, because etcd may have rejected a shared token. */
  discardTokens(): void {
    for (const member of this.#members.values()) member.token = undefined;
  }
}
