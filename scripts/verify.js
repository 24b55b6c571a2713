// Runs the checks that `.ci/run` leaves out. A failing part does not stop the others. The last line is
// `N passed, N failed`.
import { spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { add, lastLine, failureReason, printSkips, readReport, tally } from './report.js';

const etcd = 'node scripts/ensure-etcd.js';
const newerEtcd = 'node scripts/build-etcd.js';
const chaosTools = 'node scripts/ensure-chaos-tools.js';
const promtool = 'node scripts/ensure-promtool.js';
const chromium = 'node scripts/ensure-chromium.js';

/**
 * A part installs what it needs, so that it can run alone.
 *
 * @typedef {object} Part
 * @property {string[]} setup
 * @property {string} [command] by default, runs the project of vitest.config.ts that has the part's name
 * @property {string} [report] the file that the command writes to `test-results`, by default named after the part
 */

/** @type {Map<string, Part>} */
const parts = new Map([
  ['without-etcd', { setup: [], command: 'node scripts/test.js --project=smoke --without-etcd' }],
  ['site', { setup: [chromium, 'npm run docs'] }],
  ['dashboard', { setup: [etcd, chromium] }],
  ['etcd-versions', { setup: [etcd, newerEtcd] }],
  ['interop', { setup: [etcd, newerEtcd] }],
  ['released', { setup: [etcd] }],
  ['migration', { setup: [etcd, 'node scripts/ensure-postgres.js', 'node scripts/ensure-redis.js'] }],
  ['proxies', { setup: [etcd, newerEtcd, 'node scripts/ensure-proxies.js'] }],
  ['runtimes', { setup: [etcd] }],
  ['windows', { setup: [etcd, 'node scripts/ensure-wine.js'] }],
  ['deploy', { setup: [etcd, newerEtcd, chaosTools, promtool] }],
  ['drill', { setup: [etcd, newerEtcd, promtool] }],
  ['bench', { setup: [etcd, newerEtcd, 'node scripts/ensure-postgres.js', 'node scripts/ensure-redis.js'] }],
  ['chaos-rig', { setup: [etcd, newerEtcd, chaosTools] }],
  ['queue-format-2', { setup: [etcd] }],
  ['full-size', { setup: [etcd] }],
  ['simulation', { setup: [chaosTools], command: 'npm run simulate --', report: 'simulate' }],
  ['mutants', { setup: [], command: 'node --no-warnings scripts/evidence.js mutants' }],
]);

const usage = `Usage:
  npm run verify                     runs all parts
  npm run verify -- PART...          runs some parts
  npm run verify -- PART FILTER...   runs some checks of one part, as in "mutants src/lock"

Parts: ${[...parts.keys()].join(', ')}`;

/**
 * @param {string} command
 * @param {string[]} filters
 */
function succeeds(command, filters = []) {
  const [program = '', ...args] = [...command.split(' '), ...filters];
  console.log(`\n== ${program} ${args.join(' ')}`);
  const { status, error } = spawnSync(program, args, { stdio: ['ignore', 'inherit', 'inherit'] });
  if (error) console.error(error.message);
  return status === 0;
}

/**
 * @param {string} name
 * @param {Part} part
 * @param {string[]} filters
 */
function runPart(
  name,
  { setup, command = `node scripts/test.js --project=${name}`, report = name },
  filters,
) {
  const started = Date.now();
  const reportPath = `test-results/${report}.json`;
  rmSync(reportPath, { force: true });
  const exitedWell = setup.every((step) => succeeds(step)) && succeeds(command, filters);
  const tests = readReport(reportPath);
  const counted = tally(tests);
  const sum = failureReason(counted, exitedWell) === undefined ? counted : { ...counted, failed: 1 };
  return { name, tests, sum, seconds: Math.round((Date.now() - started) / 1_000) };
}

const args = process.argv.slice(2);
if (args.includes('--help')) {
  console.log(usage);
  process.exit(0);
}
const firstFilter = args.findIndex((arg) => !parts.has(arg));
const filters = firstFilter === -1 ? [] : args.splice(firstFilter);
if (filters.length > 0 && (args.length !== 1 || filters.some((arg) => parts.has(arg)))) {
  console.error(
    `"${filters[0]}" is not a part. To use it as a filter, name exactly one part, before it.\n\n${usage}`,
  );
  process.exit(64);
}

process.chdir(join(import.meta.dirname, '..'));
process.env['SITE_URL'] = 'http://localhost/conclave'; // GitHub Pages serves the site below a path, too
const results = [...parts]
  .filter(([name]) => args.length === 0 || args.includes(name))
  .map(([name, part]) => runPart(name, part, filters));

console.log();
for (const { tests } of results) printSkips(tests);
for (const { name, sum, seconds } of results) console.log(`${name}: ${lastLine(sum)} (${seconds} s)`);
const total = results.map(({ sum }) => sum).reduce(add);
console.log(lastLine(total));
process.exitCode = total.failed > 0 ? 1 : 0;
