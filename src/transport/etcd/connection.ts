import type { Socket } from 'node:net';

import { detached } from '../../base/callback-context.js';
import { isUntrusted } from '../../store/request/outcome.js';
import { memberProbe } from '../../store/model/operations.js';
import { type StreamListener, TransportError } from '../../store/transport.js';
import { Authenticator, type Token, type Tokens } from './authenticator.js';
import type { ActiveCall, ActiveCalls, RequestHeaders } from './calls.js';
import type { CredentialGate } from './credential-gate.js';
import type { Dialer } from './dialer.js';
import type { Http2Connection } from './http2.js';
import { GrpcCall, type GrpcCallListener } from './grpc-call.js';
import type { LoginPacer } from './login-pacer.js';
import type { ProxyErrors } from './proxy-errors.js';
import { checkedPassword, secret } from './secret.js';
import type { Login, TransportSettings } from './settings.js';
import { type TlsOptions, toBuffer } from './tls.js';
import { asTransportError, connectionErrorText } from './transport-error.js';
import { loginRpc, type RpcDefinition, toFrame, unaryRpcs } from './wire/rpcs.js';

/** How long a login stays in flight after its callers have timed out. */
const lateLoginMs = 30_000;

/** What the connections of one transport share. */
export interface ConnectionContext {
  readonly settings: TransportSettings;
  readonly calls: ActiveCalls;
  /** Tracked separately, because a reset does not cancel them. */
  readonly loginCalls: ActiveCalls;
  readonly dialer: Dialer;
  readonly logins: CredentialGate;
  readonly loginPacer: LoginPacer;
  readonly handshakes: CredentialGate;
  readonly proxyErrors: ProxyErrors;
  readonly onEnvoy: () => void;
}

/**
 * A single connection to one endpoint, together with its login. A failed connection is discarded instead of
 * reconnected, and its replacement re-reads the certificates and the password.
 */
export class EtcdConnection implements Tokens {
  readonly endpoint: string;
  readonly #context: ConnectionContext;
  readonly #authenticator: Authenticator | undefined;
  readonly #onDown: () => void;
  #http2: Promise<Http2Connection> | undefined;
  /** The socket of each address that was dialed. Once the connection is open, it uses one of them. */
  readonly #sockets: Socket[] = [];
  /** For each open stream, the function that ends it if the member is stopping. */
  readonly #streams = new Set<() => void>();
  #isOpen = false;
  #latestLogin: ActiveCall | undefined;
  /** Aborts the connection attempt. */
  readonly #dial = new AbortController();

  /**
   * @param onDown called when the connection stops accepting calls, because it failed, is clogged, or the
   *   server is closing it
   */
  constructor(endpoint: string, context: ConnectionContext, onDown: () => void) {
    this.endpoint = endpoint;
    this.#context = context;
    this.#onDown = onDown;
    const { login } = context.settings;
    this.#authenticator = login && new Authenticator(() => this.#logIn(login));
  }

