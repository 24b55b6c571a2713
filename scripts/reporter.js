// A vitest reporter that prints the progress of a run. It also preserves the reason passed to `context.skip(reason)`,
// which the JSON report omits.
import { lastLine } from './report.js';

const intervalMs = 10_000;

/** @typedef {import('vitest/node').Reporter} Reporter */

/** @implements {Reporter} */
export default class ProgressReporter {
  #tests = { passed: 0, failed: 0, skipped: 0 };
  #finishedFiles = 0;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;

  /** @param {readonly import('vitest/node').TestSpecification[]} files */
  onTestRunStart(files) {
    const projects = [...new Set(files.map(({ project }) => project.name))].sort().join(', ');
    this.#timer = setInterval(() => {
      const progress = `${this.#finishedFiles} of ${files.length} files, ${lastLine(this.#tests)}`;
      console.log(`[${projects}] ${progress} (${Math.round(process.uptime())} s)`);
    }, intervalMs).unref();
  }

  /** @param {import('vitest/node').TestCase} test */
  onTestCaseResult(test) {
    const result = test.result();
    if (result.state !== 'pending') this.#tests[result.state]++;
    if (result.state === 'skipped') Object.assign(test.meta(), { skipReason: result.note });
  }

  onTestModuleEnd() {
    this.#finishedFiles++;
  }

  onTestRunEnd() {
    clearInterval(this.#timer);
  }
}
