// node scripts/test.js SUITE|PROJECT [vitest arguments]: runs tests. Its last line is `N passed, N failed`.
//
// Outside CI, the suite `test` runs its smoke tests on the dev server if etcd is missing. `--without-etcd` forces that.
import { spawn } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { delimiter, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { changedFiles, testFoldersOf } from './changed-tests.js';
import { ensureEtcd } from './installed-etcd.js';
import { add, failedRun, isCi, lastLine, failureReason, printSkips, readReport, tally } from './report.js';

const withoutEtcd = ['unit', 'isolated', 'realtime'];

/**
 * A suite is a set of projects of vitest.config.ts. A run that exceeds the limit is taken to hang, and is stopped.
 * @type {Record<string, { projects: string[], limitMinutes: number }>}
 */
const suites = {
  fast: { projects: withoutEtcd, limitMinutes: 10 },
  unit: { projects: withoutEtcd, limitMinutes: 20 },
  test: { projects: [...withoutEtcd, 'smoke'], limitMinutes: 20 },
  cluster: { projects: ['etcd', 'serial'], limitMinutes: 30 },
};

/** @typedef {{ exitedWell: boolean, hung: boolean }} Ending */

/**
 * @param {string[]} args
 * @param {number} limitMinutes
 * @returns {Promise<Ending>}
 */
function runVitest(args, limitMinutes) {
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

const [name = '', ...rest] = process.argv.slice(2);
const suite = suites[name] ?? { projects: [name], limitMinutes: 30 };
if (name === '') {
  console.error(`usage: node scripts/test.js ${Object.keys(suites).join('|')}|PROJECT [vitest arguments]`);
  process.exit(64);
}

process.chdir(fileURLToPath(new URL('..', import.meta.url)));
const hidesEtcd = suite.projects.includes('smoke') && rest.includes('--without-etcd');
const reportPath = `test-results/${hidesEtcd ? 'without-etcd' : name}.json`;
mkdirSync('test-results', { recursive: true });
rmSync(reportPath, { force: true });

const missingEtcd = name === 'test' && !hidesEtcd ? ensureEtcd() : undefined;
if (missingEtcd !== undefined && isCi) {
  console.log(`failed: CI is set, so the smoke tests need a real etcd. ${missingEtcd}`);
  console.log(lastLine(failedRun));
  process.exit(1);
}
const usesDevServer = hidesEtcd || missingEtcd !== undefined;
process.env['SMOKE_TEST_SERVER'] = usesDevServer ? 'dev' : 'etcd';
if (usesDevServer)
  process.env['PATH'] = [resolve('test/support/fixtures/without-etcd'), process.env['PATH']].join(delimiter);

const folders = name === 'fast' ? testFoldersOf(changedFiles()) : [];
if (folders.length > 0) console.log(`changed: ${folders.join(' ')}`);

const reporters = ['--reporter=minimal', '--reporter=./scripts/skip-reasons.js', '--reporter=json'];
const ending = await runVitest(
  [
    ...suite.projects.flatMap((project) => ['--project', project]),
    ...reporters,
    `--outputFile.json=${reportPath}`,
    ...folders,
    ...rest.filter((arg) => !hidesEtcd || arg !== '--without-etcd'),
  ],
  suite.limitMinutes,
);

const report = readReport(reportPath);
let sum = tally(report);
printSkips(report);
if (usesDevServer) reportDevServer(report);
if (missingEtcd !== undefined) console.log(missingEtcd);
const reason = ending.hung
  ? `still running after ${suite.limitMinutes} minutes`
  : failureReason(sum, ending.exitedWell);
if (reason !== undefined) {
  console.log(`failed: ${reason}`);
  sum = add(sum, { passed: 0, failed: sum.failed > 0 ? 0 : 1, skipped: 0 });
}
console.log(lastLine(sum));
process.exitCode = sum.failed > 0 ? 1 : 0;
