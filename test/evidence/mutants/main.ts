/**
 * `npm run test:mutants [-- FILTER...]`: applies one mutant at a time to a copy of the library and expects its test to fail.
 *
 * A filter is a test id, or part of a mutant's name or source path. `--verbose` prints what killed each mutant.
 */
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { argumentsOf } from '../../project/arguments.js';
import { type Check, writeReport } from '../simulation/check.js';
import { editsOf, type TestedMutant } from './mutant.js';
import { testedMutants } from './mutants.js';
import { Sandbox } from './sandbox.js';
import { testFilesById, titlePattern } from './test-ids.js';
import type { TrialResult } from './trial.js';
import { controlFailure, isTimeout, type Verdict, verdictOf } from './verdict.js';

/** The root of the checkout. This file runs from its compiled copy in `.evidence`. */
const root = fileURLToPath(new URL('../../../../', import.meta.url));
const { values, positionals: filters } = argumentsOf({
  options: { verbose: { type: 'boolean', default: false } },
  allowPositionals: true,
});
const chosen = testedMutants.filter(
  ({ name, file, test }) =>
    filters.length === 0 ||
    filters.some((each) => test === each || name.includes(each) || file.includes(each)),
);
if (chosen.length === 0) {
  console.error(`no mutant matches ${filters.join(', ')}: pass a test id, or part of a name or source path`);
  process.exit(64);
}

const filesById = testFilesById(root);
const count = Math.min(availableParallelism(), chosen.length);
const sandboxes = Array.from({ length: count }, () => new Sandbox(root));
process.once('exit', () => sandboxes.forEach((sandbox) => sandbox.close()));
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

const control = await runControl();
const checks: Check[] = [];
const pending = [...chosen];
await Promise.all(sandboxes.map(work));
writeReport(`${root}test-results/mutants.json`, checks);
const failed = checks.filter(({ state }) => state === 'failed').length;
console.log(`${checks.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);

/** Runs the tests on the unmodified library, because a test that always fails would kill every mutant. */
async function runControl(): Promise<TrialResult> {
  const ids = [...new Set(chosen.map(({ test }) => test))];
  const all = [...new Set(ids.flatMap((id) => filesById.get(id) ?? []))];
  const recompile = chosen.flatMap(sourcesOf);
  const results = await Promise.all(
    sandboxes.map(async (sandbox, index) => {
      const files = all.filter((_, position) => position % count === index);
      if (files.length === 0) return { tests: [], errors: [] };
      const result = await sandbox.run({ edits: [], recompile, files, ids, testTimeoutMs: 60_000 }, 900_000);
      return result ?? { tests: [], errors: ['a test hangs without any mutant'] };
    }),
  );
  return { tests: results.flatMap(({ tests }) => tests), errors: results.flatMap(({ errors }) => errors) };
}

async function work(sandbox: Sandbox): Promise<void> {
  for (let mutant = pending.shift(); mutant; mutant = pending.shift()) {
    const startedAt = performance.now();
    const { isKilled, reason } = await test(mutant, sandbox);
    const label = `${mutant.name} (#${mutant.test}, ${Math.round(performance.now() - startedAt)} ms)`;
    if (!isKilled) console.log(`NOT KILLED ${label}: ${reason}`);
    else if (values.verbose) console.log(`killed ${label}: ${reason.split('\n')[0]?.slice(0, 100)}`);
    checks.push({ name: mutant.name, state: isKilled ? 'passed' : 'failed' });
  }
}

async function test(mutant: TestedMutant, sandbox: Sandbox): Promise<Verdict> {
  const ids = [mutant.test];
  const pattern = titlePattern(ids);
  const tests = control.tests.filter(({ name }) => pattern.test(name));
  const reason = controlFailure({ tests, errors: control.errors });
  if (reason !== undefined) return { isKilled: false, reason };
  // Many mutants make a test wait forever, so a fixed timeout would be either slow or too short for the slowest test.
  const durations = tests.map(({ durationMs }) => durationMs);
  const testTimeoutMs = Math.ceil(2_000 + 5 * Math.max(...durations));
  const limitMs = 20_000 + testTimeoutMs + 5 * durations.reduce((sum, each) => sum + each);
  const files = filesById.get(mutant.test) ?? [];
  const trial = { edits: editsOf(mutant), files, ids, testTimeoutMs };
  const result = await sandbox.run(trial, limitMs);
  if (!isTimeout(result)) return verdictOf(result);
  // A busy machine also causes timeouts. A timeout counts only if the test meets the same limits without the
  // mutant.
  const unchanged = await sandbox.run({ ...trial, edits: [], recompile: sourcesOf(mutant) }, limitMs);
  if (unchanged && controlFailure(unchanged) === undefined) return verdictOf(result);
  return verdictOf(await sandbox.run({ ...trial, testTimeoutMs: 60_000 }, 120_000));
}

function sourcesOf(mutant: TestedMutant): string[] {
  return editsOf(mutant).map(({ file }) => file);
}
