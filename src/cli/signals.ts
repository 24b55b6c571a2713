import tty from 'node:tty';
import { convertProcessSignalToExitCode } from 'node:util';
import { isDiagnosticSignal } from '../base/process-signals.js';
import { Failure } from './failure.js';

/** The signals commonly used to stop or notify a process. SIGKILL and SIGSTOP cannot be caught. */
const relayed: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'];

/**
 * The Ctrl-C that killed a child command can arrive after the child's exit event, because any thread may
 * receive a signal.
 */
const lateMs = 250;

export type Receiver = (name: NodeJS.Signals) => void;

/**
 * Routes the signals sent to this process. Signals keep their default behavior until one of the methods is
 * called.
 */
export class Signals {
  #receiver: Receiver | undefined;
  #cleaningSince: number | undefined;

  /** Delivers all further signals to `receiver`. */
  forwardTo(receiver: Receiver): void {
    if (!this.#receiver) for (const name of relayed) process.on(name, () => this.#receiver?.(name));
    this.#receiver = receiver;
  }

  /** Delivers all further signals to `stop`, except a request for a heap snapshot or a diagnostic report. */
  onStop(stop: Receiver): void {
    this.forwardTo((name) => {
      if (!isDiagnosticSignal(name)) stop(name);
    });
  }

  /**
   * Makes the next signal exit the process immediately. Used during cleanup, which blocks while etcd is
   * unavailable.
   */
  exitOnNextSignal(): void {
    this.#cleaningSince ??= performance.now();
    const since = this.#cleaningSince;
    this.onStop((name) => {
      if (comesFromTerminal(name) && performance.now() - since < lateMs) return;
      process.exit(convertProcessSignalToExitCode(name));
    });
  }

  /**
   * Returns an `AbortSignal` that aborts with `Interrupted` on the next signal, so that the CLI exits with
   * 128 + N.
   */
  interruption(): AbortSignal {
    const controller = new AbortController();
    this.onStop((name) => controller.abort(new Interrupted(name)));
    return controller.signal;
  }

  /** Runs `print` until a signal arrives or stdout is closed. Both count as success. */
  async untilStopped(print: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const controller = new AbortController();
    const stop = (): void => controller.abort();
    this.onStop(stop);
    process.stdout.once('error', stop);
    try {
      await print(controller.signal);
    } catch (error) {
      if (!controller.signal.aborted) throw error;
    }
  }
}

/** The failure for work that a signal interrupted. Its message is not printed. */
export class Interrupted extends Failure {
  constructor(name: NodeJS.Signals) {
    super(convertProcessSignalToExitCode(name), `interrupted by ${name}`);
  }
}

/**
 * Returns whether a terminal may have sent the signal. Ctrl-C and Ctrl-\ reach the whole foreground process
 * group, including the child command, so they must not be forwarded: many programs exit immediately on a second
 * SIGINT. Node cannot distinguish Ctrl-C from `kill -INT`.
 */
export function comesFromTerminal(name: NodeJS.Signals): boolean {
  if (process.platform === 'win32') return name === 'SIGINT'; // only a console can send it
  // `process.stdin` would make a pipe non-blocking under the command.
  return tty.isatty(0) && (name === 'SIGINT' || name === 'SIGQUIT');
}
