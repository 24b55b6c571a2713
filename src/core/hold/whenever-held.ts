import type { CallMonitor } from '../../base/call-failures.js';
import { inOwnContext } from '../../base/callback-context.js';
import { abortOn, Cancellation, untilAborted, whenAborted } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { checkTimeout, raceSignal, Wait } from '../../base/wait.js';
import { isAwaitingCredentials } from '../../store/request/rejections.js';
import { restartDelayMs } from '../../store/request/retry.js';
import type { ClientContext } from '../context/client-context.js';
import { checkDrainOptions, CallbackDrain, giveUpAfterLoss, isCausedByDrain } from '../context/drain.js';
import { mayPass } from '../context/long-running.js';
import type { Task } from '../session/tasks.js';
import type { Hold } from './hold.js';

/** Options for methods that run a callback whenever a resource is held. */
export interface WheneverHeldOptions {
  /** Stops the loop when it aborts. @default runs until the Conclave is closed */
  readonly signal?: AbortSignal | undefined;
  /**
   * Whether the callback may finish its current work when the call is stopped by `signal`, `shutdown` or
   * `close`. With true, `hold.stopping` aborts, and `hold.signal` aborts only after `drainTimeoutMs`, so the
   * callback must watch `stopping`. With false, both abort immediately.
   *
   * @default false
   */
  readonly drain?: boolean | undefined;
  /**
   * How long to wait for the callback to finish after the call is stopped, in milliseconds. With `drain: true`, a
   * callback that is then aborted gets as long again to clean up, but at most 5 s.
   *
   * @default 10000, or the limit of `Conclave.shutdown` if that stops the call
   */
  readonly drainTimeoutMs?: number | undefined;
  /** The minimum delay before acquiring again after the callback returns, in milliseconds. @default 1000 */
  readonly pauseMs?: number | undefined;
  /**
   * Called when the callback throws. The callback is then retried with exponential backoff, which doubles
   * with each consecutive error up to one minute. Without `onError`, the method that runs the callback (such
   * as `lead`) rejects with the error.
   *
   * Also called, at most once per minute, while the call waits for a rotated password or certificate.
   */
  readonly onError?: ((error: unknown) => void) | undefined;
}

export interface WheneverHeldParts<H extends Hold> {
  /** Describes the call in messages. */
  readonly title: string;
  readonly monitor: CallMonitor;
  readonly acquire: (signal: AbortSignal) => Promise<H>;
  readonly work: (hold: H) => unknown;
  /**
   * Marks additional acquire errors as not retryable.
   *
   * @default only permanent errors, such as a revoked permission, are final
   */
  readonly isFinal?: (error: unknown) => boolean;
  /** If true, the call waits for a callback that it has given up. @default false */
  readonly awaitsCallback?: boolean;
  /** Called when the callback of a stopped call has finished or is given up, whatever `awaitsCallback` is. */
  readonly onStopped?: () => void;
  /** If true, the call keeps running during a shutdown, until the client closes. @default false */
  readonly outlastsDrain?: boolean;
}

const maxBackoffMs = 60_000;
/** The initial backoff after a failed attempt. */
const minBackoffMs = 100;

interface Failure {
  readonly error: unknown;
  readonly isFatal?: boolean;
}

/** How one period of holding ended. */
type HoldOutcome = 'done' | 'lost' | Failure;

/** @throws TypeError, RangeError */
export function checkWheneverHeld(work: unknown, options: WheneverHeldOptions, what: string): void {
  const { pauseMs, onError } = options;
  checkDrainOptions(options, what);
  if (pauseMs !== undefined) checkTimeout(pauseMs, 'pauseMs');
  if (typeof work !== 'function') throw new TypeError(`${what} requires a function`);
  if (onError !== undefined && typeof onError !== 'function')
    throw new TypeError('onError must be a function');
}

/**
 * Runs `work` whenever the resource is held, until `signal` aborts. Acquires again after a loss and after
 * `work` returns. It never runs `work` concurrently with itself, and releases only after `work` has finished.
 *
 * When `signal` aborts or a shutdown starts, `work` is signaled to stop while the hold is still valid. The
 * promise resolves when `work` finishes or is given up. In the second case, the hold is released when `work`
 * finishes.
 *
 * @throws the error thrown by `work`, unless `onError` is set; ClosedError; AuthError; SessionLostError if
 *   the context is bound to a single session; any error that `isFinal` matches
 */
