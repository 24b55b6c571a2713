import { AuthError, UnavailableError } from '../base/errors.js';
import { sessionKey } from '../base/keys.js';
import { describeLookalike } from '../base/lookalikes.js';
import type { Runtime } from '../base/runtime.js';
import { checkTimeout } from '../base/wait.js';
import type { Conclave } from './conclave.js';
import { slowRoundTripMs } from '../store/request/caller.js';
import { hasConflictingClusters } from '../store/request/rejections.js';
import { TransportError } from '../store/transport.js';

/** Options that control how `connect` waits for the first response from etcd. */
export interface FirstResponseOptions {
  /**
   * How long `connect` keeps retrying, in milliseconds. Use `Infinity` if the process may start before etcd
   * does. A wrong password or certificate still fails immediately.
   *
   * @default `dialTimeoutMs`
   */
  readonly connectTimeoutMs?: number | undefined;
  /**
   * Aborts a pending `connect`, which then closes everything and rejects with the signal's reason. Has no
   * effect once `connect` has resolved.
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * Called with the current error each time `dialTimeoutMs` elapses without a response. Intended for logging.
   */
  readonly onUnavailable?: ((error: UnavailableError) => void) | undefined;
}

export const firstResponseOptions: readonly (keyof FirstResponseOptions)[] = [
  'connectTimeoutMs',
  'signal',
  'onUnavailable',
];

/** Prevents a tiny `dialTimeoutMs` from calling `onUnavailable` in a tight loop. */
const shortestAttemptMs = 1_000;

/** @throws TypeError, RangeError */
export function checkFirstResponseOptions(options: FirstResponseOptions): void {
  const {
    connectTimeoutMs,
    signal,
    onUnavailable,
  }: { readonly [Name in keyof FirstResponseOptions]: unknown } = options;
  if (connectTimeoutMs !== undefined) checkTimeout(connectTimeoutMs as number, 'connectTimeoutMs');
  if (signal !== undefined && !(signal instanceof AbortSignal))
    throw new TypeError('connect: signal must be an AbortSignal');
  if (onUnavailable !== undefined && typeof onUnavailable !== 'function')
    throw new TypeError('onUnavailable must be a function');
}

/**
 * Resolves once etcd responds and grants access to the namespace. The check is a linearizable read of a key
 * that never exists.
 *
 * @throws UnavailableError that lists the endpoints; AuthError; the signal's reason
 */
export async function waitForFirstResponse(
  { store, namespace }: Conclave,
  options: FirstResponseOptions & { readonly runtime: Runtime; readonly dialTimeoutMs: number },
): Promise<void> {
  const { runtime, dialTimeoutMs, connectTimeoutMs = dialTimeoutMs, signal, onUnavailable } = options;
  const deadline = runtime.now() + connectTimeoutMs;
  const attemptMs = Math.max(dialTimeoutMs, shortestAttemptMs);
  for (;;) {
    const leftMs = Math.max(0, deadline - runtime.now());
    try {
      const timeoutMs = Math.min(attemptMs, leftMs);
      const { header } = await store.get(sessionKey(namespace, 0n), { countOnly: true, timeoutMs, signal });
      if (header.clusterId === 0n) store.reporter.warn(describeLookalike('shim', store.endpoint));
      return;
    } catch (error) {
      signal?.throwIfAborted();
      const failure = toConnectError(error, store.endpoints.join(', '), connectTimeoutMs);
      if (leftMs <= attemptMs || !(failure instanceof UnavailableError)) throw failure;
      void store.reporter.warnIfRejected(onUnavailable?.(failure), 'connect: onUnavailable');
    }
  }
}

function toConnectError(error: unknown, where: string, limitMs: number): unknown {
  if (error instanceof AuthError)
    return new AuthError(`cannot connect to ${where}: ${error.message}`, { cause: error });
  if (!(error instanceof UnavailableError)) return error;
  const reason = error.cause instanceof TransportError ? error.cause.detail : error.message;
  const advice = hasConflictingClusters(error)
    ? ' Use the endpoints of a single cluster.'
    : adviceFor(reason, limitMs);
  const text = `cannot connect to ${where}: ${reason}.${advice}`;
  return new UnavailableError(text, { cause: error });
}

function adviceFor(reason: string, limitMs: number): string {
  if (limitMs < slowRoundTripMs && reason.startsWith('no response from '))
    return ' The timeout may be too short. Increase it, or check the address.';
  if (reason.startsWith('failed to read the ')) return ''; // a `tls` or `password` function failed
  // Over TLS 1.2, a missing client certificate and a lack of common ciphers cause the same alert.
  if (/ alert (handshake failure|decode error|protocol version)/.test(reason))
    return ' The server rejected the TLS handshake. Check which client certificate, TLS version and ciphers it requires.';
  return `${setupHint(reason)} Is etcd running there?`;
}

/** Returns a hint for errors that suggest a wrong setup, such as when only one side uses TLS. */
function setupHint(reason: string): string {
  if (
    reason.includes('before secure TLS connection was established') ||
    reason.includes('wrong version number')
  )
    return ' If the server does not use TLS, start the address with http://.';
  if (reason.includes('closed the connection before the HTTP/2 handshake'))
    return ' If the server uses TLS, start the address with https://.';
  // etcd sends no alert for a revoked certificate.
  if (reason.includes('after the TLS handshake'))
    return ' Check that the client certificate is valid and not revoked.';
  if (reason.includes('connect ENOENT')) return ' The socket file does not exist.';
  return '';
}
