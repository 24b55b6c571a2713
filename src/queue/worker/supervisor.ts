import type { CallMonitor } from '../../base/call-failures.js';
import { outsideCallbacks } from '../../base/callback-context.js';
import { abortOn } from '../../base/cancellation.js';
import { report } from '../../base/diagnostics.js';
import { isConclaveError } from '../../base/errors.js';
import { counted } from '../../base/format.js';
import { keepProcessAlive, sleep } from '../../base/runtime.js';
import { raceSignal, Wait } from '../../base/wait.js';
import { checkDrainOptions, CallbackDrain, type DrainOptions } from '../../core/context/drain.js';
import { errorListener } from '../../core/context/error-listener.js';
import { mayPass, repeatedErrorMs, runMonitored } from '../../core/context/long-running.js';
import { checkRate, type Rate } from '../../core/rate-tokens/rate.js';
import type { TokenSupply } from '../../core/rate-tokens/token-supply.js';
import { defaultDrainTimeoutMs } from '../../core/session/stop-sequence.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { isAwaitingCredentials } from '../../store/request/rejections.js';
import { isUnreachableOrUnknown, retry } from '../../store/request/retry.js';
import { ResultSweeper } from '../maintenance/kept-results.js';
import type { QueueMaintenance } from '../maintenance/maintenance.js';
import { resolveDependencies } from '../maintenance/resolve-dependencies.js';
import type { QueueContext } from '../model/context.js';
import { isExhausted } from '../read/exhausted.js';
import { observeQueue } from '../read/observe.js';
import type { Delivery } from './delivery.js';
import { WorkerStats } from './worker-stats.js';

const warningIntervalMs = 60_000;
/** How often a worker with `untilEmpty` checks whether it is still busy, which takes no request. */
const busyCheckMs = 100;

export type WorkerContext = QueueContext & { readonly maintenance: QueueMaintenance };

/** See `WorkOptions`. */
interface SupervisorOptions extends DrainOptions {
  readonly rate?: Rate | undefined;
  readonly untilEmpty?: boolean | undefined;
  readonly onError?: ((error: unknown, delivery?: Delivery) => void) | undefined;
}

export const supervisorOptionNames = [
  'rate',
  'signal',
  'untilEmpty',
  'drain',
  'drainTimeoutMs',
  'onError',
] as const;

/** Starts, stops and drains the loops of one `work` or `workBatches` call, and handles their errors. */
export class WorkerSupervisor {
  /** Ends the loops. Aborts with `#draining`, or earlier for `untilEmpty`, which lets handlers run undisturbed. */
  readonly stop: AbortController = new AbortController();
  readonly drain: CallbackDrain;
  readonly drainTimeoutMs: number;
  readonly title: string;
  readonly rate: Rate | undefined;
  /** Undefined if the worker has no `rate`, or the dispatcher applies it. */
  readonly tokens: TokenSupply | undefined;
  /** Aborts with the caller's signal, on shutdown or close, or with an error that stops all loops. */
  readonly #draining = new AbortController();
  readonly #context: WorkerContext;
  readonly #options: SupervisorOptions;
  readonly #onError: SupervisorOptions['onError'];
  /** The latest warning for each result of `hasLogged`, so that logged errors cannot hide the others. */
  readonly #warnings = new Map<string, { readonly at: number; omitted: number }>();
  #monitor: CallMonitor | undefined;
  #quotaReportedAt = -Infinity;
  /** Whether the worker has had a job since `#untilIdle` last checked. */
  #wasBusy = false;

