import { fork } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { transformSync } from 'esbuild';
import { applyEdits, type Edit } from './edit.js';
import type { Simulation } from './mutant.js';
import type { MutatedModules } from './mutate.js';

export interface Search extends Simulation {
  readonly firstSeed: number;
  readonly lastSeed: number;
}

export interface SearchResult {
  /** The first seed that violates the rule, if any. */
  readonly seed?: number;
  /** The violation, or the reason why none was found. */
  readonly what: string;
}

const worker = new URL('search-worker.js', import.meta.url);
const execArgv = [
  '--disable-warning=ConclaveWarning',
  '--import',
  new URL('mutate.js', import.meta.url).href,
];
/** This file runs in compiled form, under `.evidence` in the checkout. */
const checkout = new URL('../../../../', import.meta.url);
/** Only guards against a mutant that loops without advancing virtual time. */
const timeoutMs = 1_800_000;

/** Runs seeds in a process with the edited library. Rejects if an edit does not apply, or the process crashes or hangs. */
export function search(edits: readonly Edit[], task: Search): Promise<SearchResult> {
  return new Promise((resolve, reject) => {
    const env = { ...process.env, CONCLAVE_MUTANT: JSON.stringify(compile(edits)) };
    const child = fork(worker, { execArgv, env, timeout: timeoutMs, killSignal: 'SIGKILL' });
    const kill = (): void => void child.kill('SIGKILL');
    process.once('exit', kill);
    child.on('message', (result: SearchResult) => resolve(result));
    child.on('error', reject);
    child.on('close', (code, signal) => {
      process.off('exit', kill);
      const how = child.killed ? `timed out after ${timeoutMs} ms` : `exited with ${code ?? signal}`;
      reject(new Error(`the simulation process ${how}; check that the mutant still fits the code`));
    });
    child.send(task);
  });
}

/** Compiles in this process, so that the process of a mutant need not load a compiler. */
function compile(edits: readonly Edit[]): MutatedModules {
  const sources = applyEdits(edits, (file) => readFileSync(new URL(file, checkout), 'utf8'));
  const tsconfigRaw = { compilerOptions: { verbatimModuleSyntax: true } };
  return Object.fromEntries(
    [...sources].map(([file, source]) => [
      new URL(file.replace(/^src(.*)\.ts$/, '.modules$1.js'), checkout).href,
      transformSync(source, { loader: 'ts', target: 'es2025', tsconfigRaw }).code,
    ]),
  );
}
