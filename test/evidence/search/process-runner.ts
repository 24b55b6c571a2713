import { type ChildProcess, fork } from 'node:child_process';
import type { Trial } from '../simulation/trial.js';
import type { Runner, TrialResult } from './search.js';

/** The response of the child process to a `Trial`. */
export interface Response extends TrialResult {
  /** Whether the process can run another trial. */
  readonly isReusable: boolean;
}

/** Runs trials in a child process. A trial that crashes the process or hangs fails, and the next gets a new process. */
export class ProcessRunner implements Runner {
  readonly #program: string;
  readonly #limitMs: number;
  #child: ChildProcess | undefined;

  /** @param limitMs the wall-clock time after which a trial counts as hanging */
  constructor(program: string, limitMs: number) {
    this.#program = program;
    this.#limitMs = limitMs;
  }

  run(trial: Trial): Promise<TrialResult | undefined> {
    const child = this.#child?.connected ? this.#child : fork(this.#program);
    this.#child = child;
    return new Promise((resolve, reject) => {
      const settle = (response: Response | undefined): void => {
        clearTimeout(limit);
        child.off('message', settle).off('exit', onExit).off('error', reject);
        if (!response?.isReusable) this.stop();
        resolve(response);
      };
      // The process cannot report its CPU time, so none is counted.
      const fail = (rule: string, what: string): void =>
        settle({ violations: [{ rule, what }], cpuMs: 0, isReusable: false });
      const onExit = (code: number | null, signal: NodeJS.Signals | null): void => {
        // Ctrl-C signals the whole process group, and the child may exit before the parent sees the signal.
        if (child.killed || signal === 'SIGINT' || signal === 'SIGTERM') settle(undefined);
        else fail('crash', `the process exited with ${signal ?? `status ${code}`}`);
      };
      const limit = setTimeout(
        () => fail('hang', `the run did not finish within ${this.#limitMs / 1_000} s of real time`),
        this.#limitMs,
      );
      child.on('message', settle).on('exit', onExit).on('error', reject);
      child.send(trial, () => {}); // a send fails only if the process has exited, which `onExit` reports
    });
  }

  /** Kills the process, which interrupts a running trial. */
  stop(): void {
    this.#child?.kill('SIGKILL');
    this.#child = undefined;
  }
}
