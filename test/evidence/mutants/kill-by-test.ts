import { availableParallelism } from 'node:os';
import { editsOf, type TestedMutant } from './mutant.js';
import { Sandbox } from './sandbox.js';
import { testFilesById, titlePattern } from './test-ids.js';
import type { TrialResult } from './trial.js';
import { controlFailure, isTimeout, type Verdict, verdictOf } from './verdict.js';

type FilesById = ReadonlyMap<string, readonly string[]>;

/** Runs the test of each mutant in a mutated copy of the checkout at `root`. */
export async function killByTest(
  mutants: readonly TestedMutant[],
  root: string,
  onVerdict: (mutant: TestedMutant, verdict: Verdict) => void,
): Promise<void> {
  const filesById = testFilesById(root);
  const count = Math.min(availableParallelism(), mutants.length);
  const sandboxes = Array.from({ length: count }, () => new Sandbox(root));
  process.once('exit', () => sandboxes.forEach((sandbox) => sandbox.close()));

  const control = await runControl(mutants, sandboxes, filesById);
  const pending = [...mutants];
  const work = async (sandbox: Sandbox): Promise<void> => {
    for (let mutant = pending.shift(); mutant; mutant = pending.shift())
      onVerdict(mutant, await test(mutant, sandbox, { control, filesById }));
    sandbox.close();
  };
  await Promise.all(sandboxes.map(work));
}

/** Runs the tests on the unmodified library, because a test that always fails would kill every mutant. */
async function runControl(
  mutants: readonly TestedMutant[],
  sandboxes: readonly Sandbox[],
  filesById: FilesById,
): Promise<TrialResult> {
  const ids = [...new Set(mutants.map(({ test }) => test))];
  const all = [...new Set(ids.flatMap((id) => filesById.get(id) ?? []))];
  const recompile = mutants.flatMap(sourcesOf);
  const results = await Promise.all(
    sandboxes.map(async (sandbox, index) => {
      const files = all.filter((_, position) => position % sandboxes.length === index);
      if (files.length === 0) return { tests: [], errors: [] };
      const result = await sandbox.run({ edits: [], recompile, files, ids, testTimeoutMs: 60_000 }, 900_000);
      return result ?? { tests: [], errors: ['a test hangs without any mutant'] };
    }),
  );
  return { tests: results.flatMap(({ tests }) => tests), errors: results.flatMap(({ errors }) => errors) };
}

async function test(
  mutant: TestedMutant,
  sandbox: Sandbox,
  { control, filesById }: { control: TrialResult; filesById: FilesById },
): Promise<Verdict> {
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
