// Reads vitest's JSON reports to count results and collect skip reasons.
import { readFileSync } from 'node:fs';

/** @typedef {{ passed: number, failed: number, skipped: number }} Tally */
/** @typedef {{ fullName: string, status: string, meta?: { skipReason?: string } }} TestResult */
/** @typedef {{ name: string, status: string, assertionResults: TestResult[] }} FileResult */
/** @typedef {{ testResults: FileResult[] }} Report */

export const isCi = !['', '0', 'false'].includes(process.env['CI']?.toLowerCase() ?? '');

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
  const tests = testsOf(file);
  const of = (/** @type {string} */ status) => tests.filter((t) => outcome(t) === status).length;
  const passed = of('passed');
  const failed = of('failed');
  const skipped = tests.length - passed - failed;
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
export function failureReason(sum, exitedWell) {
  if (sum.failed > 0) return undefined;
  if (!exitedWell) return 'an error occurred outside the tests (see above)';
  if (sum.passed === 0) return 'no tests ran';
  return undefined;
}

/** @param {TestResult} test */
function isSkipped({ status }) {
  return status !== 'passed' && status !== 'failed';
}

/**
 * Omits the tests that `test/support/queue-format.ts` skipped on format 2, because they also run on format 1.
 *
 * @param {FileResult} file
 */
function testsOf({ assertionResults }) {
  return assertionResults.filter(({ meta }) => !meta?.skipReason?.startsWith('format 1 only: '));
}

/**
 * In CI, a skip would go unnoticed, so it counts as a failure. A CI machine may lack only root.
 *
 * @param {TestResult} test
 */
function outcome(test) {
  if (!isSkipped(test)) return test.status;
  return isCi && !/\bneeds root\b/.test(test.meta?.skipReason ?? '') ? 'failed' : 'skipped';
}

/** Prints the skipped tests, grouped by reason. @param {Report | undefined} report */
export function printSkips(report) {
  const skipped = (report?.testResults ?? []).flatMap(testsOf).filter(isSkipped);
  for (const reason of new Set(skipped.map(({ meta }) => meta?.skipReason))) {
    const names = skipped.filter(({ meta }) => meta?.skipReason === reason).map(({ fullName }) => fullName);
    const more = names.length > 5 ? [`and ${names.length - 5} more`] : [];
    console.log([`skipped, ${reason ?? 'no reason given'}:`, ...names.slice(0, 5), ...more].join('\n    '));
  }
  if (skipped.some((test) => outcome(test) === 'failed'))
    console.log('failed: CI accepts no reason for a skip except "needs root"');
}

/** Formats the summary line that ends every run. @param {Tally} sum */
export function lastLine({ passed, failed, skipped }) {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`;
}
