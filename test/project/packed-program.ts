import { readFileSync, symlinkSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { ConclaveProgram } from '../cli/conclave-program.js';
import { Consumer } from './consumer.js';
import { root } from './program.js';
import { snippetsOf } from './snippets.js';

/** Runs any number of instances of a manual page's program, in an empty folder with the packed package. */
export class PackedProgram implements AsyncDisposable {
  readonly #consumer = new Consumer();
  readonly #running: ConclaveProgram[] = [];

  constructor(page: string, endpoint: string, sessionTtlMs = 3_000) {
    const snippets = snippetsOf(page, readFileSync(join(root, page), 'utf8'));
    const { code } = snippets.find(({ language }) => language === 'js')!;
    const usual = "'http://127.0.0.1:2379'";
    if (!code.includes(usual)) throw new Error(`${page} does not connect to ${usual}`);
    this.#consumer.write(
      'main.mjs',
      code.replace(usual, `{ endpoints: ['${endpoint}'], sessionTtlMs: ${sessionTtlMs} }`),
    );
  }

  /** @param other the folder of an additional package that the program needs */
  async install(other: string): Promise<void> {
    const { folder } = this.#consumer;
    await this.#consumer.installPacked();
    symlinkSync(other, join(folder, 'node_modules', basename(other)));
  }

  start(env: Readonly<Record<string, string>>): ConclaveProgram {
    const started = new ConclaveProgram([], env, relative(root, join(this.#consumer.folder, 'main.mjs')));
    this.#running.push(started);
    return started;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#running.map((program) => program[Symbol.asyncDispose]()));
    this.#consumer.remove();
  }
}