  /** Whether the connection is established, so that a request would be sent immediately. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  get hasLoginInFlight(): boolean {
    return this.#latestLogin?.isDone === false;
  }

  async token(): Promise<Token> {
    return this.#authenticator?.token();
  }

  async freshToken(): Promise<Token> {
    return this.#authenticator?.fresh();
  }

  async renewedToken(refused: Token): Promise<Token> {
    if (refused !== undefined) this.#context.loginPacer.discardTokens();
    return this.#authenticator?.renewed(refused);
  }

  /** Sends a request once and waits for its response. */
  async unary<Request, Response>(
    call: ActiveCall,
    definition: RpcDefinition<Request, Response>,
    request: Request,
    headers: RequestHeaders,
  ): Promise<Response> {
    const frame = toFrame(definition, request);
    const { maxRequestBytes } = this.#context.settings.connection;
    if (frame.length > maxRequestBytes) {
      const text = `the request of ${frame.length} bytes exceeds the limit of ${maxRequestBytes} bytes`;
      throw new TransportError('invalid-argument', text, { neverSent: true });
    }
    const http2 = await this.#connect();
    const responseBytes = await new Promise<Uint8Array>((resolve, reject) => {
      let firstMessage: Uint8Array | undefined;
      const rpc = this.#start(http2, call, definition.path, headers, {
        message: (message) => {
          if (firstMessage) reject(new TransportError('internal', 'the server sent more than one response'));
          firstMessage = message;
        },
        ended: (error) => {
          if (error) reject(error);
          else if (firstMessage) resolve(firstMessage);
          else reject(new TransportError('internal', 'the server completed the call without a response'));
        },
      });
      rpc.end(frame);
    });
    this.#context.proxyErrors.hasReachedEtcd = true;
    return definition.read(responseBytes);
  }

  /** Opens a stream. The call fails when the server closes the stream. */
  async stream<Command, Message>(
    call: ActiveCall,
    definition: RpcDefinition<Command, Message>,
    headers: RequestHeaders,
    listener: Omit<StreamListener<Message>, 'ended'>,
  ): Promise<GrpcCall> {
    const http2 = await this.#connect();
    const rpc = this.#start(http2, call, definition.path, headers, {
      message: (bytes) => {
        if (call.isDone) return;
        let message: Message;
        try {
          message = definition.read(bytes);
        } catch (error) {
          call.fail(error); // throwing from this listener would crash the process
          return;
        }
        this.#context.proxyErrors.hasReachedEtcd = true;
        listener.message(message);
      },
      ended: (error) => call.fail(error ?? new TransportError('unavailable', 'the server closed the stream')),
    });
    const leave = (): void => {
      if (!listener.stopping) return call.abort('unavailable', 'the server is shutting down');
      listener.stopping();
      rpc.end(new Uint8Array());
    };
    this.#streams.add(leave);
    call.onDone(() => this.#streams.delete(leave));
    return rpc;
  }

  /** Stops accepting calls. Calls in flight run to completion, and then the socket is closed. */
  finish(): void {
    this.#http2?.then(
      (http2) => http2.finish(),
      () => this.#dial.abort(),
    );
  }

  /**
   * Closes the connection immediately and resolves once the socket is closed. Calls still in flight fail as
   * `unavailable`.
   */
  async destroy(): Promise<void> {
    const open = this.#sockets.filter(({ closed }) => !closed);
    const closings = open.map((socket) => new Promise((resolve) => socket.once('close', resolve)));
    this.#dial.abort();
    this.#http2?.then(
      (http2) => http2.destroy('the connection is closed'),
      () => {},
    );
    await Promise.all(closings);
  }

  #start(
    http2: Http2Connection,
    call: ActiveCall,
    path: string,
    { token, requireLeader }: RequestHeaders,
    listener: GrpcCallListener,
  ): GrpcCall {
    const { userAgent, maxResponseBytes } = this.#context.settings.connection;
    const { proxyErrors, onEnvoy } = this.#context;
    const options = { path, token, requireLeader, userAgent, maxResponseBytes, proxyErrors, onEnvoy };
    return call.start(() => new GrpcCall(http2, options, listener));
  }

  /** Connects lazily on the first call, because administration without a login never uses this connection. */
  #connect(): Promise<Http2Connection> {
    if (!this.#http2) {
      this.#http2 = detached(() => this.#withDialTimeout('connecting', () => this.#open()));
      this.#http2.catch(this.#onDown); // even if no call is waiting for the connection
    }
    return this.#http2;
  }

  async #open(): Promise<Http2Connection> {
    const { settings, handshakes } = this.#context;
    const tls = await secret('tls', settings.tls);
    this.#dial.signal.throwIfAborted();
    const identity = [tls.ca, tls.cert, tls.serverName].map((part) => toBuffer(part ?? '')).join();
    return handshakes.attempt(this.endpoint, identity, () => this.#handshake(tls));
  }

  async #handshake(tls: TlsOptions): Promise<Http2Connection> {
    try {
      const http2 = await this.#context.dialer.open(this.endpoint, {
        tls,
        signal: this.#dial.signal,
        onSocket: (socket) => this.#sockets.push(socket),
        onDown: this.#onDown,
        onDraining: (probe) => void this.#leaveIfStopping(probe),
      });
      this.#isOpen = true;
      return http2;
    } catch (cause) {
      const detail = connectionErrorText(cause);
      const step = isUntrusted({ neverSent: true, detail })
        ? `TLS handshake with ${this.endpoint}`
        : 'connection';
      throw new TransportError('unavailable', `${step} failed: ${detail}`, { neverSent: true, cause });
    }
  }

  /**
   * Ends the streams if the server refuses connections after its GOAWAY, because a stopping etcd waits 7 s for
   * them. Any other failure may come from a proxy that is only full, where these streams are the only ones that
   * still work. Requests always run to completion.
   */
  async #leaveIfStopping(probe: (signal: AbortSignal) => Promise<unknown>): Promise<void> {
    if (this.#streams.size === 0) return;
    const done = new AbortController();
    const isStopping = await this.#withDialTimeout('probing', () =>
      probe(done.signal).then(() => false, hasNoListener),
    ).catch(() => false);
    done.abort();
    if (isStopping) for (const leave of this.#streams) leave();
  }

  #logIn({ username, password }: Login): Promise<Token> {
    return this.#withDialTimeout('authentication', async (call) => {
      const given = await secret('password', async () => checkedPassword(await password()));
      const { logins, loginPacer } = this.#context;
      // Without a leader, the login would get no response, which looks like overload.
      const headers = { token: undefined, requireLeader: true };
      const send = (text: string): Promise<Token> =>
        this.#outlive(call, (login) => this.unary(login, loginRpc, { username, password: text }, headers));
      return logins.attempt(this.endpoint, given, () =>
        loginPacer.send(this.endpoint, {
          connect: () => this.#connect(),
          probe: () => this.unary(call, unaryRpcs.txn, memberProbe, headers),
          logIn: () => logIn(given, send),
        }),
      );
    });
  }

  /**
   * Sends a login that continues after `caller` has ended, because etcd computes the hash anyway, and a late
   * token can still save the session. A late error is dropped, so that a proxy's timeout ends no backoff.
   */
  #outlive(caller: ActiveCall, send: (login: ActiveCall) => Promise<Token>): Promise<Token> {
    if (caller.isDone) return send(caller); // rejects without sending
    const { loginCalls, settings } = this.#context;
    const token = loginCalls.run(this.endpoint, (login) => {
      this.#latestLogin = login;
      caller.onDone(() => {
        const timer = settings.runtime.setTimer(lateLoginMs, () => login.cancel(), { background: true });
        login.onDone(() => timer.cancel());
      });
      return send(login);
    });
    return token.catch(() => (caller.isDone ? new Promise<never>(() => {}) : token));
  }

  /**
   * Runs a setup step (connecting or logging in) with `dialTimeoutMs` as its timeout. Every error is marked
   * `neverSent`, because the requests that wait for the step have not been sent.
   */
  async #withDialTimeout<T>(step: string, work: (call: ActiveCall) => Promise<T>): Promise<T> {
    const { runtime, dialTimeoutMs } = this.#context.settings;
    try {
      return await this.#context.calls.run(this.endpoint, (call) => {
        const onTimeout = (): void =>
          call.abort('unavailable', `${step} timed out after ${dialTimeoutMs} ms`);
        const timer = runtime.setTimer(dialTimeoutMs, onTimeout, { isLimit: true });
        call.onDone(() => timer.cancel());
        return work(call);
      });
    } catch (cause) {
      const error = asTransportError(cause);
      if (error.neverSent) throw error;
      throw new TransportError(error.status, error.detail, { neverSent: true, cause });
    }
  }
}

