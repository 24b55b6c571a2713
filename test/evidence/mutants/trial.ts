/**
 * The child process of a `Sandbox`. It applies edits to the copy in its working directory, runs tests, and
 * restores the copy.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { transformSync } from 'esbuild';
import { createVitest } from 'vitest/node';
import { applyEdit, type Edit } from './edit.js';
import { titlePattern } from './test-ids.js';

export interface Trial {
  readonly edits: readonly Edit[];
  /** Sources to recompile without edits, so that a control run differs from a mutant only by the edits. */
  readonly recompile?: readonly string[];
  readonly files: readonly string[];
  readonly ids: readonly string[];
  readonly testTimeoutMs: number;
}

export interface TrialResult {
  /** The tests that ran. A trial with edits stops at the first failure. */
  readonly tests: readonly { name: string; error: string | undefined; durationMs: number }[];
  /** Errors outside tests, such as a pattern that does not apply or a module that does not load. */
  readonly errors: readonly string[];
}

const vitest = await createVitest(
  { watch: false, reporters: [{}] },
  { plugins: [{ name: 'no-build', config: skipGlobalSetup }] },
);

process.on('message', (trial: Trial) => void run(trial).then((result) => process.send?.(result)));
process.on('disconnect', () => process.exit(1));
process.send?.('ready');

/** Disables the global setup, which would rebuild `dist`. */
function skipGlobalSetup(config: object): void {
  delete (config as { test: { globalSetup?: unknown } }).test.globalSetup;
}

async function run(trial: Trial): Promise<TrialResult> {
  const originals = new Map<string, string>();
  const replace = (path: string, text: string): void => {
    if (!originals.has(path)) originals.set(path, readFileSync(path, 'utf8'));
    write(path, text);
  };
  try {
    for (const edit of trial.edits) replace(edit.file, applyEdit(readFileSync(edit.file, 'utf8'), edit));
    for (const file of new Set([...trial.edits.map(({ file }) => file), ...(trial.recompile ?? [])]))
      if (existsSync(file))
        replace(file.replace(/^src(.*)\.ts$/, 'dist$1.js'), compile(readFileSync(file, 'utf8')));
    return await runTests(trial);
  } catch (error) {
    return { tests: [], errors: [String(error)] };
  } finally {
    for (const [path, text] of originals) write(path, text);
  }
}

function compile(source: string): string {
  const tsconfigRaw = { compilerOptions: { verbatimModuleSyntax: true } };
  return transformSync(source, { loader: 'ts', target: 'es2025', tsconfigRaw }).code;
}

function write(path: string, text: string): void {
  writeFileSync(path, text);
  vitest.invalidateFile(resolve(path));
}

async function runTests({ edits, files, ids, testTimeoutMs }: Trial): Promise<TrialResult> {
  const paths = files.map((file) => resolve(file));
  const bail = edits.length > 0 ? 1 : 0;
  for (const { config } of [vitest, ...vitest.projects])
    Object.assign(config, { bail, testTimeout: testTimeoutMs, maxWorkers: 1 });
  vitest.state.filesMap.clear(); // otherwise a file that fails to start keeps the result of the previous mutant
  vitest.setGlobalTestNamePattern(titlePattern(ids));
  const { testModules } = await vitest.runTestSpecifications(await vitest.globTestSpecifications(paths));
  const modules = testModules.filter(({ moduleId }) => paths.includes(moduleId));
  const tests = modules
    .flatMap(({ children }) => [...children.allTests('passed'), ...children.allTests('failed')])
    .map((test) => ({
      name: test.fullName.replaceAll(' > ', ' '),
      error: test.ok() ? undefined : (test.result().errors?.[0]?.message ?? 'failed'),
      durationMs: test.diagnostic()?.duration ?? 0,
    }));
  return { tests, errors: modules.flatMap((module) => module.errors().map(({ message }) => message)) };
}
