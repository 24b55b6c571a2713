import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';

const guardScript = 'read -r line; kill -9 "$0"; rm -rf "$1"; rmdir "$(dirname "$1")"';

const fatalLines = /^panic:|^fatal error:|"level":"(panic|fatal)"/;

/**
 * One `etcd` process. A shell holds a pipe to this process. When the pipe closes, the shell kills etcd and
 * removes its data, so nothing outlives a test run that crashes or is killed.
 */
export class Member {
  #program: string;
  /** The data directory. */
  readonly directory: string;
  readonly #args: readonly string[];
  readonly #enter: readonly string[];
  #process: ChildProcess | undefined;
  #guard: ChildProcess | undefined;
  #log = '';
  readonly #fatalLines: string[] = [];

  /** @param enter a command prefix that runs etcd in its target environment; it must exec the command */
  constructor(program: string, directory: string, args: readonly string[], enter: readonly string[] = []) {
    this.#program = program;
    this.directory = directory;
    this.#enter = enter;
    this.#args = [`--data-dir=${directory}`, ...args];
  }

  /** The recent output. Check it first if a member fails to start. */
  get log(): string {
    return this.#log;
  }

  /** The log lines that report a panic or fatal error. A killed member logs none. */
  get fatalLines(): readonly string[] {
    return this.#fatalLines;
  }

  /** The flags that `snapshot restore` needs to re-create this member. */
  get identity(): string[] {
    return this.#args.filter((flag) =>
      /^--(data-dir|name|initial-cluster|initial-advertise-peer-urls)=/.test(flag),
    );
  }

  get running(): boolean {
    return this.#process !== undefined;
  }

  /** The pid of etcd, or undefined while it is not running. */
  get pid(): number | undefined {
    return this.#process?.pid;
  }

  /** @param flags additional flags for this start only */
  start(flags: readonly string[] = []): void {
    if (this.#process) throw new Error('this member is running');
    const [program = this.#program, ...args] = [...this.#enter, this.#program, ...this.#args, ...flags];
    const etcd = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'] });
    this.#process = etcd;
    etcd.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#log = (this.#log + text).slice(-4_000);
      this.#fatalLines.push(...text.split('\n').filter((line) => fatalLines.test(line)));
    });
    etcd.once('error', (error) => {
      this.#log += String(error);
      this.#forget(etcd);
    });
    etcd.once('exit', (code, signal) => {
      this.#log += `exited with ${signal ?? `code ${code}`}\n`;
      this.#forget(etcd);
    });
    this.#guard = spawn('sh', ['-c', guardScript, String(etcd.pid), this.directory], {
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    this.#guard.unref();
  }

  /** Uses another binary, with the same data and ports, from the next start on. */
  replaceProgram(program: string): void {
    this.#program = program;
  }

  /** Sends a signal. Returns false if the member is not running. */
  signal(name: NodeJS.Signals): boolean {
    const isSent = this.#process?.kill(name) ?? false;
    if (isSent && name === 'SIGSTOP') blockUntilStopped(this.pid!);
    return isSent;
  }

  /** Sends SIGKILL, which also terminates a paused process. Resolves when the process is gone. */
  async kill(): Promise<void> {
    const etcd = this.#process;
    if (etcd?.pid === undefined) return;
    const gone = once(etcd, 'exit');
    etcd.kill('SIGKILL');
    await gone;
  }

  /** Kills the member without waiting, for use in an exit handler. */
  killNow(): void {
    this.#process?.kill('SIGKILL');
  }

  #forget(etcd: ChildProcess): void {
    if (this.#process !== etcd) return;
    this.#process = undefined;
    // Stop the guard before the pid can be reused, so that it cannot kill an unrelated process.
    this.#guard?.kill('SIGKILL');
    this.#guard = undefined;
  }
}

/** SIGSTOP is asynchronous: until the process is scheduled, its other threads can still serve a request. Linux only. */
function blockUntilStopped(pid: number): void {
  const stat = `/proc/${pid}/stat`;
  if (!existsSync(stat)) return;
  const cell = new Int32Array(new SharedArrayBuffer(4));
  for (let ms = 0; ms < 500 && !/\) [TtZ] /.test(readFileSync(stat, 'utf8')); ms++)
    Atomics.wait(cell, 0, 0, 1);
}
