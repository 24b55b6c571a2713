import { fork } from 'node:child_process';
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

const worker = new URL('search-worker.ts', import.meta.url);
const execArgv = ['--disable-warning=ConclaveWarning', '--import', import.meta.resolve('./mutate.ts')];
/** Only guards against a mutant that loops without advancing virtual time. */
const timeoutMs = 1_800_000;

/** Runs seeds in a process with the edited library. Rejects if an edit does not apply, or the process crashes or hangs. */
export function search(edits: readonly Edit[], task: Search): Promise<SearchResult> {
  return new Promise((resolve, reject) => {
    const env = { ...process.env, CONCLAVE_MUTANT: JSON.stringify(mutatedModules(edits)) };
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

function mutatedModules(edits: readonly Edit[]): MutatedModules {
  const urlOf = (file: string): string =>
    import.meta.resolve(file.replace(/^src(.*)\.ts$/, '../../../.modules$1.js'));
  return Object.fromEntries(
    applyEdits(edits)
      .entries()
      .map(([file, source]) => [urlOf(file), source]),
  );
}
