import { type ChildProcess, spawn, type SpawnOptions } from 'node:child_process';
import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { killWindowsTree, windowsTool } from '../../base/kill-windows-tree.js';
import { batchArguments, findBatchFile } from './batch-file.js';
import { errorCode } from '../../base/thrown.js';
import { warn } from '../io/printing.js';

/**
 * The signals that go to the whole process group. Other signals have a meaning only for the command itself,
 * and could terminate its descendants.
 */
const terminationSignals: readonly NodeJS.Signals[] = ['SIGINT', 'SIGQUIT', 'SIGTERM', 'SIGKILL'];

/**
 * The time that `conclave release` gets to print its result when it force-releases the lock that it runs
 * under.
 */
const takeoverGraceMs = 100;
/** The interval for checking whether the process group has exited. */
const pollIntervalMs = 50;

const running = new Set<CommandProcesses>();
/** Whether `killCommands` was called, after which no command may start. */
export let isExiting = false;

/** Kills every running command, because this process is about to exit. Only Windows needs the result awaited. */
export async function killCommands(): Promise<void> {
  isExiting = true;
  await Promise.all([...running].map((processes) => processes.abandon()));
}

/**
 * A command and its descendants. Signaling only the command is not enough: the shell in `sh -c 'a; b'` would
 * exit while `a` kept running.
 *
 * The processes get their own process group, except on a terminal, where such a group could not read input or
 * receive Ctrl-C and Ctrl-Z. On a terminal, only the command itself is signaled.
 *
 * Windows has neither process groups nor signals, so every termination signal kills the whole process tree.
 */
export class CommandProcesses implements Disposable {
  /** The process of the command itself. */
  readonly child: ChildProcess;
  readonly #group: number | undefined;
  readonly #guard: ChildProcess | undefined;
  readonly #isWindows = process.platform === 'win32';
  #killingTree: Promise<void> | undefined;
  #isTerminating = false;
  #isAbandoned = false;

  constructor(program: string, args: readonly string[], options: SpawnOptions) {
    const batchFile = this.#isWindows ? findBatchFile(program, process.env['PATH'] ?? '') : undefined;
    const detached = !this.#isWindows && !hasTerminal();
    // Start the guard first. That takes a few milliseconds, during which the command would run unguarded.
    this.#guard = this.#isWindows ? undefined : startGuard();
    try {
      this.child =
        batchFile === undefined
          ? spawn(program, args, { ...options, detached })
          : spawn(windowsTool('cmd.exe'), batchArguments(batchFile, args), {
              ...options,
              windowsVerbatimArguments: true,
            });
    } catch (error) {
      this.#guard?.kill('SIGKILL');
      throw error;
    }
    const { pid } = this.child;
    if (pid === undefined) return;
    running.add(this);
    if (detached) this.#group = pid;
    this.#guard?.stdin?.write(`${detached ? -pid : pid}\n`);
  }

  /** Whether the processes receive the signals that a terminal generates. */
  get isOnTerminal(): boolean {
    return this.#group === undefined;
  }

  kill(name: NodeJS.Signals): void {
    if (this.#group === undefined || !terminationSignals.includes(name)) return this.#sendToCommand(name);
    this.#isTerminating = true;
    send(-this.#group, name);
  }

  /**
   * Kills the processes, and makes `waitForDescendants` wait forever. As after any crash, the hold then expires, so a
   * lock delay applies, and a job does not use up an attempt.
   */
  async abandon(): Promise<void> {
    this.#isAbandoned = true;
    this.kill('SIGKILL');
    await this.#killingTree;
  }

  /**
   * Kills the command after a force-release. Descendants are killed slightly later, because one of them may
   * have issued the force-release. On Windows, the command is killed with them, because they cannot be found
   * without it.
   */
  killAfterTakeover(): void {
    if (!this.#isWindows) this.#sendToCommand('SIGKILL');
    if (!this.#isWindows && this.#group === undefined) return;
    this.#isTerminating = true;
    setTimeout(() => this.kill('SIGKILL'), takeoverGraceMs);
  }

  /** Except on Windows, sends SIGTERM to the command only, because a descendant may have requested the release. */
  requestExit(): void {
    this.#sendToCommand('SIGTERM');
  }

  #sendToCommand(name: NodeJS.Signals): void {
    const { pid, exitCode, signalCode } = this.child;
    if (pid === undefined || (exitCode ?? signalCode) !== null) return;
    if (this.#isWindows && terminationSignals.includes(name))
      this.#killingTree ??= killWindowsTree(this.child, warn);
    else send(pid, name);
  }

  /**
   * After the command exits, waits for its descendants if they were signaled to terminate. If an external
   * signal killed the command, sends them SIGTERM first. If the command exited normally, processes that it
   * left behind, such as a server, keep running.
   */
  async waitForDescendants(): Promise<void> {
    if (this.#isAbandoned) await new Promise(() => {});
    if (this.#group === undefined) return this.#killingTree;
    if (this.child.signalCode !== null && !this.#isTerminating) this.kill('SIGTERM');
    while (this.#isTerminating && isRunning(this.#group)) await delay(pollIntervalMs);
  }

  /** Kills the command if an error has left it running, because its hold is released next. */
  [Symbol.dispose](): void {
    if ((this.child.exitCode ?? this.child.signalCode) === null) this.kill('SIGKILL');
    running.delete(this);
    this.#guard?.kill('SIGKILL');
  }
}

/** Returns whether this process has a controlling terminal. Without one, `/dev/tty` cannot be opened. */
function hasTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}

/**
 * Starts a shell that reads a process ID or a negated group ID from stdin, and kills it when this process exits.
 * The command would otherwise keep running without its hold after a fatal signal or an out-of-memory error.
 */
function startGuard(): ChildProcess {
  const script = 'read -r target || exit; read -r _; kill -s KILL -- "$target"';
  const shell = spawn('/bin/sh', ['-c', script], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  });
  shell.on('error', () => {}); // on an image without a shell, run without a guard
  shell.stdin.on('error', () => {});
  shell.unref();
  return shell;
}

/** @param target a process ID, or a negated process group ID */
function send(target: number, name: NodeJS.Signals): void {
  try {
    process.kill(target, name);
  } catch (error) {
    const code = errorCode(error);
    if (code !== 'ESRCH') warn(`failed to send ${name} to the command: ${String(code)}`);
  }
}

/**
 * Returns whether the group has a live process. Zombies are ignored, because many containers never reap them.
 */
function isRunning(group: number): boolean {
  try {
    process.kill(-group, 0);
  } catch {
    return false;
  }
  return process.platform !== 'linux' || readdirSync('/proc').some((pid) => runsIn(group, pid));
}

function runsIn(group: number, pid: string): boolean {
  if (!/^\d+$/.test(pid)) return false;
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const [state = '', , processGroup] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return Number(processGroup) === group && !'ZX'.includes(state);
  } catch {
    return false; // the process exited in the meantime
  }
}
