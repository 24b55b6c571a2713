import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { Writable } from 'node:stream';
import { WaitTimeoutError } from '../../../base/errors.js';
import { type Runtime, sharedClockMs, type Timer } from '../../../base/runtime.js';
import { settledWithin, withGrace } from '../../../base/wait.js';
import { whenAborted } from '../../../base/when-aborted.js';
import type { Delivery } from '../delivery.js';
import { errorText } from '../../model/attempts.js';
import { Channel, type Served } from './channel.js';
import { hasGroups, killGroup } from './kill-group.js';
import { inherited, inheritedText } from './node-options.js';
import { packError, unpackError } from './packed-error.js';
import { unpackJson } from './packed-json.js';
import { type ChildCalls, lifelineFd, type ParentCalls } from './protocol.js';

export interface ProcessOptions {
  readonly runtime: Runtime;
  /** Of the handler's module. */
  readonly url: string;
  readonly execArgv: readonly string[];
  /** How long a handler may run on once it was told to stop. */
  readonly graceMs: number;
}

/** In the environment of a handler's process: the URL of its module. */
export const handlerVariable = 'CONCLAVE_HANDLER';

/** How long an idle process has for its `exit` listeners. */
const exitMs = 1_000;

/**
 * A child process that runs one job at a time, as its parent sees it.
 *
 * Rejected: a worker thread, which cannot be stopped within native code, and takes the whole process with it when that crashes.
 */
export class HandlerProcess {
  /** Resolves when the process is gone. */
  readonly ended: Promise<void>;
  readonly #child: ChildProcess;
  readonly #options: ProcessOptions;
  readonly #channel: Channel<ChildCalls, ParentCalls>;
  #state: 'loading' | 'loaded' | 'killed' = 'loading';
  #delivery: Delivery | undefined;
  #renewal: Timer | undefined;
  #crash: ErrorOptions | undefined;

  static spawn(options: ProcessOptions): HandlerProcess {
    const { url, execArgv } = options;
    // `-`: the program comes on stdin. The URL is for those who read the list of processes.
    const child = spawn(process.execPath, [...inherited(process.execArgv), ...execArgv, '-', url], {
      env: {
        ...process.env,
        NODE_OPTIONS: inheritedText(process.env['NODE_OPTIONS'] ?? ''),
        [handlerVariable]: url,
      },
      stdio: ['pipe', 'inherit', 'inherit', 'ipc', 'pipe'],
      serialization: 'advanced',
      detached: hasGroups, // Ctrl-C does not reach it, and what it starts can be killed with it
      windowsHide: true,
    });
    return new HandlerProcess(child, options);
  }

