import { checkOptions, checkTimeout, type WaitOptions } from '../base/wait.js';

export interface AcquireOptions extends WaitOptions {
  /**
   * How long the lock may be held, in milliseconds from the grant. At the limit, the hold is lost, together with
   * any reentrant holds, and `signal` aborts. The next holder gets the lock when the callback ends or the hold is
   * released, and at the latest after the session's safety margin (3 s by default). This process enforces the
   * limit, so it cannot do that while its event loop is blocked.
   *
   * @default Infinity
   */
  readonly maxHoldMs?: number | undefined;
}

export type TryAcquireOptions = Omit<AcquireOptions, 'timeoutMs'>;

export const tryAcquireOptions: readonly (keyof TryAcquireOptions)[] = ['signal', 'maxHoldMs'];
export const acquireOptions: readonly (keyof AcquireOptions)[] = ['timeoutMs', ...tryAcquireOptions];

export interface ReentrantOptions {
  /**
   * Lets a `run` callback reacquire a lock that it already holds, with the same names and in the same mode.
   * The nested hold has the same key and fencing token, and the lock is released when both holds are
   * released. By default, reacquiring throws `AlreadyHeldError`, because it is usually a mistake.
   *
   * The callback is recognized by its async context. Unrelated code that inherits that context, for example
   * through a shared task queue, would run beside the holder. See `ignoreEnclosingHolds`.
   *
   * @default false
   */
  readonly reentrant?: boolean | undefined;
}

export interface LockOptions extends ReentrantOptions {
  /**
   * How long the next holder waits after the previous holder crashed or lost its hold, in milliseconds. It does not
   * apply after a normal release. Use it for resources that cannot check a fencing token, to give the crashed
   * holder's in-flight requests time to arrive. Every client that uses the lock must set it to the same value,
   * or the shortest applies. The delay starts with the first attempt to acquire the lock after the crash,
   * including a `tryAcquire`.
   *
   * This is best effort: a request that is delayed for longer still gets through. Only a checked fencing
   * token prevents that.
   *
   * @default no delay
   */
  readonly lockDelayMs?: number | undefined;
}

/** @throws TypeError, RangeError */
export function checkLockOptions(options: LockOptions, title: string): LockOptions {
  checkOptions(options, ['lockDelayMs', 'reentrant'], title);
  checkReentrant(options, title);
  if (options.lockDelayMs !== undefined && checkTimeout(options.lockDelayMs, 'lockDelayMs') === Infinity) {
    throw new RangeError('lockDelayMs must be finite');
  }
  return options;
}

export function checkReentrant({ reentrant }: ReentrantOptions, title: string): void {
  if (reentrant !== undefined && typeof reentrant !== 'boolean') {
    throw new TypeError(`${title}: reentrant must be true or false`);
  }
}
