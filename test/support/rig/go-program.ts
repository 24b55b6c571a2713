import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';

const run = promisify(execFile);
const source = resolve(import.meta.dirname, '../go');

/** A build of the program in test/support/go, which uses etcd's own Go client, in a temporary directory. */
export class GoBuild implements AsyncDisposable {
  /** A reason to skip if the program cannot be built on this machine. */
  readonly lacks: string | undefined;
  readonly #directory: string;

  private constructor(directory: string, lacks: string | undefined) {
    this.#directory = directory;
    this.lacks = lacks;
  }

  /**
   * Builds the program, which takes about a minute with an empty cache.
   *
   * @throws if it fails to compile
   */
  static async make(): Promise<GoBuild> {
    const directory = await mkdtemp(join(tmpdir(), 'conclave-go-'));
    const go = (...args: string[]): Promise<unknown> => run('go', args, { cwd: source });
    const has = async (description: string, attempt: Promise<unknown>): Promise<string | undefined> =>
      attempt.then(
        () => undefined,
        () => `needs Go${description}`,
      );
    const lacks =
      (await has('', go('version'))) ?? (await has(' and its module proxy', go('mod', 'download')));
    const build = new GoBuild(directory, lacks);
    if (lacks !== undefined) return build;
    try {
      await go('build', '-mod=readonly', '-o', build.#program, '.');
      return build;
    } catch (error) {
      await build[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Starts the program with this session TTL. */
  start(endpoints: readonly string[], ttlSeconds: number, ...command: readonly string[]): GoProgram {
    return new GoProgram(this.#program, [endpoints.join(','), String(ttlSeconds), ...command]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await rm(this.#directory, { recursive: true, force: true });
  }

  get #program(): string {
    return join(this.#directory, 'interop');
  }
}

/** A ticket, as reported by the Go program. */
export interface GoHold {
  readonly key: string;
  readonly fencingToken: bigint;
}

/** A running instance of the Go program. See test/support/go/main.go for its output. */
export class GoProgram implements AsyncDisposable {
  readonly #process: ChildProcess;
  readonly #ended: Promise<unknown>;
  readonly #onExit = (): void => void this.#process.kill('SIGKILL');
  #hasExited = false;
  /** All output lines so far. */
  readonly output: string[] = [];

  constructor(program: string, args: readonly string[]) {
    this.#process = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    process.once('exit', this.#onExit);
    this.#process.stdin?.on('error', () => {}); // the process was killed
    createInterface({ input: this.#process.stdout! }).on('line', (line) => {
      this.output.push(line);
      this.#process.emit('line');
    });
    this.#ended = once(this.#process, 'close').then(() => {
      process.off('exit', this.#onExit);
      this.#hasExited = true;
      this.#process.emit('line');
    });
  }

  /** Resolves with the output lines once there are at least `count`. */
  async lines(count: number, timeoutMs = 30_000): Promise<readonly string[]> {
    const signal = AbortSignal.timeout(timeoutMs);
    while (this.output.length < count) {
      if (this.#hasExited)
        throw new Error(`the Go program exited; it printed ${JSON.stringify(this.output)}`);
      await once(this.#process, 'line', { signal });
    }
    return this.output;
  }

  /** Resolves when the program holds the lock or is the leader. */
  async holds(): Promise<GoHold> {
    const [line = ''] = await this.lines(1);
    const [, key, revision] = /^held (.+) (\d+)$/.exec(line) ?? [];
    if (key === undefined || revision === undefined) throw new Error(`no hold: ${line}`);
    return { key, fencingToken: BigInt(revision) };
  }

  /** Sends a command, and resolves with the response. */
  async request(command: string): Promise<string> {
    const before = this.output.length;
    this.#process.stdin?.write(`${command}\n`);
    return (await this.lines(before + 1))[before]!;
  }

  /** SIGKILL. The program's lease remains until it expires. */
  async kill(): Promise<void> {
    this.#process.kill('SIGKILL');
    await this.#ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }
}