  private constructor(child: ChildProcess, options: ProcessOptions) {
    this.#child = child;
    this.#options = options;
    this.#channel = new Channel((message) => child.send(message, () => {}), this.#served());
    child.on('message', (message) => this.#channel.receive(message));
    child.on('error', (error) => this.#channel.close(error));
    child.on('exit', () => this.#kill());
    this.ended = new Promise((resolve) => {
      child.on('close', (code, signal) => {
        this.#channel.close(this.#endError(code, signal));
        resolve();
      });
    });
  }

  get isIdle(): boolean {
    return this.#state === 'loaded' && !this.#delivery && !this.#crash;
  }

  /** @throws why the process cannot be started, or the handler not be loaded */
  async load(): Promise<void> {
    await once(this.#child, 'spawn');
    for (const pipe of this.#child.stdio) pipe?.on('error', () => {}); // the process has ended, and `close` tells how
    // Loaded lazily, so that only services that use child processes need a loader that resolves `#` imports.
    const { programs } = await import('#handler-programs');
    this.#child.stdin?.end(programs.main);
    await this.#channel.call('load', this.#options.url, programs.watchdog);
    if (this.#state === 'loading') this.#state = 'loaded';
  }

  /** Settles as the handler does; rejects if the process ends first. */
  async run(delivery: Delivery): Promise<unknown> {
    const { runtime, graceMs } = this.#options;
    const { id, value, attempt, enqueuedAt, key, fencingToken, signal } = delivery;
    const guard = delivery.guard();
    signal.throwIfAborted(); // that has looked at the clock
    this.#delivery = delivery;
    this.#renewDeadline();
    const running = this.#channel.call('run', { id, value, attempt, enqueuedAt, key, fencingToken }, guard);
    const tell = (): void =>
      this.#channel.notify('abort', packError(signal.reason), { isCancelled: delivery.isCancelled });
    const listeners = [
      whenAborted(signal, tell),
      whenAborted(delivery.releaseRequested, tell),
      whenAborted(delivery.over, () => {
        if (delivery.isTakenAway) this.#kill();
        else this.#renewDeadline();
      }),
    ];
    const limit = this.#limitAfterSettling(delivery);
    try {
      return await withGrace(runtime, { signal, graceMs }, (overdue) => {
        whenAborted(overdue, () => this.#kill());
        return running.then(unpackJson);
      });
    } finally {
      for (const forget of listeners) forget();
      limit?.cancel();
      this.#delivery = undefined;
      this.#renewDeadline();
    }
  }

  /** Lets an idle process exit, and kills any other. Resolves when it is gone. */
  async stop(): Promise<void> {
    if (this.isIdle) {
      this.#channel.notify('exit');
      await settledWithin(this.#options.runtime, this.ended, exitMs);
    }
    this.#kill();
    await this.ended;
  }

  /** The time limit of a job ends when that is settled. A handler that runs on after it would keep its process for ever. */
  #limitAfterSettling(delivery: Delivery): Timer | undefined {
    const { id, timeoutMs } = delivery;
    if (timeoutMs === Infinity) return undefined;
    const kill = (): void => {
      if (!delivery.over.aborted || delivery.isTakenAway) return;
      const what = `the handler settled job ${JSON.stringify(id)} but kept running past its timeoutMs of ${timeoutMs}`;
      const text = `${what}, so its process was killed. Return after calling ack, retry, fail, postpone or release.`;
      this.#channel.close(new WaitTimeoutError(text, timeoutMs));
      this.#kill();
    };
    return this.#options.runtime.setTimer(timeoutMs, kill, { isLimit: true });
  }

  /** Only once: later the number may be that of another process. */
  #kill(): void {
    if (this.#state !== 'killed' && this.#child.pid !== undefined) killGroup(this.#child.pid);
    this.#state = 'killed';
  }

  /** Keeps the watchdog told how long the job is surely held, so that the child ends in time also if this process does not run. */
  #renewDeadline(): void {
    this.#renewal?.cancel();
    const now = sharedClockMs(); // first: a pause between the two readings must not put the deadline off
    const remainingMs = this.#delivery?.over.aborted === false ? this.#delivery.remainingMs : Infinity;
    const lifeline = this.#child.stdio[lifelineFd];
    if (lifeline instanceof Writable) lifeline.write(`${now + remainingMs}\n`);
    if (remainingMs === Infinity) return;
    this.#renewal = this.#options.runtime.setTimer(Math.max(remainingMs / 16, 10), () =>
      this.#renewDeadline(),
    );
  }

  #served(): Served<ParentCalls> {
    const delivery = (): Delivery => {
      if (!this.#delivery) throw new Error('this process has no job');
      return this.#delivery;
    };
    return {
      ack: (result) => delivery().ack(unpackJson(result)),
      retry: (options, error) => delivery().retry({ ...options, error: unpackError(error) }),
      fail: (error) => delivery().fail(unpackError(error)),
      postpone: (options) => delivery().postpone(options),
      release: () => delivery().release(),
      progress: (value) => delivery().progress(unpackJson(value)),
      step: (name, call) => delivery().step(name, () => this.#channel.call('runStep', call).then(unpackJson)),
      commit: (ops) => delivery().commit(ops),
      crashing: (error) => void (this.#crash = { cause: unpackError(error) }),
    };
  }

  #endError(exitCode: number | null, signal: NodeJS.Signals | null): Error {
    const how = this.#crash
      ? `crashed: ${errorText(this.#crash.cause)}`
      : signal
        ? `was terminated by ${signal}${hints[signal] ?? ''}`
        : `exited with status ${String(exitCode)}`;
    return Object.assign(new Error(`the handler process ${how}`, this.#crash), { exitCode, signal });
  }
}

const hints: Partial<Record<NodeJS.Signals, string>> = {
  SIGABRT: ': it may have run out of memory; check its stderr',
  SIGKILL: ": the system may have run out of memory, or the parent's event loop was blocked for too long",
};