  /** @throws TypeError, RangeError for an invalid option */
  constructor(context: WorkerContext, options: SupervisorOptions, title: string) {
    const { client, layout } = context;
    const { rate, drainTimeoutMs = defaultDrainTimeoutMs, untilEmpty = false, onError } = options;
    this.#context = context;
    this.#options = options;
    this.title = title;
    checkDrainOptions(options, title);
    if (typeof untilEmpty !== 'boolean')
      throw new TypeError(
        `${title}: untilEmpty must be true or false, got a value of type ${typeof untilEmpty}`,
      );
    abortOn(this.stop, [this.#draining.signal]);
    this.drain = new CallbackDrain(client, this.#draining.signal, { ...options, callbacks: 'finite' });
    this.drainTimeoutMs = drainTimeoutMs;
    if (onError !== undefined && typeof onError !== 'function')
      throw new TypeError('onError must be a function');
    this.#onError = errorListener(client, title, options);
    this.rate = rate === undefined ? undefined : checkRate(rate, `${layout.title}: rate`);
    if (this.rate) this.tokens = context.form.queueTokens?.(context, this.rate);
  }

  /**
   * Starts the loops, which must end after `stop` aborts, and waits for that until `drain` gives up.
   *
   * @param concurrency the number of jobs that the loops can run concurrently
   */
  run(concurrency: number, start: () => readonly Promise<void>[]): Promise<void> {
    const call = { title: this.title, onError: (error: unknown) => this.report(error) };
    return runMonitored(this.#context.client, call, (monitor) => {
      this.#monitor = monitor;
      return this.#run(concurrency, start);
    });
  }

  async #run(concurrency: number, start: () => readonly Promise<void>[]): Promise<void> {
    const { client, maintenance } = this.#context;
    const { signal, untilEmpty } = this.#options;
    client.closing.throwIfAborted();
    if (signal?.aborted || client.stopping.aborted) return;

    const { runtime } = client;
    const lifetime = Wait.start(runtime, { signal }, this.title);
    const keepAlive = keepProcessAlive(runtime);
    lifetime.abortOn(client.stopping);
    abortOn(this.#draining, [lifetime.signal]);
    const removeWorker = WorkerStats.addWorker(this.#context, { concurrency, rate: this.rate });
    const loops = untilEmpty ? [...start(), this.#stopWhenEmpty()] : start();
    try {
      await raceSignal(Promise.all(loops), this.#draining.signal);
    } catch (error) {
      // A handler that outlasts this wait still settles its job. `close` may cut the wait short.
      await this.drain.wait(Promise.allSettled(loops));
      await maintenance.sweepBeforeExit();
      const isStoppedByCaller = signal?.aborted && error === signal.reason;
      if (!client.isShutdown(error) && !isStoppedByCaller) throw error;
    } finally {
      removeWorker();
      keepAlive.cancel();
      lifetime.end();
    }
  }

  async #stopWhenEmpty(): Promise<void> {
    const options = {
      signal: this.stop.signal,
      onRetry: (error: unknown) => this.report(error),
      untilNeeded: () => this.#untilIdle(),
    };
    const notYet = (error: unknown): false => {
      if (options.signal.aborted || isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) return false;
      if (!mayPass(this.#context.client, error)) throw error;
      this.report(error);
      return false;
    };
    // The runners report its errors.
    const { migration } = this.#context.form;
    if (migration) await migration.untilConverted(this.#context, options.signal).catch(() => {});
    await this.#fireDueSchedules(); // only once, or a frequent schedule would keep the worker running
    try {
      for await (const { state } of observeQueue(this.#context, options)) {
        if (!(await isExhausted(this.#context, state, options.signal).catch(notYet))) continue;
        this.stop.abort();
        // The process may exit next. A dead dependent needs a note of the last completion, and no lease removes the
        // results that a finished flow has kept.
        const loop = this.#context.maintenance.catchUp?.loops.get(resolveDependencies);
        if (loop && (ResultSweeper.request(loop) || state.dead > 0))
          await raceSignal(loop.untilCaughtUp(), this.#draining.signal);
      }
    } catch (error) {
      this.#draining.abort(error);
    }
  }

  /** Delays the next count of the jobs, which visits all of them, while this worker has some. Never rejects. */
  async #untilIdle(): Promise<void> {
    const { runtime } = this.#context.client;
    const { signal } = this.stop;
    while (!signal.aborted && (this.drain.running > 0 || this.#wasBusy)) {
      this.#wasBusy = this.drain.running > 0; // the next check may fall between two jobs
      await sleep(runtime, busyCheckMs, { signal }).catch(() => {});
    }
  }

  /** Never rejects: a schedule that cannot fire stays due, and must not keep the worker from finishing. */
  #fireDueSchedules(): Promise<void> {
    const { client, maintenance } = this.#context;
    const { signal } = this.stop;
    const endUse = maintenance.use();
    const fire = async (): Promise<void> => maintenance.catchUp?.fireDueSchedules(signal);
    const shouldRetry = (error: unknown): boolean => {
      if (signal.aborted || !isUnreachableOrUnknown(error) || isSpaceExceeded(error)) return false;
      this.report(error);
      return true;
    };
    return retry(client.runtime, fire, { signal, shouldRetry }).then(endUse, endUse);
  }

  /** Records that a job was claimed, so etcd is not over quota. */
  claimed(): void {
    this.#wasBusy = true;
    this.#quotaReportedAt = -Infinity;
    this.#monitor?.recovered();
  }

  /** Handles an error of claiming or settling: stops the worker if it is fatal, and reports it otherwise. */
  stopOrReport(error: unknown, delivery?: Delivery): void {
    const { signal } = this.stop;
    if (signal.aborted) {
      // A job that could not be settled during a drain will run again, so that must not go unnoticed.
      if (delivery && !this.drain.ending.aborted && error !== signal.reason) this.report(error, delivery);
      return;
    }
    if (this.#isFatal(error, delivery)) this.#draining.abort(error);
    else if (delivery) this.report(error, delivery);
    else this.reportWhileWaiting(error);
  }

  /** Reports an error after which the worker keeps waiting for a job. */
  reportWhileWaiting(error: unknown): void {
    if (!isFromSchema(error)) outsideCallbacks(() => this.#monitor?.retrying(error));
    if (isAwaitingCredentials(error)) return; // the monitor reports it

    if (isSpaceExceeded(error)) {
      const now = this.#context.client.runtime.now();
      if (now - this.#quotaReportedAt < repeatedErrorMs) return;
      this.#quotaReportedAt = now;
    }
    outsideCallbacks(() => this.report(error));
  }

  /** Calls `onError`, and stops the worker if that throws. Without `onError`, emits a warning. */
  report(error: unknown, delivery?: Delivery): void {
    if (!this.#onError) {
      this.#warn(error, delivery);
      return;
    }
    try {
      this.#onError(error, delivery);
    } catch (thrown) {
      // A worker that is already stopping does not reject with this error.
      if (this.#draining.signal.aborted)
        this.#context.client.reporter.warn(`${this.title}: onError threw while the worker was stopping`, {
          error: thrown,
        });
      else this.#draining.abort(thrown);
    }
  }

  #warn(error: unknown, job: Delivery | undefined): void {
    const { reporter, runtime } = this.#context.client;
    const logged = reporter.hasLogged(error);
    const latest = this.#warnings.get(logged);
    if (latest && runtime.now() - latest.at < warningIntervalMs) {
      latest.omitted++;
      return;
    }
    this.#warnings.set(logged, { at: runtime.now(), omitted: 0 });
    const where = job ? ` in attempt ${job.attempt} of job ${JSON.stringify(job.id)}` : '';
    const omitted = latest?.omitted ? `, after ${counted(latest.omitted, 'error')} not shown` : '';
    const message = `${this.title}: error${where}${omitted}. Pass onError to receive every error; without it, at most one per minute is shown.`;
    if (logged === 'yes') report('conclave:warning', () => ({ message, error }));
    else reporter.warn(message, { error });
  }

  /** Checks whether an error stops the worker. An error that concerns only one delivery never does. */
  #isFatal(error: unknown, delivery: Delivery | undefined): boolean {
    if (delivery && !isConclaveError(error, 'AUTH', 'CLOSED', 'SESSION_LOST')) return false;
    return !mayPass(this.#context.client, error, 'HOLD_LOST', 'CONFLICT');
  }
}

/** A schema that rejects a value or times out fails one attempt, and the worker stays healthy. */
function isFromSchema(error: unknown): boolean {
  if (isConclaveError(error, 'WAIT_TIMEOUT')) return error.jobId !== undefined;
  return isConclaveError(error, 'INVALID_VALUE');
}
