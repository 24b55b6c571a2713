import { isStaleToken } from './transport-error.js';

/** The auth token sent with every call, or undefined if none is needed. */
export type Token = string | undefined;

/** A source of auth tokens. */
export interface Tokens {
  /** Returns the token to authenticate a call with. */
  token(): Promise<Token>;
  /** Returns a new token, which cannot have expired on the server yet. */
  freshToken(): Promise<Token>;
  /** Returns a replacement for a token that the server rejected, or undefined if no login is configured. */
  renewedToken(rejected: Token): Promise<Token>;
}

/**
 * Sends a request. If the server rejects the token, retries once with a new token.
 *
 * @param defersLogin whether the first attempt has no token
 */
export async function authenticated<T>(
  tokens: Tokens,
  send: (token: Token) => Promise<T>,
  defersLogin = false,
): Promise<T> {
  const token = defersLogin ? undefined : await tokens.token();
  try {
    return await send(token);
  } catch (error) {
    if (!isStaleToken(error)) throw error;
    const renewed = await tokens.renewedToken(token);
    if (renewed === token) throw error; // no login is configured, or authentication is disabled
    return send(renewed);
  }
}

/**
 * Caches the auth token of one connection. Concurrent calls share a single login, because each login costs
 * the server a password hash.
 */
export class Authenticator {
  readonly #login: () => Promise<Token>;
  #latest: Promise<Token> | undefined;
  #isLoggingIn = false;

  constructor(login: () => Promise<Token>) {
    this.#login = login;
  }

  /** Returns the latest token, logging in first if there is none. */
  token(): Promise<Token> {
    return this.#latest ?? this.fresh();
  }

  /**
   * Returns a new token. Streams need one because they send their token only once, and etcd expires unused
   * tokens.
   */
  fresh(): Promise<Token> {
    if (this.#latest && this.#isLoggingIn) return this.#latest;
    this.#isLoggingIn = true;
    const latest = this.#login().finally(() => {
      this.#isLoggingIn = false;
    });
    this.#latest = latest;
    latest.catch(() => {
      if (this.#latest === latest) this.#latest = undefined; // the next call retries the login
    });
    return latest;
  }

  /**
   * Returns a replacement for a rejected token. A late rejection of an old token does not discard a newer
   * token.
   */
  async renewed(rejected: Token): Promise<Token> {
    const latest = await this.token();
    return latest === rejected ? this.fresh() : latest;
  }
}
