import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { Writable } from 'node:stream';
import { whenAborted } from '../../../base/cancellation.js';
import { clockOffsetOf } from '../../../base/clock-offset.js';
import { WaitTimeoutError } from '../../../base/errors.js';
import { failureText } from '../../../base/failure-text.js';
import { killWindowsTree } from '../../../base/kill-windows-tree.js';
import { type Runtime, sharedClockMs, type Timer } from '../../../base/runtime.js';
import { settledWithin } from '../../../base/wait.js';
import { warnOnce } from '../../../base/warnings.js';
import type { Delivery } from '../delivery.js';
import { IpcChannel, type Handlers } from './channel.js';
import { hasGroups, killGroup } from './kill-group.js';
import { inherited, inheritedText, launcherIn } from './node-options.js';
import { packError, unpackError } from './packed-error.js';
import { unpackJson } from './packed-json.js';
import { type ChildCalls, type JobFields, lifelineFd, type ParentCalls } from './protocol.js';
import { describeTsNode } from './ts-node.js';

export interface ProcessOptions {
  readonly runtime: Runtime;
  /** The title of the queue, for warnings. */
  readonly queue: string;
  /** The URL of the handler module. */
  readonly url: string;
  readonly execArgv: readonly string[];
  /** The maximum number of jobs that one process runs. */
  readonly maxJobs: number;
}

/** The environment variable that contains the module's URL in a handler process. */
export const handlerVariable = 'CONCLAVE_HANDLER';

/** How long an idle process may take to run its `exit` listeners. */
const exitTimeoutMs = 1_000;

/**
 * How long to wait for the last messages of a process that has exited. Deno never emits `close` for a process
 * that was killed with a message unread.
 */
const closeTimeoutMs = 100;

/**
 * The parent's handle to a child process that runs one job at a time.
 *
 * Alternative not chosen: a worker thread, which cannot be stopped inside native code, and whose native
 * crashes kill the whole process.
 */
export class HandlerProcess {
  /** Resolves when the process has exited. */
  readonly exited: Promise<void>;
  readonly #child: ChildProcess;
  readonly #options: ProcessOptions;
  readonly #channel: IpcChannel<ChildCalls, ParentCalls>;
  #state: 'loading' | 'loaded' | 'killed' = 'loading';
  #delivery: Delivery | undefined;
  #renewal: Timer | undefined;
  #crash: ErrorOptions | undefined;
  /** The least by which the watchdog's clock is ahead, so that it may kill early but never late. */
  #clockOffsetMs = 0;
  #jobCount = 0;
  #hasFailed = false;

  static spawn(options: ProcessOptions): HandlerProcess {
    const { url, execArgv } = options;
    // With `-`, Node reads the program from stdin. The URL only identifies the process in tools like `ps`.
    const child = spawn(process.execPath, [...inherited(process.execArgv), ...execArgv, '-', url], {
      env: {
        ...process.env,
        NODE_OPTIONS: inheritedText(process.env['NODE_OPTIONS'] ?? ''),
        [handlerVariable]: url,
      },
      stdio: ['pipe', 'inherit', 'inherit', 'ipc', 'pipe'],
      serialization: 'advanced',
      detached: hasGroups, // shields it from Ctrl-C, and lets its subprocesses be killed with it
      windowsHide: true,
    });
    return new HandlerProcess(child, options);
  }

