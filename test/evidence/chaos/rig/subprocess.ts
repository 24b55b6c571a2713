import { type ChildProcess, spawn, type StdioOptions } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';

import { Guard } from './guard.js';

export interface LaunchOptions {
  /** @default no stdin; stdout and stderr are inherited */
  readonly stdio?: StdioOptions;
  /** Variables to add to the environment of this process. */
  readonly env?: Readonly<Record<string, string>>;
}

export interface ExitStatus {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** A Node program in a child process that cannot outlive this process. */
export class Subprocess implements AsyncDisposable {
  /** The child process, for access to its pipes and IPC messages. */
  readonly process: ChildProcess;
  readonly pid: number;
  /** Resolves when the process has exited and its pipes are drained. */
  readonly ended: Promise<ExitStatus>;
  readonly #guard: Guard;
  #isRunning = true;

  private constructor(child: ChildProcess, pid: number) {
    this.process = child;
    this.pid = pid;
    this.#guard = new Guard('kill -9 "$1"', [String(pid)]);
    child.once('exit', () => {
      this.#isRunning = false;
      this.#guard[Symbol.dispose]();
    });
    this.ended = new Promise((resolve) => {
      child.once('close', (code, signal) => resolve({ code, signal }));
    });
  }

  /** @param enter a command prefix that runs the program in its target environment */
  static async start(
    enter: readonly string[],
    program: string,
    args: readonly string[],
    options: LaunchOptions = {},
  ): Promise<Subprocess> {
    const { stdio = ['ignore', 'inherit', 'inherit'], env } = options;
    const [first = process.execPath, ...rest] = [...enter, process.execPath, program, ...args];
    const child = spawn(first, rest, { stdio, env: { ...process.env, ...env } });
    await new Promise((resolve, reject) => {
      child.once('spawn', resolve);
      child.once('error', reject);
    });
    if (child.pid === undefined) throw new Error('a process without an id');
    return new Subprocess(child, child.pid);
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  signal(name: NodeJS.Signals): void {
    this.process.kill(name);
  }

  /** Sends SIGSTOP. Resolves when the process is paused or has exited. */
  async stop(): Promise<void> {
    this.signal('SIGSTOP');
    while (this.#isRunning && !isStopped(this.pid)) await delay(5);
  }

  /** SIGCONT: undoes `stop`. */
  cont(): void {
    this.signal('SIGCONT');
  }

  /** SIGKILL. Resolves when the process is gone. */
  async kill(): Promise<void> {
    this.process.kill('SIGKILL');
    await this.ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }
}

function isStopped(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.startsWith('T') ?? true;
  } catch {
    return true; // the process just exited
  }
}
