import { type ChildProcess, spawn, type SpawnOptions } from 'node:child_process';
import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { warn } from '../io/printing.js';

/** What ends a program. The others mean something to the program that was started, and may end what it has started. */
const ending: readonly NodeJS.Signals[] = ['SIGINT', 'SIGQUIT', 'SIGTERM', 'SIGKILL'];

/** How long `conclave release` has to say that it has taken the lock away under which it runs itself. */
const lastWordsMs = 100;
/** How often those are counted that are to end. */
const lookEveryMs = 50;

/**
 * A command, and what it starts: the shell of `sh -c 'a; b'` ends by a signal, and `a` would work on.
 *
 * They have a process group of their own, unless there is a terminal: such a group could not read from it, and neither Ctrl-C nor
 * Ctrl-Z would reach it. There only the command itself gets signals.
 */
export class CommandProcesses implements Disposable {
  /** The command itself. */
  readonly child: ChildProcess;
  readonly #group: number | undefined;
  readonly #guard: ChildProcess | undefined;
  #isEnding = false;

  constructor(program: string, args: readonly string[], options: SpawnOptions) {
    const detached = process.platform !== 'win32' && !hasTerminal();
    // The guard first: starting it takes milliseconds, in which the command would be at work without one.
    this.#guard = detached ? startGuard() : undefined;
    try {
      this.child = spawn(program, args, { ...options, detached });
    } catch (error) {
      this.#guard?.kill('SIGKILL');
      throw error;
    }
    if (!detached || this.child.pid === undefined) return;
    this.#group = this.child.pid;
    this.#guard?.stdin?.write(`${this.#group}\n`);
  }

  /** Whether what is typed on a terminal reaches them. */
  get isOnTerminal(): boolean {
    return this.#group === undefined;
  }

  kill(name: NodeJS.Signals): void {
    if (this.#group === undefined || !ending.includes(name)) return this.#sendToCommand(name);
    this.#isEnding = true;
    send(-this.#group, name);
  }

  /** Somebody has taken the lock away, who may be what the command has started: that is killed a moment later. */
  killAfterTakeover(): void {
    this.#sendToCommand('SIGKILL');
    if (this.#group === undefined) return;
    this.#isEnding = true;
    setTimeout(() => this.kill('SIGKILL'), lastWordsMs);
  }

  /** Asks the command alone to end. It decides: what it has started may be what asks. */
  ask(): void {
    this.#sendToCommand('SIGTERM');
  }

  #sendToCommand(name: NodeJS.Signals): void {
    const { pid, exitCode, signalCode } = this.child;
    if (pid !== undefined && (exitCode ?? signalCode) === null) send(pid, name);
  }

  /**
   * Once the command has ended: waits for the others, if they were told to end. If a signal from elsewhere has ended the command,
   * they are told so. What a command leaves behind that has ended by itself, such as a server, goes on.
   */
  async untilAllHaveEnded(): Promise<void> {
    if (this.#group === undefined) return;
    if (this.child.signalCode !== null && !this.#isEnding) this.kill('SIGTERM');
    while (this.#isEnding && isRunning(this.#group)) await delay(lookEveryMs);
  }

  [Symbol.dispose](): void {
    this.#guard?.kill('SIGKILL');
  }
}

/** A program that is in no session of a terminal has none to open. */
function hasTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}

/**
 * Kills the group whose number is written to it, as soon as this process is gone. Whoever kills our group to be rid of all that we
 * have started does not reach that one, and it would work on without what it held.
 */
function startGuard(): ChildProcess {
  const script = 'read -r group || exit; read -r _; kill -s KILL -- "-$group"';
  const shell = spawn('/bin/sh', ['-c', script], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  });
  shell.on('error', () => {}); // an image without a shell: then nobody guards
  shell.stdin.on('error', () => {});
  shell.unref();
  return shell;
}

/** @param target a process, or a group with a minus */
function send(target: number, name: NodeJS.Signals): void {
  try {
    process.kill(target, name);
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (code !== 'ESRCH') warn(`${name} could not be sent to the command: ${code}`);
  }
}

/** Who has ended stays in the group where nobody takes note of it, as in many containers. */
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
    return false; // gone meanwhile
  }
}
