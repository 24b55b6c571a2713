import { Logger } from '@nestjs/common';
import { type Signal, whenAborted } from '../../base/cancellation.js';
import { summarizeError, summaryText } from '../../base/error-summary.js';
import { errorMessage } from '../../base/thrown.js';
import { raceSignal } from '../../base/wait.js';
import { abortTimeoutMs, StopSequence, stopTimes } from '../../core/session/stop-sequence.js';
import { enclosingCallbacks, giveUp } from '../../core/session/tasks.js';
import { ClosedError, Conclave, type Hold } from '../../index.js';
import type { Owner } from './binding.js';
import { abandonedSchedules } from './cron-once.js';
import { type BoundHandler, handlersIn, handlersOutside, type Provided } from './discovery.js';
import { handlersOf, type HandlerLoop } from './handler.js';
import { checkResult } from './method.js';
import type { CheckedOptions } from './options.js';

const shuttingDown = 'the application is shutting down';

/** Starts, tracks and stops the handlers of one application. */
export class HandlerSupervisor implements Owner {
  readonly conclave: Conclave;
  readonly #options: CheckedOptions;
  readonly #logger = new Logger('Conclave');
  readonly #stop = new AbortController();
  readonly #closed = new AbortController();
  /** The running loops and calls that have not been given up, with their titles. */
  readonly #running = new Map<Promise<unknown>, string>();
  /** The titles of the handlers that have stopped permanently. */
  readonly #failed = new Set<string>();
  /** The holds of the running `@Locked` methods that have not been aborted. Not recorded with `drain: false`. */
  readonly #holds = new Set<Hold>();
  #hasStarted = false;
  #failure: string | undefined;
  #drained: Promise<void> | undefined;
  #drainDeadline = Infinity;

  constructor(conclave: Conclave, options: CheckedOptions) {
    this.conclave = conclave;
    this.#options = options;
  }

