// Usage: node scripts/summary.js [--status N] REPORT.json...
//
// Prints one summary line for several test runs. N is their exit status. If it is nonzero and no report
// contains a failure, it counts as one failure.
import { parseArgs } from 'node:util';
import { add, lastLine, failureReason, readReport, tally } from './report.js';

const { values, positionals } = parseArgs({
  options: { status: { type: 'string', default: '0' } },
  allowPositionals: true,
});
let sum = positionals
  .map((path) => tally(readReport(path)))
  .reduce(add, { passed: 0, failed: 0, skipped: 0 });
const reason = failureReason(sum, values.status === '0');
if (reason !== undefined) {
  console.log(`failed: ${reason}`);
  sum = add(sum, { passed: 0, failed: 1, skipped: 0 });
}
console.log(lastLine(sum));
process.exitCode = sum.failed > 0 ? 1 : 0;
