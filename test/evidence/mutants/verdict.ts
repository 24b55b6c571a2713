import type { TrialResult } from './trial.js';

export interface Verdict {
  readonly isKilled: boolean;
  readonly reason: string;
}

/**
 * Explains why a test proves nothing about its mutant, given its run on the unmodified library. Returns
 * undefined if it passed there.
 */
export function controlFailure({ tests, errors }: TrialResult): string | undefined {
  const failed = tests.find(({ error }) => error !== undefined);
  if (failed) return `its test fails without the mutant: ${failed.error}`;
  return tests.length === 0 ? ['its test did not run', ...errors].join(': ') : undefined;
}

export function isTimeout(result: TrialResult | undefined): boolean {
  return result?.tests.some(({ error }) => error?.includes('timed out in')) ?? true;
}

/** Only a test that fails or hangs kills a mutant. A mutant that does not apply or load has not been tested. */
export function verdictOf(result: TrialResult | undefined): Verdict {
  if (result === undefined) return { isKilled: true, reason: 'its test hangs' };
  const error = result.tests.find((test) => test.error !== undefined)?.error;
  if (error !== undefined) return { isKilled: true, reason: error };
  const [reason = result.tests.length > 0 ? 'its test passes' : 'its test did not run'] = result.errors;
  return { isKilled: false, reason };
}