  /** The reason why this replica is not fully operational, if any. */
  get problem(): string | undefined {
    if (this.#stop.signal.aborted) return shuttingDown;
    return this.#failure ?? (this.conclave.stopping.aborted ? shuttingDown : undefined);
  }

  /** Aborts when `close` has finished. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  admit(instance: object): void {
    const [late] = this.#hasStarted ? handlersOf(instance) : [];
    if (late)
      throw new Error(
        `${late.title} would never run: its instance was created after the application started. Provide it in a module that is not lazy-loaded.`,
      );
  }

  track<T>(title: string, work: Promise<T>, givenUp?: Signal): Promise<T> {
    const awaited = raceSignal(work, givenUp);
    const forget = (): void => void this.#running.delete(awaited);
    this.#running.set(awaited, title);
    awaited.then(forget, forget);
    return work;
  }

  whileHeld<T>(hold: Hold, body: () => Promise<T>): Promise<T> {
    if (this.#options.drain === false) return body();
    this.#holds.add(hold);
    const forget = (): void => void this.#holds.delete(hold);
    whenAborted(hold.stopped, forget); // the method may never return
    return body().finally(forget);
  }

  /**
   * Starts either all handlers or none. Runs only once, because a microservice's `init()` calls the hooks
   * twice.
   */
  async start(provided: readonly Provided[]): Promise<void> {
    if (!this.#options.runHandlers || this.#hasStarted) return;
    this.#hasStarted = true;
    // Only a warning, because the class may belong to another application built from the same files.
    for (const { title } of handlersOutside(provided))
      this.#logger.warn(
        `${title} does not run in this application. Add its class to the providers of a module.`,
      );
    const prepared = new Map<BoundHandler, HandlerLoop[]>();
    for (const handler of handlersIn(provided)) prepared.set(handler, await this.#prepare(handler));
    for (const [{ title }, loops] of prepared) for (const loop of loops) void this.#run(title, loop);
    // The search only gives advice, and the next start repeats it.
    this.#warnOfAbandonedSchedules([...prepared.keys()]).catch(() => {});
  }

  /**
   * Signals the handlers to stop, and waits for them and for `@Locked` calls. Locks can still be acquired
   * afterward. Idempotent.
   */
  drain(): Promise<void> {
    const { drain, drainTimeoutMs, runtime } = this.#options;
    this.#drainDeadline = Math.min(this.#drainDeadline, runtime.now() + drainTimeoutMs);
    this.#drained ??= drain === false ? this.#abortWork() : this.#letWorkFinish();
    return this.#drained;
  }

  /**
   * Drains and closes the client. Work that ignores its aborted `signal` keeps its key until the lease
   * expires.
   */
  async close(): Promise<void> {
    await this.drain();
    const { drain = true, drainTimeoutMs, runtime } = this.#options;
    // Work that started while Nest ran its hooks gets what is left of the drain.
    const remainingMs = Math.max(0, Math.ceil(this.#drainDeadline - runtime.now()));
    // So do the holds from `acquire` and `receive`. Until now, a provider's hook could have released them.
    const hasOpenHolds = Conclave.contextOf(this.conclave).tasks.openHolds().length > 0;
    if (hasOpenHolds || (drain && remainingMs > 0))
      await this.conclave.shutdown({ drainTimeoutMs: remainingMs });
    else await this.conclave.close({ drainTimeoutMs: drain ? abortTimeoutMs : drainTimeoutMs });
    this.#closed.abort();
  }

  async #prepare(handler: BoundHandler): Promise<HandlerLoop[]> {
    const { title, body, instance } = handler;
    const { application, runtime, drainTimeoutMs } = this.#options;
    const call = async (hold: unknown): Promise<unknown> =>
      checkResult(handler, await body.call(instance, hold));
    try {
      const loops = await handler.prepare({
        conclave: this.conclave,
        application,
        runtime,
        call: (hold) => this.track(title, call(hold), enclosingCallbacks().at(-1)?.givenUp),
        onError: (error, job) => this.#log(job ? `${title}, ${job.label}` : title, error),
      });
      for (const loop of loops) await loop({ signal: AbortSignal.abort(), drainTimeoutMs });
      return loops;
    } catch (cause) {
      throw new Error(`${title} cannot start: ${errorMessage(cause)}`, { cause });
    }
  }

  async #run(title: string, loop: HandlerLoop): Promise<void> {
    const { drain, drainTimeoutMs } = this.#options;
    // Passing on `drain: false` would also abort running jobs if the application calls `conclave.shutdown` itself.
    // Without a signal, the client's drain stops the loop.
    const stop = drain === false ? { signal: this.#stop.signal } : { drain };
    try {
      await this.track(title, loop({ ...stop, drainTimeoutMs }));
    } catch (error) {
      // A `@CronOnce` has two loops, which usually fail for the same reason.
      if (this.#stop.signal.aborted || this.#failed.has(title)) return;
      this.#failed.add(title);
      this.#failure = `${title} has stopped until this replica is restarted`;
      this.#log(this.#failure, error);
    }
  }

  async #warnOfAbandonedSchedules(handlers: readonly BoundHandler[]): Promise<void> {
    const { application } = this.#options;
    if (application === undefined) return;
    const warnings = abandonedSchedules(this.conclave, handlers, { application, signal: this.#stop.signal });
    for await (const warning of warnings) this.#logger.warn(warning);
  }

  /** Stops the loops, which abort the `signal` of their handlers immediately. */
  async #abortWork(): Promise<void> {
    const { runtime, drainTimeoutMs } = this.#options;
    // Start this timer before stopping the loops, or they would give up their handlers before the warning names them.
    const sequence = new StopSequence(runtime, stopTimes.abort(drainTimeoutMs));
    whenAborted(sequence.givenUp, () =>
      this.#warnOfTimeout(this.#running.values(), 'and the shutdown continues without it'),
    );
    this.#stop.abort(new ClosedError(shuttingDown));
    await this.#awaitCleanup(sequence, this.#untilCallsEnd());
  }

  /**
   * Drains the whole client, including the `work` and `lead` calls that providers have made themselves.
   * `conclave.shutdown` does not fit here: at its timeout, it would close the client before Nest's hooks.
   */
  async #letWorkFinish(): Promise<void> {
    const { runtime, drainTimeoutMs } = this.#options;
    const client = Conclave.contextOf(this.conclave);
    const untilIdle = (): Promise<void> => client.tasks.untilCallbacksEnd().then(() => this.#untilCallsEnd());
    const reason = new ClosedError(shuttingDown);
    const atStart = [...this.#running.keys()];
    const sequence = new StopSequence(runtime, stopTimes.shutdown(drainTimeoutMs));
    this.#stop.abort(reason);
    client.startDrain();
    await raceSignal(untilIdle(), sequence.aborted).catch(() => {});
    client.endDrain(reason);
    // Nest may still accept requests, so a call that started during the drain is not overdue. The client's
    // callbacks include such calls.
    const overdue =
      this.#running.size > 0
        ? atStart.flatMap((work) => this.#running.get(work) ?? [])
        : client.tasks.runningCallbacks();
    if (overdue.length === 0 || !sequence.aborted.aborted) {
      sequence.end();
      return;
    }
    this.#warnOfTimeout(overdue, 'so it is aborted');
    for (const hold of this.#holds) hold.interrupt(reason);
    await this.#awaitCleanup(sequence, untilIdle()); // cleanup may need the providers
  }

  /** Waits for `idle`, and then gives up the callbacks that are aborted by now, so that `close` does not wait again. */
  async #awaitCleanup(sequence: StopSequence, idle: Promise<void>): Promise<void> {
    const aborted = Conclave.contextOf(this.conclave).tasks.abortedCallbacks();
    await sequence.race(idle).catch(() => aborted.forEach(giveUp));
  }

  #warnOfTimeout(titles: Iterable<string>, consequence: string): void {
    for (const title of new Set(titles))
      this.#logger.warn(
        `${title} is still running after ${this.#options.drainTimeoutMs} ms, ${consequence}. Make it finish sooner, or increase drainTimeoutMs.`,
      );
  }

  async #untilCallsEnd(): Promise<void> {
    while (this.#running.size > 0) await Promise.allSettled(this.#running.keys());
  }

  #log(label: string, error: unknown): void {
    const summary = summarizeError(error);
    this.#logger.error(`${label}: ${summary.message}`, summaryText(summary));
  }
}
