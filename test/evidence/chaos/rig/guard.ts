import { type ChildProcess, spawn } from 'node:child_process';

/**
 * Cleans up after this process exits for any reason. A shell holds a pipe to this process and runs a script
 * when the pipe closes. The shell does not receive signals from the terminal.
 */
export class Guard implements Disposable {
  readonly #shell: ChildProcess;

  /** @param args the script's positional parameters */
  constructor(script: string, args: readonly string[] = []) {
    this.#shell = spawn('sh', ['-c', `read -r line; ${script}`, 'sh', ...args], {
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
    });
    this.#shell.on('error', () => {}); // the guard is best effort
    this.#shell.unref();
  }

  /** Cancels the cleanup. Call this before a pid in the script can be reused. */
  [Symbol.dispose](): void {
    this.#shell.kill('SIGKILL');
  }
}
