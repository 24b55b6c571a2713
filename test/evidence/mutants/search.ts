import { execFile, fork } from 'node:child_process';
import { root } from '../../project/program.js';
import { applyEdits, type Edit } from './edit.js';
import type { Simulation, Test } from './mutant.js';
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

/** Runs a test with the edited library. @returns how many tests have that title, and how many of them failed */
export async function runTest(
  edits: readonly Edit[],
  { file, title }: Test,
): Promise<{ ran: number; failed: number }> {
  const env = {
    ...process.env,
    NODE_OPTIONS: `--import=${import.meta.resolve('./mutate.ts')}`,
    CONCLAVE_MUTANT: JSON.stringify(mutatedModules(edits)),
  };
  const args = [
    'node_modules/vitest/vitest.mjs',
    'run',
    '--project=unit',
    '--reporter=tap-flat',
    file,
    '-t',
    title,
  ];
  const stdout = await new Promise<string>((resolve) => {
    execFile(process.execPath, args, { cwd: root, env, timeout: timeoutMs }, (_, output) => resolve(output));
  });
  const results = stdout.split('\n').filter((line) => /^(?:not )?ok /.test(line) && line.includes(title));
  return { ran: results.length, failed: results.filter((line) => line.startsWith('not')).length };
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
