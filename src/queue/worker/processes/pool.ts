import { failureText } from '../../../base/failure-text.js';
import { invariant } from '../../../base/invariant.js';
import type { Reporter } from '../../../base/reporter.js';
import { sleep } from '../../../base/runtime.js';
import { raceSignal } from '../../../base/wait.js';
import { backoffMs, restartBackoff } from '../../../store/request/retry.js';
import { HandlerProcess, type ProcessOptions } from './handler-process.js';

/** The load time that causes a warning. Loading has no timeout, because a large model may take minutes. */
const slowLoadMs = 30_000;

/** The child processes of one `work` call. A process is started only when no idle process can be reused. */
export class Pool {
  readonly #title: string;
  readonly #options: ProcessOptions;
  readonly #all = new Set<HandlerProcess>();
  readonly #reporter: Reporter;
  readonly #free: HandlerProcess[] = [];
  readonly #warnings = new Set<string>();
  #hasLoaded = false;

  constructor(options: ProcessOptions, reporter: Reporter) {
    this.#title = `${options.queue}: work`;
    this.#options = options;
    this.#reporter = reporter;
  }

  /**
   * Returns a process that has loaded the handler. Once the module has loaded in any process, a failure to
   * load it is assumed to be temporary, and is retried with backoff.
   *
   * @param onRetry called with each load error that is retried
   * @throws the signal's reason; an Error if the module has never loaded and does not load now
   */
  async acquire(signal: AbortSignal, onRetry: (error: unknown) => void): Promise<HandlerProcess> {
    signal.throwIfAborted();
    for (;;) {
      const free = this.#free.pop();
      if (!free) break;
      if (free.isReusable) return free;
      await raceSignal(free.stop(), signal); // so that a process never overlaps with its replacement
    }
    const isReplacement = this.#hasLoaded;
    const { runtime, url } = this.#options;
    for (let failures = 0; ; failures++) {
      try {
        return await this.#start(signal);
      } catch (cause) {
        signal.throwIfAborted();
        const problem = `cannot load ${url}: ${failureText(cause)}`;
        if (!isReplacement) throw new Error(`${this.#title} stopped because it ${problem}`, { cause });
        this.#warnOnce(
          `cannot load ${url} in a new process, and keeps retrying. onError receives each error.`,
        );
        onRetry(new Error(`${this.#title} will retry because it ${problem}`, { cause }));
      }
      await sleep(runtime, backoffMs(runtime, failures, restartBackoff), { signal });
    }
  }

  release(child: HandlerProcess): void {
    invariant?.(!this.#free.includes(child), 'a process is released only once');
    this.#free.push(child);
  }

  /** Stops all processes, and resolves when they have exited. */
  async close(): Promise<void> {
    await Promise.all([...this.#all].map((child) => child.stop()));
  }

  async #start(signal: AbortSignal): Promise<HandlerProcess> {
    signal.throwIfAborted();
    const child = HandlerProcess.spawn(this.#options);
    this.#all.add(child);
    void child.exited.then(() => this.#all.delete(child));
    const slow = this.#options.runtime.setTimer(slowLoadMs, () => this.#warnOfSlowLoad(), { isLimit: true });
    try {
      await raceSignal(child.load(), signal);
      this.#hasLoaded = true;
      return child;
    } catch (error) {
      void child.stop();
      throw error;
    } finally {
      slow.cancel();
    }
  }

  #warnOfSlowLoad(): void {
    this.#warnOnce(
      `has waited ${slowLoadMs / 1_000} s for ${this.#options.url} to load, and that process cannot run jobs ` +
        'until it does. Check for slow top-level code or top-level await in the module and its imports.',
    );
  }

  #warnOnce(text: string): void {
    if (!this.#warnings.has(text)) this.#reporter.warn(`${this.#title} ${text}`);
    this.#warnings.add(text);
  }
}
