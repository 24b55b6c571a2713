import { raceSignal } from '../../../base/wait.js';
import { errorText } from '../../model/attempts.js';
import { HandlerProcess, type ProcessOptions } from './handler-process.js';

/** When a module that has not loaded is worth a warning. No limit: a large model may take minutes. */
const slowLoadMs = 30_000;

/** The processes of one call of `work`: started when none is free, and kept until it ends. */
export class Pool {
  readonly #title: string;
  readonly #options: ProcessOptions;
  readonly #all = new Set<HandlerProcess>();
  readonly #free: HandlerProcess[] = [];
  #hasWarned = false;

  constructor(title: string, options: ProcessOptions) {
    this.#title = title;
    this.#options = options;
  }

  /** A process that has loaded the handler. @throws the signal's reason; an Error whose cause says why there is none */
  async take(signal: AbortSignal): Promise<HandlerProcess> {
    signal.throwIfAborted();
    for (let free = this.#free.pop(); free; free = this.#free.pop()) if (free.isIdle) return free;
    return raceSignal(this.#start(), signal);
  }

  giveBack(child: HandlerProcess): void {
    this.#free.push(child);
  }

  /** Resolves when all processes are gone. */
  async close(): Promise<void> {
    await Promise.all([...this.#all].map((child) => child.stop()));
  }

  async #start(): Promise<HandlerProcess> {
    const slow = this.#options.runtime.setTimer(slowLoadMs, () => this.#warnOfSlowLoad(), { isLimit: true });
    try {
      const child = HandlerProcess.spawn(this.#options);
      this.#all.add(child);
      void child.ended.then(() => this.#all.delete(child));
      await child.load();
      return child;
    } catch (cause) {
      throw new Error(
        `${this.#title} stopped because it cannot load ${this.#options.url}: ${errorText(cause)}`,
        { cause },
      );
    } finally {
      slow.cancel();
    }
  }

  #warnOfSlowLoad(): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    process.emitWarning(
      `${this.#title} has waited ${slowLoadMs / 1_000} s for ${this.#options.url} to load, and that process cannot run jobs ` +
        'until it does. Check for slow top-level code or top-level await in the module and its imports.',
      'ConclaveWarning',
    );
  }
}