export async function wheneverHeld<H extends Hold>(
  client: ClientContext,
  parts: WheneverHeldParts<H>,
  options: WheneverHeldOptions,
): Promise<void> {
  const { title, monitor, acquire, isFinal = () => false } = parts;
  const { signal, pauseMs = 1_000, drainTimeoutMs, onError } = options;
  const clientStop = parts.outlastsDrain ? client.closing : client.stopping;
  client.closing.throwIfAborted();
  if (signal?.aborted || clientStop.aborted) return;
  const { runtime } = client;
  const lifetime = Wait.start(runtime, { signal }, title);
  lifetime.abortOn(clientStop);
  whenAborted(lifetime.ended, () => lifetime.end()); // with `awaitsCallback`, this call may never return
  const drain = new CallbackDrain(client, lifetime.signal, { ...options, callbacks: 'endless' });
  /** The number of consecutive errors. */
  let failures = 0;
  const backOff = (minMs: number, failure?: Failure): Promise<void> => {
    const maxMs = Math.max(maxBackoffMs, minMs);
    const delayMs = restartDelayMs(runtime, failures, failure?.error, { minMs, maxMs, jitter: 'quarter' });
    failures++;
    if (failure) monitor.retrying(failure.error, delayMs);
    return sleep(runtime, delayMs, { signal: lifetime.signal });
  };
  try {
    while (true) {
      const hold = await acquire(lifetime.signal).catch((error: unknown) => {
        lifetime.signal.throwIfAborted();
        // CONFLICT means that another client removed the ticket. The next attempt creates a new one.
        if (isFinal(error) || !mayPass(client, error, 'CONFLICT')) throw error;
        return backOff(minBackoffMs, { error });
      });
      if (!hold) continue;
      const outcome = await runWhileHeld(client, hold, { ...parts, drainTimeoutMs, onError }, drain);
      if (typeof outcome === 'string') {
        failures = 0;
        await (outcome === 'done'
          ? sleep(runtime, pauseMs, { signal: lifetime.signal })
          : backOff(minBackoffMs));
        continue;
      }
      if (outcome.isFatal) throw outcome.error;
      await backOff(Math.max(pauseMs, minBackoffMs), outcome);
    }
  } catch (error) {
    if (!client.isShutdown(error) && (!signal?.aborted || error !== signal.reason)) throw error;
  } finally {
    lifetime.end();
  }
}

/** Runs the callback for one period of holding. Never rejects. */
async function runWhileHeld<H extends Hold>(
  client: ClientContext,
  hold: H,
  {
    title,
    work,
    awaitsCallback,
    onStopped,
    outlastsDrain,
    drainTimeoutMs,
    onError,
  }: WheneverHeldParts<H> & Pick<WheneverHeldOptions, 'drainTimeoutMs' | 'onError'>,
  drain: CallbackDrain,
): Promise<HoldOutcome> {
  let outcome: HoldOutcome = 'done';
  const callback = (): unknown => inOwnContext(() => work(hold));
  const givenUp = new Cancellation();
  const run = (task: Task): Promise<unknown> => {
    abortOn(givenUp, [task.givenUp]);
    giveUpAfterLoss(client, task, { signal: hold.stopped, cleanupMs: drainTimeoutMs });
    return hold.runAndRelease(callback, { stop: drain, defersRelease: true, needsNoProof: true });
  };
  const finished = drain
    .run(run, outlastsDrain ? undefined : title)
    .catch((error: unknown) => {
      const isDraining = drain.outlastsClose || client.isShutdown(drain.stopping.reason);
      const isExpected =
        isCausedByStop(error, hold) || (isDraining && isCausedByDrain(error, drain.stopping));
      // The loop continues, but nothing else would reveal that a healthy hold was given up.
      if (isExpected && isConclaveError(error, 'HOLD_LOST') && error.inDoubt)
        client.reporter.warn(
          `${title}: released ${hold.key}, because assertHeld() threw while the session was only in doubt. ` +
            'To keep the hold, catch errors whose inDoubt is true, and check again later.',
        );
      outcome = isExpected ? 'lost' : { error };
      // Rejected credentials are not the callback's fault, and the monitor reports them.
      if (isExpected || isAwaitingCredentials(error)) return;
      if (!onError) throw error;
      onError(error);
    })
    .catch((error: unknown) => {
      outcome = { error, isFatal: true };
    });
  try {
    await raceSignal(finished, drain.stopping);
  } catch {
    // A callback that outlasts the drain releases its hold when it returns.
    await drain.wait(Promise.race([finished, untilAborted(givenUp)]));
    onStopped?.();
    if (awaitsCallback) await finished;
  }
  return outcome;
}

/**
 * Checks whether the callback threw because it was signaled to stop or because it detected the loss of the
 * hold.
 */
function isCausedByStop(error: unknown, { key, signal }: Hold): boolean {
  // The loss of a different lock, acquired inside the callback, is an ordinary error.
  const isLoss = isConclaveError(error, 'HOLD_LOST', 'FENCED_OUT');
  if (isLoss && error.key === key) return true;
  if (!signal.aborted) return false;
  const { reason } = signal as { reason: unknown };
  if (error === reason) return true;
  if (!(error instanceof Error)) return false;
  if (error.name === 'AbortError') return true;
  // The same loss, as reported by something else that uses the session.
  const cause = reason instanceof Error ? reason.cause : undefined;
  return cause !== undefined && (error === cause || error.cause === cause);
}
