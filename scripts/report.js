// Reads vitest's JSON reports to count results and collect skip reasons.
import { readFileSync } from 'node:fs';

/** @typedef {{ passed: number, failed: number, skipped: number }} Tally */
/** @typedef {{ fullName: string, status: string, meta?: { skipReason?: string } }} TestResult */
/** @typedef {{ name: string, status: string, assertionResults: TestResult[] }} FileResult */
/** @typedef {{ testResults: FileResult[] }} Report */
/** @typedef {{ name: string, reason: string | undefined }} Skip */

/** A run that wrote no report counts as one failure. */
export const failedRun = Object.freeze({ passed: 0, failed: 1, skipped: 0 });

/**
 * @param {string} path
 * @returns {Report | undefined} undefined if the run exited before writing its report
 */
export function readReport(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'));
  } catch {
    return undefined;
  }
}

/**
 * Counts the results in a report. A file that failed outside its tests, such as in an import or a hook,
 * counts as one failure.
 *
 * @param {Report | undefined} report
 * @returns {Tally}
 */
export function tally(report) {
  if (report === undefined) return failedRun;
  return report.testResults.map(tallyFile).reduce(add, { passed: 0, failed: 0, skipped: 0 });
}

/** @param {FileResult} file @returns {Tally} */
function tallyFile(file) {
  const of = (/** @type {string} */ status) =>
    file.assertionResults.filter((t) => t.status === status).length;
  const passed = of('passed');
  const failed = of('failed');
  const skipped = file.assertionResults.length - passed - failed;
  return { passed, skipped, failed: file.status === 'failed' ? Math.max(failed, 1) : failed };
}

/** @param {Tally} a @param {Tally} b @returns {Tally} */
export function add(a, b) {
  return { passed: a.passed + b.passed, failed: a.failed + b.failed, skipped: a.skipped + b.skipped };
}

/**
 * Returns the reason why a run failed even though no test failed, or undefined if there is none.
 *
 * @param {Tally} sum
 * @param {boolean} exitedWell
 */
export function objection(sum, exitedWell) {
  if (sum.failed > 0) return undefined;
  if (!exitedWell) return 'an error occurred outside the tests (see above)';
  if (sum.passed === 0) return 'no tests ran';
  return undefined;
}

/** @param {Report | undefined} report @returns {Skip[]} */
export function skips(report) {
  return (report?.testResults ?? [])
    .flatMap((file) => file.assertionResults)
    .filter((test) => test.status !== 'passed' && test.status !== 'failed')
    .map((test) => ({ name: test.fullName, reason: test.meta?.skipReason }));
}

/**
 * Returns whether CI accepts this skip. A CI machine may lack root; any other skip would go unnoticed.
 *
 * @param {Skip} skip
 */
export function isExcused(skip) {
  return /\bneeds root\b/.test(skip.reason ?? '');
}

/** Formats the summary line that ends every run. @param {Tally} sum */
export function lastLine({ passed, failed, skipped }) {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`;
}
