import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

/** The result of one check in the summary of a run. */
export interface Check {
  readonly name: string;
  readonly state: 'passed' | 'failed' | 'skipped';
  /** The counts or measurements. */
  readonly figures?: string;
  /** The reason why the check was skipped. */
  readonly reason?: string;
}

/** Unless `isVerbose` is set, only failures are printed in detail. */
export const output = { isVerbose: false };

const marks = { passed: 'ok     ', failed: 'FAILED ', skipped: 'skipped' };

/** Prints a check if it failed, or if the output is verbose. */
export function printCheck(check: Check): Check {
  const { name, state, figures, reason } = check;
  const parts = [`${marks[state]} ${name}`, figures, reason].filter(
    (part) => part !== undefined && part !== '',
  );
  if (output.isVerbose || state === 'failed') console.log(parts.join(': '));
  return check;
}

/** Returns, for example, "12 passed, 1 failed". */
function countsOf(checks: readonly Check[]): string {
  const counts = (['passed', 'failed', 'skipped'] as const).flatMap((state) => {
    const { length } = checks.filter((each) => each.state === state);
    return length > 0 ? [`${length} ${state}`] : [];
  });
  return counts.join(', ') || 'no checks';
}

/** Returns the summary line for one part of the run. */
export function summaryOf(name: string, checks: readonly Check[], seconds: number): string {
  const mark = checks.some(({ state }) => state === 'failed') ? marks.failed : marks.passed;
  return `${mark} ${name}: ${countsOf(checks)} (${Math.round(seconds)} s)`;
}

/** @param passed whether the check passed */
export function check(name: string, passed: boolean, figures?: string): Check {
  return printCheck({ name, state: passed ? 'passed' : 'failed', ...(figures !== undefined && { figures }) });
}

/** Writes the checks in the format of a Vitest report, so that one tool can summarize all suites. */
export function writeReport(path: string, checks: readonly Check[]): void {
  const assertionResults = checks.map(({ name, state, reason }) => ({
    fullName: name,
    status: state,
    meta: reason === undefined ? {} : { skipReason: reason },
  }));
  const status = checks.some(({ state }) => state === 'failed') ? 'failed' : 'passed';
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, JSON.stringify({ testResults: [{ status, assertionResults }] }));
}
