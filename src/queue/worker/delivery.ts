import { Cancellation } from '../../base/cancellation.js';
import { ConflictError, isConclaveError, WaitTimeoutError } from '../../base/errors.js';
import { checkJson, type Json } from '../../base/json.js';
import { checkDuration } from '../../base/numbers.js';
import { type Timer, toDate } from '../../base/runtime.js';
import { checkOptions, raceSignal, withGrace } from '../../base/wait.js';
import { whenAborted } from '../../base/when-aborted.js';
import { commitExactlyOnce } from '../../hold/exactly-once.js';
import { Grant } from '../../hold/grant.js';
import { Hold } from '../../hold/hold.js';
import { TicketWriter } from '../../line/ticket-writer.js';
import { encodeTicket } from '../../line/ticket-value.js';
import { put } from '../../store/model/operations.js';
import { isUnavailable, retry } from '../../store/request/retry.js';
import { beginProcessing, type Processing, reportSettling, type Verdict } from './tracing.js';
import { beginSending, withTrace } from '../enqueue/tracing.js';
import { FailJob } from './fail-job.js';
import { errorText } from '../model/attempts.js';
import { afterFailure, failedRecord, type Failure } from '../model/old-attempts.js';
import { attemptOf, encode, type JobBody } from '../model/records.js';
import { NextJob, prepareNext, toQueues } from '../enqueue/next-job.js';
import { type Disposition, type HeldJob, settle } from './settle.js';
import type { QueueContext } from '../model/context.js';
import { Steps } from './steps.js';

export interface RetryOptions {
  /**
   * The delay before the next attempt, in milliseconds. `Infinity` delays the job indefinitely.
   *
   * @default computed from the job's `backoff`
   */
  readonly delayMs?: number;
  /** The reason for the failure, which is stored with the job. */
  readonly error?: unknown;
}

export interface AckOptions {
  /**
   * Follow-up jobs to enqueue atomically with the acknowledgment. Create them with `queue.nextJob(value)` on
   * any queue of the same Conclave. They are enqueued even if their queue is full.
   */
  readonly next?: NextJob | readonly NextJob[];
}

/**
 * A job that this process has claimed, and a `Hold` on that claim. Settle it with `ack`, `retry` or `fail`.
 *
 * Guarantees: `ack`, `retry` and `fail` are conditional on the claim. Once the claim is lost and another
 * worker may have the job, they change nothing and reject with `HoldLostError`. At most one delivery of a job
 * can be settled at any time, and at most one `ack` ever succeeds.
 *
 * Not guaranteed: that a job is delivered only once. A worker may do the work and then be lost before it
 * settles the job. Protect the job's writes with `guard()` or with `fencingToken`, which is greater than the
 * token of every earlier delivery of the job.
 *
 * Disposing of an unsettled delivery returns the job to the queue immediately, and the attempt does not
 * count.
 */
export class Delivery<T = unknown> extends Hold {
  readonly id: string;
  readonly value: T;
  /**
   * The attempt number, starting at 1. Failures and lost workers count; deliveries that were returned to the
   * queue do not.
   */
  readonly attempt: number;
  /** The time the job was enqueued, by the clock of the enqueuing process. */
  readonly enqueuedAt: Date;
  readonly #context: QueueContext;
  readonly #steps: Steps;
  #job: HeldJob;
  readonly #decision: Decision;
  readonly #progress: TicketWriter;
  /** Aborts when nobody wants the job done by this worker any more: it is cancelled or lost, or has taken too long. */
  readonly #unwanted = new Cancellation();
  #overdue: WaitTimeoutError | undefined;
  #timeoutMs = Infinity;
  #limit: Timer | undefined;

  /** @internal */
  static of<T>(
    context: QueueContext,
    job: HeldJob,
    value: T,
    { waitedMs, timeoutMs, onEnd }: DeliveryOptions,
  ): Delivery<T> {
    const decision = new Decision({ kind: 'returned' });
    const ended = (): void => {
      delivery.#limit?.cancel();
      onEnd();
    };
    const giveBack = (): Promise<boolean> => {
      decision.over.abort(undefined);
      const verdict = decision.disposition;
      const settled = settle(context, job, verdict, ended);
      if (decision.processing) reportSettling(decision.processing, { job, verdict }, settled);
      return settled;
    };
    const delivery = new Delivery(new Grant(job.ticket, waitedMs, giveBack), context, job, value, decision);
    delivery.#timeoutMs = timeoutMs;
    return delivery;
  }

