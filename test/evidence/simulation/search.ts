import { fork } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { transformSync } from 'esbuild';
import type { Found, Search } from './mutant-worker.js';
import type { MutatedModules } from './mutation-hooks.js';
import { applyEdit, editsOf, type SimulatedMutant } from '../mutants/mutant.js';

const worker = fileURLToPath(new URL('mutant-worker.js', import.meta.url));
const preload = new URL('mutate.js', import.meta.url).href;
/** This file runs in compiled form, under `.evidence` in the checkout. */
const compiled = new URL('../../../', import.meta.url);
const checkout = new URL('../', compiled);

export interface SearchOptions {
  readonly firstSeed: number;
  readonly lastSeed: number;
  readonly limitMs: number;
  /** @default any violation that does not indicate a stale mutant */
  readonly rule?: string;
}

/**
 * Runs seeds in a process with the mutated library until one kills the mutant. Returns an empty result on
 * timeout.
 */
export function search(mutant: SimulatedMutant, { limitMs, ...seeds }: SearchOptions): Promise<Found> {
  return new Promise((resolve, reject) => {
    const env = { ...process.env, CONCLAVE_MUTANT: JSON.stringify(compile(mutant)) };
    const child = fork(worker, { execArgv: [...process.execArgv, '--import', preload], env });
    const limit = setTimeout(() => {
      child.kill('SIGKILL');
      console.log(`${mutant.name}: still running after ${limitMs} ms`);
      resolve({});
    }, limitMs);
    child.on('message', (found: Found) => resolve(found));
    child.on('error', reject);
    child.on('exit', (code) => {
      clearTimeout(limit);
      reject(new Error(`the process of a mutant ended with ${code} before it said anything`));
    });
    const { workload, size } = mutant.simulation;
    const task: Search = { workload, size, ...seeds };
    child.send(task);
  });
}

/** Compiles in this process, so that the process of a mutant need not load a compiler. */
function compile(mutant: SimulatedMutant): MutatedModules {
  const sources = new Map<string, string>();
  for (const edit of editsOf(mutant)) {
    const source = sources.get(edit.file) ?? readFileSync(new URL(edit.file, checkout), 'utf8');
    sources.set(edit.file, applyEdit(source, edit));
  }
  const tsconfigRaw = { compilerOptions: { verbatimModuleSyntax: true } };
  return Object.fromEntries(
    [...sources].map(([file, source]) => [
      new URL(file.replace(/\.ts$/, '.js'), compiled).href,
      transformSync(source, { loader: 'ts', target: 'es2022', tsconfigRaw }).code,
    ]),
  );
}

/** Calls `work` for each mutant, two at a time. */
export async function eachMutant(
  mutants: readonly SimulatedMutant[],
  work: (mutant: SimulatedMutant) => Promise<void>,
): Promise<void> {
  const waiting = [...mutants];
  const workAll = async (): Promise<void> => {
    for (let mutant = waiting.shift(); mutant; mutant = waiting.shift()) await work(mutant);
  };
  await Promise.all([workAll(), workAll()]);
}
