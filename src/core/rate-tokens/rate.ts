import { checkIntegerRange } from '../../base/numbers.js';
import { checkOptions, checkTimeout } from '../../base/wait.js';

/** A rate limit of at most `max` operations in any sliding window of `perMs` milliseconds. */
export interface Rate {
  readonly max: number;
  readonly perMs: number;
}

/**
 * A process reserves at most a fifth of the tokens at a time, for a fifth of the window, so that other
 * processes get their share.
 */
export const parts = 5;

const maxPerMs = 7 * 24 * 3_600_000;

/** @throws TypeError, RangeError */
export function checkRate(rate: Rate, what: string): Rate {
  checkOptions(rate, ['max', 'perMs'], what);
  const { max, perMs } = rate;
  checkIntegerRange(max, `${what}: max`);
  checkTimeout(perMs, `${what}: perMs`);
  if (perMs < 1 || perMs > maxPerMs)
    throw new RangeError(`${what}: perMs must be from 1 to ${maxPerMs} (one week), got ${perMs}`);
  return { max, perMs };
}

/** The owner of a ticket rewrites it when it gets its tokens, in every release. */
export function isWaitingForTokens({ version }: { readonly version: bigint }): boolean {
  return version === 1n;
}
