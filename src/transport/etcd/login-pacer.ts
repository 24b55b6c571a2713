import type { Runtime } from '../../base/runtime.js';
import { backoffMs, type BackoffPolicy } from '../../store/request/retry.js';
import { TransportError } from '../../store/transport.js';

const backoff: BackoffPolicy = { minMs: 10_000, maxMs: 60_000, jitter: 'half' };

/**
 * Backs off from a member that does not respond to logins. etcd finishes the hash of a login that was canceled,
 * so a fleet that repeats its logins after each timeout would keep etcd overloaded forever.
 *
 * The first retry is not delayed, so that one lost login does not cost the session.
 */
export class LoginPacer {
  readonly #runtime: Runtime;
  readonly #members = new Map<string, { unanswered: number; retryAt: number }>();

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /**
   * @param connect is not counted if it fails, because an unreachable member is not loaded
   * @param logIn never settles if the client cancels it
   */
  async send<T>(endpoint: string, connect: () => Promise<unknown>, logIn: () => Promise<T>): Promise<T> {
    const member = this.#members.get(endpoint) ?? { unanswered: 0, retryAt: 0 };
    if (this.#runtime.now() < member.retryAt) {
      const text = `${endpoint} has not responded to ${member.unanswered} logins and may be overloaded`;
      throw new TransportError('aborted', text, { neverSent: true }); // `unavailable` would drop the connection
    }
    this.#members.set(endpoint, member);
    await connect();
    if (++member.unanswered > 1)
      member.retryAt = this.#runtime.now() + backoffMs(this.#runtime, member.unanswered - 2, backoff);
    try {
      const token = await logIn();
      this.#members.delete(endpoint);
      return token;
    } catch (error) {
      member.unanswered--;
      member.retryAt = 0;
      throw error;
    }
  }
}
