import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root, run } from './program.js';
import { runSnippetIn } from './snippet-runner.js';
import { snippetsOf } from './snippets.js';

export interface Tarball {
  readonly path: string;
  readonly files: readonly { readonly path: string }[];
}

/** An empty project into which the package is installed, as a user would do it. */
export class Consumer implements Disposable {
  readonly #temporary = mkdtempDisposableSync(join(tmpdir(), 'conclave-consumer-'));
  readonly folder: string = this.#temporary.path;

  /** Runs `npm install`, preferring npm's cache to the network. */
  async install(...args: readonly string[]): Promise<void> {
    const quietFlags = ['--prefer-offline', '--no-audit', '--no-fund'];
    // Without `--prefix`, npm searches the parent folders for a project.
    await this.run('npm', ['install', '--prefix', this.folder, ...quietFlags, ...args], 300_000);
  }

  /** Packs the package into this folder, using the existing `dist` from `npm run build`. */
  async pack(): Promise<Tarball> {
    const pack = ['pack', '--json', '--ignore-scripts', '--pack-destination', this.folder];
    const output = await run('npm', pack, { cwd: root, timeoutMs: 120_000 });
    const [packed] = JSON.parse(output) as [Omit<Tarball, 'path'> & { readonly filename: string }];
    return { ...packed, path: join(this.folder, packed.filename) };
  }

  /** @param more additional arguments for `npm install` */
  async installPacked(...more: readonly string[]): Promise<Tarball> {
    const tarball = await this.pack();
    await this.install('--ignore-scripts', tarball.path, ...more);
    return tarball;
  }

  write(name: string, text: string): void {
    writeFileSync(join(this.folder, name), text);
  }

  run(program: string, args: readonly string[], timeoutMs = 30_000): Promise<string> {
    return run(program, args, { cwd: this.folder, timeoutMs });
  }

  node(...args: readonly string[]): Promise<string> {
    return this.run(process.execPath, args);
  }

  /** Runs the README's first program. Rejects if it fails or its output differs from the README. */
  async runFirstProgram(): Promise<void> {
    const snippets = snippetsOf('README.md', readFileSync(join(root, 'README.md'), 'utf8'));
    const first = snippets.find(({ comments }) => comments.includes('first program'));
    if (first === undefined) throw new Error('README.md marks no snippet as <!-- first program -->');
    const code = first.code.replaceAll('http://127.0.0.1:2379', 'memory:');
    // No socket keeps this process alive, so it needs no SIGTERM.
    await runSnippetIn({ ...first, code, comments: [] }, { cwd: this.folder });
  }

  /** Runs `npx` with `--no`, so that a missing program is not downloaded. */
  npx(...args: readonly string[]): Promise<string> {
    return this.run('npx', ['--no', '--', ...args]);
  }

  remove(): void {
    this.#temporary.remove();
  }

  [Symbol.dispose](): void {
    this.remove();
  }
}
