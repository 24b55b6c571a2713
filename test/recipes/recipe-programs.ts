import { cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { basename, join, relative } from 'node:path';
import { ConclaveProgram, until } from '../cli/conclave-program.js';
import { programFolder, root } from '../project/program.js';
import { asJavaScript } from '../project/snippet-runner.js';
import { type Snippet, snippetsOf } from '../project/snippets.js';
import { guardMs } from '../support/rig/timeouts.js';

interface Environment {
  readonly endpoint: string;

  /** A folder with the additional packages that the programs need. */
  readonly packages?: string;
}

/** Every program gets this TTL, which outlasts any stall of the machine. */
const longTtl = 'sessionTtlMs: 60000';

/** Returns the `changes` for a process whose session is meant to expire. */
export function withTtl(ttlMs: number): Readonly<Record<string, string>> {
  return { [longTtl]: `sessionTtlMs: ${ttlMs}` };
}

/** Replaces a program's delay, so that the test decides when it ends, by writing to stdin. */
export const delayEndedByStdin = "new Promise((resolve) => process.stdin.once('data', resolve))";

/** Applies text replacements to a program, and throws if one of them does not match. */
export function edited(code: string, changes: Readonly<Record<string, string>>): string {
  return Object.entries(changes).reduce((changed, [from, to]) => {
    if (!changed.includes(from)) throw new Error(`the program does not contain ${from}`);
    return changed.replace(from, to);
  }, code);
}

/** Waits until a server has stopped listening. */
export function untilRefused(url: string): Promise<void> {
  const { hostname, port } = new URL(url);
  const isRefused = (): Promise<boolean> =>
    new Promise((resolve) => {
      const socket = createConnection(Number(port), hostname, () => {
        socket.destroy();
        resolve(false);
      });
      socket.on('error', () => resolve(true));
    });
  return until(isRefused, `${url} refuses connections`);
}

/** A preload script that prints the port on which the program's server listens. */
const reportPort = `import { Server } from 'node:net';
  const { listen } = Server.prototype;
  Server.prototype.listen = function (...args) {
    this.once('listening', () => console.log('listens on port ' + this.address().port));
    return listen.apply(this, args);
  };`;

interface Service {
  readonly program: ConclaveProgram;
  readonly url: string;
}

/** Runs the applications in the manual's recipes against the test's etcd. */
export class RecipePrograms implements AsyncDisposable {
  readonly #folder = programFolder();
  readonly #environment: Environment;
  readonly #running: ConclaveProgram[] = [];

  constructor(environment: Environment) {
    this.#environment = environment;
    if (environment.packages === undefined) return;
    symlinkSync(join(environment.packages, 'node_modules'), join(this.#folder, 'node_modules'));
    // Copy the package, so that it resolves its peer dependencies from these packages, as an installed copy
    // would.
    for (const part of ['package.json', 'dist'])
      cpSync(join(root, part), join(this.#folder, part), { recursive: true });
  }

  /**
   * @param program a page in docs/recipes or a path below docs, plus the block number if the page has
   *   several: `guide/shutdown#2`
   * @param changes text replacements to apply to the program
   */
  start(
    program: string,
    env: Readonly<Record<string, string>> = {},
    changes: Readonly<Record<string, string>> = {},
    ...args: readonly string[]
  ): ConclaveProgram {
    // Use one file per process. A starting process could otherwise read an empty file while it is being
    // rewritten.
    const path = join(this.#folder, `${basename(program)}-${this.#running.length}.mjs`);
    writeFileSync(path, this.#code(program, changes));
    const started = new ConclaveProgram(args, env, relative(root, path));
    this.#running.push(started);
    return started;
  }

  /**
   * Starts a server program, and resolves when it listens. The OS chooses the port, because a port chosen in
   * advance may be taken by then.
   */
  async serve(name: string, changes: Readonly<Record<string, string>> = {}): Promise<Service> {
    const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(reportPort)}`;
    const program = this.start(name, { PORT: '0', NODE_OPTIONS }, changes);
    const port = (): string | undefined => /listens on port (\d+)\n/.exec(program.stdout)?.[1];
    await until(() => port() !== undefined || program.child.exitCode !== null, `${name} listens`, guardMs);
    await program.printed('listens on port'); // reports the reason if the program exited instead
    return { program, url: `http://127.0.0.1:${port()!}` };
  }

  #code(program: string, changes: Readonly<Record<string, string>>): string {
    const { endpoint } = this.#environment;
    const here = `$1({ endpoints: ['${endpoint}'], ${longTtl} })`;
    const code = asJavaScript(snippet(program))
      .replace(/(connect|forRoot)\('http:\/\/127.0.0.1:2379'\)/, here)
      .replace('http://127.0.0.1:2379', endpoint);
    return edited(code, changes);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#running.map((program) => program[Symbol.asyncDispose]()));
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

function snippet(program: string): Snippet {
  const [page = '', number = '1'] = program.split('#');
  return nth(page, Number(number), ({ language }) => language !== 'bash');
}

/** Returns the first block of shell commands on a page. */
export function commandsOf(page: string): Snippet {
  return nth(page, 1, ({ language }) => language === 'bash');
}

function nth(page: string, number: number, matches: (snippet: Snippet) => boolean): Snippet {
  const found = snippetsOf(page, recipe(page)).filter(matches)[number - 1];
  if (found === undefined) throw new Error(`${fileOf(page)} has no block ${number}`);
  return found;
}

function recipe(page: string): string {
  return readFileSync(join(root, fileOf(page)), 'utf8');
}

function fileOf(page: string): string {
  return page.includes('/') ? `docs/${page}.md` : `docs/recipes/${page}.md`;
}
