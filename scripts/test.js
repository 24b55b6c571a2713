// `npm test [-- PATH...] [vitest options]` runs the quick tests, or all tests of `.ci/run` whose path contains a PATH.
// `--project NAME` selects projects of vitest.config.ts instead. The last line is `N passed, N failed`.
//
// Outside CI, if etcd is missing, the smoke tests run on the dev server. `--without-etcd` forces that.
import { spawn } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { delimiter, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { ensureEtcd } from './installed-etcd.js';
import { add, failedRun, isCi, lastLine, failureReason, printSkips, readReport, tally } from './report.js';

const quick = ['unit', 'isolated', 'smoke', ...(process.platform === 'win32' ? ['windows-only'] : [])];
const slow = ['slow', 'realtime'];
const cluster = ['etcd', 'serial'];
/** A run that exceeds this limit is taken to hang, and is stopped. */
const limitMinutes = 45;

/** @typedef {{ exitedWell: boolean, hung: boolean }} Ending */

/**
 * @param {string[]} args
 * @returns {Promise<Ending>}
 */
function runVitest(args) {
  const vitest = 'node_modules/vitest/vitest.mjs';
  let hung = false;
  const child = spawn(process.execPath, [vitest, 'run', ...args], {
    stdio: ['ignore', 'inherit', 'inherit'],
  });
  const stop = setTimeout(() => {
    hung = true;
    child.kill('SIGTERM');
    setTimeout(() => child.kill('SIGKILL'), 5_000).unref();
  }, limitMinutes * 60_000);
  return new Promise((resolve) => {
    child.on('close', (code) => {
      clearTimeout(stop);
      resolve({ exitedWell: code === 0, hung });
    });
  });
}

/** @param {import('./report.js').Report | undefined} report */
function reportDevServer(report) {
  const testResults = report?.testResults.filter((file) => file.name.includes('.smoke.cluster.')) ?? [];
  const { passed, failed } = tally({ testResults });
  console.log(
    `Skipped testing against a real etcd: ${passed + failed} smoke tests ran on the dev server instead.`,
  );
}

const hidesEtcd = process.argv.includes('--without-etcd');
const args = process.argv.slice(2).filter((arg) => arg !== '--without-etcd');
const {
  values: { project: named },
  positionals: paths,
} = parseArgs({
  args,
  options: {
    project: { type: 'string', multiple: true },
    testNamePattern: { type: 'string', short: 't' },
    reporter: { type: 'string' },
  },
  strict: false,
});
const hasPath = paths.length > 0;

process.chdir(join(import.meta.dirname, '..'));
const reportPath = `test-results/${hidesEtcd ? 'without-etcd' : (named?.join('-') ?? 'test')}.json`;
mkdirSync('test-results', { recursive: true });
rmSync(reportPath, { force: true });

const missingEtcd = !named && !hidesEtcd ? ensureEtcd() : undefined;
if (missingEtcd !== undefined && isCi) {
  console.log(`failed: CI is set, so the smoke tests need a real etcd. ${missingEtcd}`);
  console.log(lastLine(failedRun));
  process.exit(1);
}
const usesDevServer = hidesEtcd || missingEtcd !== undefined;
process.env['SMOKE_TEST_SERVER'] = usesDevServer ? 'dev' : 'etcd';
if (usesDevServer)
  process.env['PATH'] = [resolve('test/support/fixtures/without-etcd'), process.env['PATH']].join(delimiter);

const projects = hasPath ? [...quick, ...slow, ...(usesDevServer ? [] : cluster)] : quick;
const reporters = ['--reporter=minimal', '--reporter=./scripts/reporter.js', '--reporter=json'];
const ending = await runVitest([
  ...(named ? [] : projects.map((project) => `--project=${project}`)),
  ...reporters,
  `--outputFile.json=${reportPath}`,
  ...args,
]);

const report = readReport(reportPath);
let sum = tally(report);
printSkips(report);
if (usesDevServer) reportDevServer(report);
if (usesDevServer && hasPath) console.log('Cluster tests did not run, because they need a real etcd.');
if (missingEtcd !== undefined) console.log(missingEtcd);
const reason = ending.hung
  ? `still running after ${limitMinutes} minutes`
  : failureReason(sum, ending.exitedWell);
if (reason !== undefined) {
  console.log(`failed: ${reason}`);
  sum = add(sum, { passed: 0, failed: sum.failed > 0 ? 0 : 1, skipped: 0 });
}
console.log(lastLine(sum));
process.exitCode = sum.failed > 0 ? 1 : 0;
