import { type ChildProcess, fork } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Trial, TrialResult } from './trial.js';

const copied = [
  'src',
  'dist',
  'test',
  'bench',
  'examples',
  'scripts',
  'package.json',
  'tsconfig.json',
  'vitest.config.ts',
];

interface Copy {
  readonly folder: string;
  readonly child: ChildProcess;
}

/** Runs trials one at a time in a temporary copy of the project, so that a mutant never touches the checkout. */
export class Sandbox {
  readonly #root: string;
  #copy: Copy | undefined;

  constructor(root: string) {
    this.#root = root;
  }

  /**
   * @returns undefined if the trial exceeded `limitMs`, as an endless loop does
   * @throws Error if the sandbox's process exits
   */
  async run(trial: Trial, limitMs: number): Promise<TrialResult | undefined> {
    const { child } = this.#copy ?? (await this.#start());
    child.send(trial);
    let timer: NodeJS.Timeout | undefined;
    const limit = new Promise<undefined>((resolve) => (timer = setTimeout(resolve, limitMs, undefined)));
    const result = await Promise.race([nextMessage(child), limit]).finally(() => clearTimeout(timer));
    if (result === undefined) this.close();
    return result as TrialResult | undefined;
  }

  /** Kills the process and deletes the copy. The next trial creates both again. */
  close(): void {
    if (!this.#copy) return;
    const { folder, child } = this.#copy;
    this.#copy = undefined;
    try {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL'); // the group includes vitest's workers
    } catch {
      // It has already exited.
    }
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  }

  async #start(): Promise<Copy> {
    const folder = mkdtempSync(join(tmpdir(), 'conclave-mutants-'));
    for (const name of copied) cpSync(join(this.#root, name), join(folder, name), { recursive: true });
    // The modules replace the bundle, so that one rewritten file also reaches the tests' child processes.
    cpSync(join(this.#root, '.modules'), join(folder, 'dist'), { recursive: true });
    symlinkSync('dist', join(folder, '.modules'));
    symlinkSync(join(this.#root, 'node_modules'), join(folder, 'node_modules'));
    const child = fork(new URL('trial.js', import.meta.url), {
      cwd: folder,
      stdio: 'ignore',
      detached: true,
    });
    const copy = (this.#copy = { folder, child });
    await nextMessage(child);
    return copy;
  }
}

function nextMessage(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const onExit = (code: number | null, signal: string | null): void =>
      reject(new Error(`the process that runs the mutants exited with ${code ?? signal}`));
    child.once('exit', onExit).once('message', (message) => {
      child.off('exit', onExit);
      resolve(message);
    });
  });
}