/**
 * Passwords from files and environment variables often have a leading byte order mark or a trailing newline.
 * Tries the trimmed value first, then the original, because those characters may be part of the password.
 */
async function logIn(given: string, send: (password: string) => Promise<Token>): Promise<Token> {
  const trimmed = given.replace(/^\ufeff|\r?\n$/g, '');
  try {
    return await send(trimmed).catch((error: unknown) => {
      if (trimmed !== given && isWrongPassword(error)) return send(given);
      throw error;
    });
  } catch (error) {
    if (error instanceof TransportError && error.detail === 'etcdserver: authentication is not enabled')
      return undefined; // allows credentials to be deployed before authentication is enabled
    // An empty password is not rejected in advance, because etcd may have authentication disabled.
    if (!isWrongPassword(error) || (trimmed !== '' && !trimmed.includes('\r'))) throw error;
    const flaw = trimmed === '' ? 'empty password' : 'password with a carriage return';
    throw new TransportError(error.status, `${error.detail} (${flaw})`, { cause: error });
  }
}

/** Checks the error of a connection attempt. Closing the listener of a Unix socket also deletes its file. */
function hasNoListener(error: unknown): boolean {
  const { code, syscall } = error as NodeJS.ErrnoException;
  return syscall === 'connect' && (code === 'ECONNREFUSED' || code === 'ENOENT');
}

function isWrongPassword(error: unknown): error is TransportError {
  return error instanceof TransportError && error.detail.includes('invalid user ID or password');
}