  private constructor(child: ChildProcess, options: ProcessOptions) {
    this.#child = child;
    this.#options = options;
    this.#channel = new IpcChannel((message) => child.send(message, () => {}), this.#handlers());
    child.on('message', (message) => this.#channel.receive(message));
    child.on('error', (error) => this.#channel.close(error));
    child.on('exit', () => this.#kill());
    this.exited = new Promise((resolve) => {
      let closeTimeout: Timer | undefined;
      const onClose = (code: number | null, signal: NodeJS.Signals | null): void => {
        closeTimeout?.cancel();
        this.#channel.close(this.#exitError(code, signal));
        resolve();
      };
      child.on('close', onClose).on('exit', (code, signal) => {
        closeTimeout = options.runtime.setTimer(closeTimeoutMs, () => onClose(code, signal), {
          isLimit: true,
        });
      });
    });
  }

  /**
   * Whether the process can run another job. It cannot after a failed attempt, because a handler that was cut
   * short often leaves timers or requests behind, whose errors would crash the next job.
   */
  get isReusable(): boolean {
    return this.#isIdle && !this.#hasFailed && this.#jobCount < this.#options.maxJobs;
  }

  get #isIdle(): boolean {
    return this.#state === 'loaded' && !this.#delivery && !this.#crash;
  }

  /** Loads the handler. @throws if the process cannot start or the module cannot be loaded */
  async load(): Promise<void> {
    await once(this.#child, 'spawn');
    // A pipe error means that the process has exited, which the `close` event reports.
    for (const pipe of this.#child.stdio) pipe?.on('error', () => {});
    // Loaded lazily, so that only services that use child processes need a loader that resolves `#` imports.
    const { programs } = await import('#handler-programs');
    this.#child.stdin?.end(programs.main);
    await this.#channel.call('startWatchdog', programs.watchdog);
    this.#clockOffsetMs = (await clockOffsetOf(() => this.#channel.call('readClock'))).minMs;
    const { url } = this.#options;
    await this.#channel.call('load', url, describeTsNode(launcherIn(process.execArgv) ?? url));
    if (this.#state === 'loading') this.#state = 'loaded';
  }

  /** Runs one job, and resolves or rejects like the handler. Rejects if the process exits first. */
  async run(delivery: Delivery): Promise<unknown> {
    const job = jobFieldsOf(delivery);
    const { signal, stopping } = delivery;
    const guard = delivery.guard();
    signal.throwIfAborted(); // `guard` has just checked the session deadline
    this.#delivery = delivery;
    this.#jobCount++;
    this.#renewDeadline();
    const running = this.#channel.call('run', job, guard);
    const unsubscribes = this.#forwardSignals(delivery);
    const timeout = this.#enforceTimeoutAfterSettling(delivery);
    try {
      const outcome = await running;
      if (outcome === 'stopped') throw stopping.reason;
      if (outcome === 'result rejected') throw delivery.resultError;
      return unpackJson(outcome, `${this.#options.queue}: work`);
    } catch (error) {
      this.#hasFailed = true;
      throw error;
    } finally {
      for (const unsubscribe of unsubscribes) unsubscribe();
      timeout?.cancel();
      this.#delivery = undefined;
      this.#renewDeadline();
    }
  }

  /** Asks an idle process to exit, and kills any other process. Resolves when it has exited. */
  async stop(): Promise<void> {
    if (this.#isIdle) {
      this.#channel.notify('exit');
      await settledWithin(this.#options.runtime, this.exited, exitTimeoutMs);
    }
    this.#kill();
    await this.exited;
  }

  /** Passes the delivery's signals on to the child, and kills it if the job is revoked. */
  #forwardSignals(delivery: Delivery): readonly (() => void)[] {
    const { signal, stopping } = delivery;
    const forwardAbort = (): void =>
      this.#channel.notify('abort', packError(signal.reason), { isCancelled: delivery.isCancelled });
    return [
      whenAborted(signal, forwardAbort),
      whenAborted(delivery.releaseRequested, forwardAbort),
      whenAborted(stopping, () => {
        if (!signal.aborted) this.#channel.notify('stop', packError(stopping.reason));
      }),
      whenAborted(delivery.over, () => {
        if (delivery.isRevoked) this.#kill();
        else this.#renewDeadline();
      }),
    ];
  }

  /**
   * Enforces `timeoutMs` after the handler has settled its job, which cancels the delivery's own timeout. A
   * handler that keeps running would otherwise occupy its process forever.
   */
  #enforceTimeoutAfterSettling(delivery: Delivery): Timer | undefined {
    const { id, timeoutMs } = delivery;
    if (timeoutMs === Infinity) return undefined;
    const kill = (): void => {
      if (!delivery.over.aborted || delivery.isRevoked) return;
      const problem = `the handler settled job ${JSON.stringify(id)} but kept running past its timeoutMs of ${timeoutMs}`;
      const text = `${problem}, so its process was killed. Return after calling ack, retry, fail, postpone or release.`;
      this.#channel.close(new WaitTimeoutError(text, timeoutMs, { jobId: id }));
      this.#kill();
    };
    return this.#options.runtime.setTimer(timeoutMs, kill, { isLimit: true });
  }

  /** Kills the process group only once, because the system may reuse the pid afterward. */
  #kill(): void {
    if (this.#state === 'killed') return;
    this.#state = 'killed';
    if (!hasGroups) void killWindowsTree(this.#child, (message) => warnOnce(message, 'taskkill'));
    else if (this.#child.pid !== undefined) killGroup(this.#child.pid);
  }

  /**
   * Periodically sends the watchdog the time until which the job is certain to be held, so that the child
   * stops in time even if this process is suspended.
   */
  #renewDeadline(): void {
    this.#renewal?.cancel();
    if (this.#state === 'killed') return; // on Windows, the kill takes time, so the last deadline still applies
    const now = sharedClockMs(); // read first, so that a delay between the reads cannot extend the deadline
    const delivery = this.#delivery;
    const remainingMs = delivery && !delivery.over.aborted ? delivery.remainingMs : Infinity;
    const lifeline = this.#child.stdio[lifelineFd];
    if (lifeline instanceof Writable) lifeline.write(`${now + this.#clockOffsetMs + remainingMs}\n`);
    if (remainingMs === Infinity) return;
    this.#renewal = this.#options.runtime.setTimer(Math.max(remainingMs / 16, 10), () =>
      this.#renewDeadline(),
    );
  }

  #handlers(): Handlers<ParentCalls> {
    const { queue } = this.#options;
    const delivery = (): Delivery => {
      if (!this.#delivery) throw new Error('this process has no job');
      return this.#delivery;
    };
    return {
      ack: (result) => delivery().ack(unpackJson(result, `${queue}: ack`)),
      retry: (options, error) => {
        this.#hasFailed = true;
        return delivery().retry({ ...options, error: unpackError(error) });
      },
      fail: (error) => {
        this.#hasFailed = true;
        return delivery().fail(unpackError(error));
      },
      postpone: (options) => delivery().postpone(options),
      release: () => delivery().release(),
      progress: (value) => delivery().progress(unpackJson(value, `${queue}: progress`)),
      step: async (name, call) => {
        let placeholder: unknown;
        const result = await delivery().step(name, async () => {
          placeholder = unpackJson(await this.#channel.call('runStep', call), `${queue}: step`);
          return placeholder;
        });
        return result !== undefined && result === placeholder ? 'unstored' : { result };
      },
      commit: (ops) => delivery().commit(ops),
      crashing: (error) => {
        this.#crash = { cause: unpackError(error) };
      },
    };
  }

  #exitError(exitCode: number | null, signal: NodeJS.Signals | null): Error {
    const error = new Error(`the handler process ${this.#describeExit(exitCode, signal)}`, this.#crash);
    return Object.assign(error, { exitCode, signal });
  }

  #describeExit(exitCode: number | null, signal: NodeJS.Signals | null): string {
    if (this.#crash) return `crashed: ${failureText(this.#crash.cause)}`;
    if (signal) return `was terminated by ${signal}${hints[signal] ?? ''}`;
    return `exited with status ${String(exitCode)}`;
  }
}

function jobFieldsOf(delivery: Delivery): JobFields {
  const { id, value, group, attempt, isLastAttempt, enqueuedAt, key, fencingToken } = delivery;
  const { schedule, scheduledAt } = delivery;
  return {
    id,
    value,
    attempt,
    isLastAttempt,
    enqueuedAt,
    key,
    fencingToken,
    ...(group !== undefined && { group }),
    ...(schedule !== undefined && scheduledAt && { schedule, scheduledAt }),
  };
}

const hints: Partial<Record<NodeJS.Signals, string>> = {
  SIGABRT: ': it may have run out of memory; check its stderr',
  SIGKILL: ": the system may have run out of memory, or the parent's event loop was blocked for too long",
};