  private constructor(grant: Grant, context: QueueContext, job: HeldJob, value: T, decision: Decision) {
    super(grant);
    this.id = job.id;
    this.value = value;
    this.attempt = attemptOf(job.record);
    this.enqueuedAt = toDate(job.body.enqueuedAt);
    this.#context = context;
    this.#job = job;
    this.#steps = new Steps(job.body, (steps) => this.#keepSteps(steps));
    this.#decision = decision;
    this.#progress = new TicketWriter(job.ticket);
    const { releaseRequested } = this;
    whenAborted(releaseRequested, () => {
      this.requestStop(releaseRequested.reason);
      this.#unwanted.abort(releaseRequested.reason);
    });
  }

  /**
   * Whether the job was canceled with `queue.cancel`, in which case `signal` has aborted. You can still
   * acknowledge the job. If you do not, it is not retried.
   */
  get isCancelled(): boolean {
    return this.releaseRequested.aborted;
  }

  /** Aborts when the job is lost, or its settlement begins: before the store hears of that. @internal */
  get over(): Cancellation {
    return this.#decision.over;
  }

  /** It is over, and not by the choice of its handler: lost, cancelled, or it has taken too long. @internal */
  get isTakenAway(): boolean {
    return this.over.aborted && !this.#decision.isByHandler;
  }

  /** How long the attempt may take. @internal */
  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  /** How long its session can be trusted without another renewal. @internal */
  get remainingMs(): number {
    return this.grant.ticket.session.remainingMs;
  }

