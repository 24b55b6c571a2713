import { AsyncResource } from 'node:async_hooks';
import { inOwnContext } from '../../../../base/callback-context.js';
import { Cancellation } from '../../../../base/cancellation.js';
import { HoldLostError } from '../../../../base/errors.js';
import { systemRuntime } from '../../../../base/runtime.js';
import { inspectedAs, serializable, serializableResponse } from '../../../../base/serializable.js';
import { checkOptions } from '../../../../base/wait.js';
import { isCausedByDrain } from '../../../../core/context/drain.js';
import type { Compare } from '../../../../store/model/operations.js';
import { checkStep } from '../../check-step.js';
import { observeThrow } from '../../observe-throw.js';
import type { IpcChannel } from '../channel.js';
import { packError } from '../packed-error.js';
import { type PackedJson, packJson } from '../packed-json.js';
import type { ProcessDelivery, ProcessHandler } from '../process-handler.js';
import type { ChildCalls, JobFields, ParentCalls, RunOutcome } from '../protocol.js';
import { ProgressReporter } from './progress-reporter.js';

export type Parent = IpcChannel<ParentCalls, ChildCalls>;

/** Counts across attempts, so that a leftover step is never mistaken for a step of the next job. */
let stepCalls = 0;

/** One call of the handler, with a delivery that forwards its method calls to the parent. */
export class Attempt {
  readonly #parent: Parent;
  readonly #job: JobFields;
  readonly #guard: readonly Compare[];
  readonly #stopping = new Cancellation();
  readonly #stopped = new Cancellation();
  readonly #steps = new Map<number, () => unknown>();
  readonly #progress = new ProgressReporter<PackedJson>(systemRuntime, (value) =>
    this.#call('progress', value),
  );
  #isCancelled = false;
  /** False once the handler has settled the job without failing the attempt, or `stopping.throwIfAborted()` has thrown. */
  #mayFail = true;
  #isFinished = false;
  /** The copy of the parent's `Delivery.resultError`. */
  #resultError: Error | undefined;

  constructor(parent: Parent, job: JobFields, guard: readonly Compare[]) {
    this.#parent = parent;
    this.#job = job;
    this.#guard = guard;
  }

  async run(handler: ProcessHandler): Promise<RunOutcome> {
    const { id, attempt, key, fencingToken } = this.#job;
    const delivery = this.#delivery();
    serializable(delivery);
    inspectedAs(delivery, { id, attempt, key, fencingToken: String(fencingToken) });
    try {
      return packJson(await inOwnContext(() => handler(delivery)));
    } catch (error) {
      // The parent cannot check these cases, because it receives only a copy of the error.
      if (error !== undefined && error === this.#resultError) return 'result rejected';
      if (!this.#stopped.aborted && isCausedByDrain(error, this.#stopping)) return 'stopped';
      throw error;
    } finally {
      this.#progress.flush();
      this.#isFinished = true;
      // An unhandled rejection crashes the process in this event loop turn. Wait for that, so that it fails
      // this job instead of the next.
      await new Promise<void>((resolve) => systemRuntime.afterThisTurn?.(resolve));
    }
  }

  async runStep(call: number): Promise<PackedJson> {
    const work = this.#steps.get(call);
    if (!work) throw new Error('the handler finished before this step started. Await every step.');
    return packJson(await work());
  }

  stop(reason: unknown): void {
    this.#stopping.abort(reason);
  }

  abort(reason: unknown, { isCancelled }: { readonly isCancelled: boolean }): void {
    this.#isCancelled = isCancelled;
    this.#stopped.abort(reason);
    this.#stopping.abort(reason);
  }

  #delivery(): ProcessDelivery {
    const isCancelled = (): boolean => this.#isCancelled;
    const isLastAttempt = (): boolean => this.#job.isLastAttempt && this.#mayFail && !this.#stopped.aborted;
    const ruleOutFailure = (): void => {
      this.#mayFail = false;
    };
    return {
      ...this.#job,
      signal: this.#stopped.signal,
      stopping: observeThrow(this.#stopping.signal, ruleOutFailure),
      get isCancelled() {
        return isCancelled();
      },
      get isLastAttempt() {
        return isLastAttempt();
      },
      ack: async (result, options?: object) => {
        if (Object.keys(options ?? {}).length > 0)
          throw new TypeError(
            'ack does not accept options in a child process. Use enqueueFlow for follow-up jobs.',
          );
        return this.#call('ack', packJson(result)).then(ruleOutFailure, (error: unknown) => {
          if (error instanceof TypeError || error instanceof RangeError) this.#resultError = error;
          throw error;
        });
      },
      retry: async (options = {}) => {
        checkOptions(options, ['delayMs', 'error'], 'retry'); // a copy would hide the kind of object
        return this.#call('retry', { ...options, error: undefined }, packError(options.error));
      },
      fail: (error) => this.#call('fail', packError(error)),
      postpone: (options) => this.#call('postpone', options).then(ruleOutFailure),
      release: () => this.#call('release').then(ruleOutFailure),
      progress: (value) => this.#progress.report(packJson(value)),
      step: (name: string, work: () => unknown) => this.#step(name, work),
      guard: () => [...this.#guard],
      commit: (async (ops) =>
        serializableResponse((await this.#call('commit', ops)) as object)) as ProcessDelivery['commit'],
    };
  }

  async #step(name: string, work: () => unknown): Promise<unknown> {
    checkStep(name, work);
    const call = stepCalls;
    stepCalls++;
    let working: Promise<unknown> | undefined;
    this.#steps.set(
      call,
      AsyncResource.bind(() => {
        working = Promise.resolve().then(() => work());
        return working;
      }),
    );
    try {
      const outcome = await this.#call('step', name, call);
      return outcome === 'unstored' ? await working : outcome.result;
    } catch (error) {
      await working; // rethrows the step's original error instead of the parent's copy
      throw error;
    } finally {
      this.#steps.delete(call);
    }
  }

  /**
   * Rejects calls made after the handler has finished, because the parent would apply them to the next job.
   */
  readonly #call: Parent['call'] = (name, ...args) => {
    if (name !== 'progress') this.#progress.flush(); // the call may settle the job
    if (!this.#isFinished) return this.#parent.call(name, ...args);
    const text = `the handler of job ${JSON.stringify(this.#job.id)} has already finished, so this ${name} call had no effect`;
    return Promise.reject(new HoldLostError(text, this.#job));
  };
}
