import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { root } from '../project/program.js';
import { until } from './conclave-program.js';

/** A pseudo-terminal that runs `conclave COMMAND`. */
export class Terminal implements AsyncDisposable {
  readonly #script: ChildProcess;
  /** Resolves with the exit status. */
  readonly ended: Promise<unknown>;
  shown = '';

  /** @param columns the width, which is 0 for a pseudo-terminal whose size was never set */
  constructor(command: string, endpoints: readonly string[], columns = 0) {
    // Without `exec`, some shells stay alive and also report the Ctrl-C.
    const conclave = `exec "${process.execPath}" "${join(root, 'dist/cli/main.js')}" ${command}`;
    this.#script = spawn('script', ['-qec', `stty cols ${columns}; ${conclave}`, '/dev/null'], {
      env: { ...process.env, CONCLAVE_ENDPOINTS: endpoints.join(',') },
    });
    this.#script.stdout?.setEncoding('utf8').on('data', (text: string) => (this.shown += text));
    this.ended = once(this.#script, 'close').then(([status]) => status as unknown);
  }

  type(keys: string): void {
    this.#script.stdin?.write(keys);
  }

  async shows(text: string): Promise<void> {
    await until(() => this.shown.includes(text), `shows ${text}`);
  }

  /** Closes the terminal without first signaling its process, as a dropped connection does. */
  async hangUp(): Promise<void> {
    this.#script.kill('SIGKILL');
    await this.ended;
  }

  /** Closes the terminal. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#script.kill();
    await this.ended;
  }
}