  /**
   * Acknowledges the job as completed. With `next`, the same transaction enqueues the follow-up jobs, so
   * either both happen or neither does.
   *
   * @param result any JSON-serializable value. It is available to `waitFor` for the queue's `keepMs`.
   * @throws HoldLostError if the delivery was already lost, in which case the job goes to another worker
   * @throws OutcomeUnknownError if the session ended before etcd responded
   * @throws ConflictError if the delivery was already settled in another way, or released
   * @throws TypeError if the result is not JSON-serializable, RangeError if it exceeds 900,000 bytes, or a
   *   validation error of `enqueue` for a follow-up job. In these cases the delivery stays unsettled.
   */
  async ack(result?: unknown, options: AckOptions = {}): Promise<void> {
    checkOptions(options, ['next'], 'ack');
    const done = completed(result);
    const { next } = options;
    // At once: whoever does not wait for it may give the job back, or end its handler, right after this.
    if (next === undefined) return this.#settle('ack', done);
    const prepared = await prepareNext(next instanceof NextJob ? [next] : next, this.#context, this.id);
    const jobs = prepared.map((each) => {
      const sending = beginSending(each.context, [each.job]);
      return { ...each, job: withTrace(each.job, sending), sending };
    });
    try {
      await this.#settle('ack', jobs.length > 0 ? { ...done, next: () => toQueues(jobs) } : done);
    } catch (error) {
      for (const { sending } of jobs) sending?.fail(error);
      throw error;
    } finally {
      for (const { sending } of jobs) sending?.end();
      for (const { onPut } of jobs) onPut();
    }
  }

  /**
   * Returns the job to the queue with a delay, after which any worker can claim it. This never counts as an
   * attempt, no matter how often the job is postponed.
   *
   * @param options `delayMs` is the delay in milliseconds. With 0, the job goes behind the waiting jobs of
   *   its priority.
   * @throws the same errors as `ack`; RangeError for an invalid delay
   */
  async postpone(options: { readonly delayMs: number }): Promise<void> {
    checkOptions(options, ['delayMs'], 'postpone');
    const delayMs = checkDuration(options.delayMs, 'delayMs');
    const record = { ...this.#job.record, because: 'returned' as const };
    return this.#settle('postpone', { kind: 'requeue', job: { ...this.#job, record }, delayMs });
  }

  /**
   * Runs a named step of the job and stores its result until the job finishes, so that later attempts skip
   * the step. If a step with this name has already completed, returns the stored result without calling
   * `work`. Costs one round trip.
   *
   * Guarantees: a stored result was produced while this process held the job.
   *
   * Not guaranteed: that a step runs only once. If the process dies after `work` has had an effect but before
   * the result is stored, the next attempt runs the step again. Pass an idempotency key to external services,
   * such as `id` combined with the step name.
   *
   * @param work returns a JSON-serializable value or `undefined`. The step resolves with a JSON copy of that
   *   value.
   * @throws any error that `work` throws, in which case nothing is stored
   * @throws HoldLostError if the job is lost before the result is known to be stored
   * @throws TypeError or RangeError if the result is not JSON-serializable. The step still counts as
   *   completed, and later attempts get `undefined`.
   * @throws OutcomeUnknownError if etcd is over quota
   */
  async step<Result extends Json<Result>>(
    name: string,
    work: () => Result | Promise<Result>,
  ): Promise<Result>;
  /**
   * Runs a named step whose result does not survive JSON serialization unchanged: a Date comes back as a
   * string, a Map as `{}`, and an object loses its methods. Otherwise it behaves like the first overload.
   */
  async step(name: string, work: () => unknown): Promise<unknown>;
  async step(name: string, work: () => unknown): Promise<unknown> {
    if (typeof name !== 'string' || name === '')
      throw new TypeError('the step name must be a non-empty string');
    if (typeof work !== 'function') throw new TypeError(`step ${JSON.stringify(name)} requires a function`);
    this.assertActive();
    return this.#steps.run(name, work);
  }

  /**
   * Fails this attempt and schedules a retry. If this was the last attempt (`attempts`), the job moves to the
   * dead-letter queue.
   *
   * @throws the same errors as `ack`; RangeError for an invalid delay
   */
  async retry(options: RetryOptions = {}): Promise<void> {
    checkOptions(options, ['delayMs', 'error'], 'retry');
    if (options.delayMs !== undefined) checkDuration(options.delayMs, 'delayMs');
    const { error, delayMs } = options;
    return this.#settle('retry', this.#afterFailure({ error, delayMs }));
  }

  /**
   * Fails the job permanently and moves it to the dead-letter queue.
   *
   * @param error the reason, which is stored with the job
   * @throws the same errors as `ack`
   */
  async fail(error: unknown): Promise<void> {
    return this.#settle('fail', this.#dead(error));
  }

  /**
   * Returns the job to the queue, unless it is already settled. The job goes to the front of its priority,
   * where any worker can claim it. The attempt does not count.
   *
   * @throws the same errors as `ack`
   */
  override release(): Promise<void> {
    this.#decision.decide('release');
    return super.release();
  }

  /**
   * Reports the job's progress to `queue.events()` and `queue.inspect()`. Costs one round trip.
   *
   * @throws HoldLostError if the job was lost, in which case `signal` has aborted
   * @throws TypeError if the value is not JSON-serializable; RangeError if it exceeds 900,000 bytes
   */
  async progress(value: unknown): Promise<void> {
    this.assertActive();
    const { holder, runtime } = this.grant.ticket.session.options;
    const ticket = encodeTicket(holder, runtime.wallNow(), { progress: checkJson(value) });
    try {
      await this.#progress.write(ticket);
    } catch (error) {
      if (isConclaveError(error, 'HOLD_LOST')) this.keyGone(this.key);
      throw error;
    }
  }

  /**
   * The attempt begins: its time limit counts from here.
   *
   * @internal
   */
  begin(): void {
    this.#decision.processing = beginProcessing(this.#context, this.#job, this);
    if (this.#decision.processing) this.reportAs(this.#decision.processing);
    const timeoutMs = this.#timeoutMs;
    if (timeoutMs === Infinity || isConclaveError(this.signal.reason, 'HOLD_LOST')) return;
    const { runtime } = this.grant.ticket.session.options;
    this.#limit = runtime.setTimer(timeoutMs, () => this.#timeIsUp(timeoutMs), { isLimit: true });
  }

  /**
   * Runs the handler and settles the job: acknowledged if the handler returns, tried again if it throws.
   *
   * @internal
   * @returns what went wrong, if there is anything to tell
   */
  async handle(
    handler: (delivery: this) => unknown,
    { ending, graceMs, onHandled }: HandleOptions,
  ): Promise<Trouble | undefined> {
    if (this.isCancelled) {
      await this.release();
      return undefined;
    }
    this.begin();
    const { signal } = this;
    whenAborted(signal, () => {
      if (isConclaveError(signal.reason, 'HOLD_LOST')) this.#unwanted.abort(signal.reason);
    });
    const { runtime } = this.grant.ticket.session.options;
    let trouble: Trouble | undefined;
    await this.runAndRelease(async () => {
      const running = this.#run(handler, ending);
      const grace = { signal: this.#unwanted, graceMs };
      trouble = await withGrace(runtime, grace, (over) => raceSignal(running, over)).catch(() => {
        // The handler goes on, without its job.
        this.#decision.decide('cancel', { kind: 'cancelled' });
        return undefined;
      });
      onHandled();
    }, ending);
    return this.#overdue ? { error: this.#overdue, hasFailed: true } : trouble;
  }

  /** Runs the handler, and decides what becomes of its job. Never rejects. */
  async #run(handler: (delivery: this) => unknown, ending: AbortSignal): Promise<Trouble | undefined> {
    try {
      return this.#done(await handler(this));
    } catch (error) {
      if (this.isCancelled) {
        this.#decision.decide('cancel', { kind: 'cancelled' });
        return undefined;
      }
      if (error instanceof FailJob) this.#decision.decide('fail', this.#dead(error));
      else if (ending.aborted) return undefined;
      else this.#decision.decide('retry', this.#afterFailure({ error }));
      return { error, hasFailed: true };
    }
  }

  /** The handler has returned, so the job is done, whatever that was. @returns why the result is not kept */
  #done(result: unknown): Trouble | undefined {
    if (this.#decision.isMade) return undefined;
    try {
      this.#decision.decide('ack', completed(result));
      return undefined;
    } catch (cause) {
      this.#decision.decide('ack', { kind: 'completed' });
      const job = `job ${JSON.stringify(this.id)}`;
      const why = cause instanceof Error ? cause.message : String(cause);
      const text = `${job} completed, but its result cannot be stored: ${why}`;
      return { error: new TypeError(text, { cause }), hasFailed: false };
    }
  }

  async #keepSteps(steps: NonNullable<JobBody['steps']>): Promise<void> {
    const body: JobBody = { ...this.#job.body, steps };
    const { session } = this.grant.ticket;
    const { signal } = session;
    this.assertActive();
    const keep = put(this.#context.layout.job(this.id), encode(body));
    const parts = { if: this.conditions, then: [keep] };
    try {
      // What is done must not be done again because the store was away for a moment.
      const { isDone } = await retry(
        session.options.runtime,
        () => commitExactlyOnce(session, parts, signal),
        { signal, shouldRetry: isUnavailable },
      );
      if (!isDone) this.keyGone(this.key);
    } catch (error) {
      this.assertActive(); // or that is the reason
      throw error;
    }
    this.assertActive();
    this.#job = { ...this.#job, body };
  }

  /** The attempt has failed, whatever its worker does: the job, and its group, go on at once. */
  #timeIsUp(timeoutMs: number): void {
    const job = `job ${JSON.stringify(this.id)}`;
    const error = new WaitTimeoutError(
      `${job} did not finish within its timeoutMs of ${timeoutMs}`,
      timeoutMs,
    );
    if (this.#decision.isMade) return;
    this.#decision.decide('timeoutMs', this.#afterFailure({ error }));
    this.#overdue = error;
    this.requestStop(error);
    this.#unwanted.abort(error);
    void super.release().catch(() => {});
  }

  #dead(error: unknown): Verdict {
    const { runtime } = this.grant.ticket.session.options;
    const record = failedRecord(runtime, this.#job.record, errorText(error));
    return { kind: 'dead', job: { ...this.#job, record }, reason: 'failed', failure: { error } };
  }

  #afterFailure(failure: Failure): Verdict {
    return { ...afterFailure(this.grant.ticket.session.options.runtime, this.#job, failure), failure };
  }

  #settle(method: SettleMethod, disposition: Verdict): Promise<void> {
    const first = this.#decision.decide(method, disposition);
    if (first === method) return super.release();
    throw new ConflictError(
      `job ${JSON.stringify(this.id)} was already settled by ${first}, so this ${method} call had no effect`,
    );
  }
}

/** What a handler has done that somebody should hear of. */
export interface Trouble {
  readonly error: unknown;
  /** False: the job is done all the same. */
  readonly hasFailed: boolean;
}

export interface DeliveryOptions {
  /** How long the caller has waited for the job. */
  readonly waitedMs: number;
  /** How long the attempt may take. */
  readonly timeoutMs: number;
  /** Called when the job is finished with. */
  readonly onEnd: () => void;
}

export interface HandleOptions {
  /** Aborts when the worker is to stop: if the handler throws after that, the job is given back. */
  readonly ending: AbortSignal;
  /** How long to wait for a handler whose job is cancelled or lost, or has taken too long. */
  readonly graceMs: number;
  /** Called when the handler has ended, and before its job is settled. */
  readonly onHandled: () => void;
}

type SettleMethod = 'ack' | 'retry' | 'fail' | 'postpone' | 'cancel' | 'release' | 'timeoutMs';

/** How the job is settled: the first call decides. */
class Decision {
  disposition: Verdict;
  /** Is told of it, once the attempt has begun. */
  processing: Processing | undefined;
  /** Aborts when it is carried out. */
  readonly over = new Cancellation();
  #method: SettleMethod | undefined;

  /** @param fallback applies if the delivery ends without a decision */
  constructor(fallback: Disposition) {
    this.disposition = fallback;
  }

  get isMade(): boolean {
    return this.#method !== undefined;
  }

  get isByHandler(): boolean {
    return this.isMade && this.#method !== 'cancel' && this.#method !== 'timeoutMs';
  }

  /** Only the first call counts. @returns its method */
  decide(method: SettleMethod, disposition: Verdict = this.disposition): SettleMethod {
    if (this.#method === undefined) {
      this.#method = method;
      this.disposition = disposition;
    }
    return this.#method;
  }
}

type Completion = Extract<Disposition, { kind: 'completed' }>;

/** With a copy of the result: the caller may change it before it is sent. */
function completed(result: unknown): Completion {
  if (result === undefined) return { kind: 'completed' };
  return { kind: 'completed', result: JSON.parse(JSON.stringify(checkJson(result))) as unknown };
}
