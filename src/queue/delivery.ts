import { Cancellation } from '../base/cancellation.js';
import { ConflictError, isConclaveError, WaitTimeoutError } from '../base/errors.js';
import { checkJson, type Json } from '../base/json.js';
import { checkDuration } from '../base/numbers.js';
import { type Timer, toDate } from '../base/runtime.js';
import { checkOptions, raceSignal, withGrace } from '../base/wait.js';
import { whenAborted } from '../base/when-aborted.js';
import { commitExactlyOnce } from '../hold/exactly-once.js';
import { Grant } from '../hold/grant.js';
import { Hold } from '../hold/hold.js';
import { TicketWriter } from '../line/ticket-writer.js';
import { encodeTicket } from '../line/ticket-value.js';
import { put } from '../store/model/operations.js';
import { retry } from '../store/request/retry.js';
import {
  beginProcessing,
  beginSending,
  type Processing,
  reportSettling,
  type Verdict,
  withTrace,
} from './activities.js';
import { FailJob } from './fail-job.js';
import { afterFailure, errorText, failedRecord, type Failure } from './failed-attempt.js';
import { attemptOf, encode, type JobBody } from './job.js';
import { NextJob, prepareNext, toQueues } from './next-job.js';
import { type Disposition, type HeldJob, type QueueParts, settle } from './settle.js';
import { Steps } from './steps.js';

export interface RetryOptions {
  /** How long to wait before the next attempt, milliseconds; Infinity: for ever. @default by the job's `backoff` */
  readonly delayMs?: number;
  /** The reason, kept with the job. */
  readonly error?: unknown;
}

export interface AckOptions {
  /** Jobs that follow this one, of any queue of this Conclave: `queue.nextJob(value)`. Also put if their queue is full. */
  readonly next?: NextJob | readonly NextJob[];
}

/**
 * A job that this process has taken: a `Hold` on its claim. Settle it with `ack`, `retry` or `fail`.
 *
 * Guarantees: `ack`, `retry` and `fail` compare the claim. Once it is lost and another worker may have the job, they change
 * nothing and reject with `HoldLostError`. Of all deliveries of a job, at most one is settled by its worker at a time, and
 * at most one `ack` ever succeeds.
 *
 * Not guaranteed: that a job is delivered only once. A worker that is lost before it has settled a job may have done the
 * work already. So guard what the job writes, by `guard()` or by `fencingToken`, which is larger than that of every earlier
 * delivery of the job.
 *
 * If it is disposed of before it is settled, the job is given back at once, and the attempt is not counted.
 */
export class Delivery<T = unknown> extends Hold {
  readonly id: string;
  readonly value: T;
  /** 1 for the first attempt. Failures and lost workers count, deliveries that were given back do not. */
  readonly attempt: number;
  /** By the clock of the process that enqueued it. */
  readonly enqueuedAt: Date;
  readonly #parts: QueueParts;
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
    parts: QueueParts,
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
      const settled = settle(parts, job, verdict, ended);
      if (decision.processing) reportSettling(decision.processing, { job, verdict }, settled);
      return settled;
    };
    const delivery = new Delivery(new Grant(job.ticket, waitedMs, giveBack), parts, job, value, decision);
    delivery.#timeoutMs = timeoutMs;
    return delivery;
  }

  private constructor(grant: Grant, parts: QueueParts, job: HeldJob, value: T, decision: Decision) {
    super(grant);
    this.id = job.id;
    this.value = value;
    this.attempt = attemptOf(job.record);
    this.enqueuedAt = toDate(job.body.enqueuedAt);
    this.#parts = parts;
    this.#job = job;
    this.#steps = new Steps(job.body, (steps) => this.#keepSteps(steps));
    this.#decision = decision;
    this.#progress = new TicketWriter(job.ticket);
    const { releaseRequested } = this;
    whenAborted(releaseRequested, () => {
      this.tellToStop(releaseRequested.reason);
      this.#unwanted.abort(releaseRequested.reason);
    });
  }

  /**
   * The job was cancelled (`queue.cancel`): `signal` has aborted. It may still be acknowledged; otherwise it is not tried
   * again.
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
   * The job is done. With `next`, the same transaction puts the jobs that follow it: all of that, or nothing.
   *
   * @param result kept for `waitFor`, for as long as the queue's `keepMs`: anything that JSON can carry
   * @throws HoldLostError if the delivery was lost before: the job goes to another worker; OutcomeUnknownError if the
   * session ended before the answer came; ConflictError if it was settled in another way, or given back; TypeError if JSON
   * cannot carry the result, RangeError if it is larger than 900,000 bytes, and what `enqueue` throws of a next job before any
   * I/O: the delivery is not settled then
   */
  async ack(result?: unknown, options: AckOptions = {}): Promise<void> {
    checkOptions(options, ['next'], 'ack');
    const done = completed(result);
    const { next } = options;
    // At once: whoever does not wait for it may give the job back, or end its handler, right after this.
    if (next === undefined) return this.#settle('ack', done);
    const prepared = await prepareNext(next instanceof NextJob ? [next] : next, this.#parts, this.id);
    const jobs = prepared.map((each) => {
      const sending = beginSending(each.parts, [each.job]);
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
   * Not now: the job waits, and is taken again later, by any worker. That is no attempt, however often it happens.
   *
   * @param options `delayMs`: how long it waits; 0: it goes to the end of its lane
   * @throws as `ack`; RangeError for a bad delay
   */
  async postpone(options: { readonly delayMs: number }): Promise<void> {
    checkOptions(options, ['delayMs'], 'postpone');
    const delayMs = checkDuration(options.delayMs, 'delayMs');
    const record = { ...this.#job.record, because: 'returned' as const };
    return this.#settle('postpone', { kind: 'requeue', job: { ...this.#job, record }, delayMs });
  }

  /**
   * Does a part of the job that is not to be done again by a later attempt: its result is kept with the job, until that has
   * ended. A name that was done before is not done again, and gives the same result. One round trip.
   *
   * Guarantees: what is kept was done while this process held the job.
   *
   * Not guaranteed: that a step is done once. If the process dies after `work` has done something, and before the result is
   * kept, the next attempt does it again: so give what you call an idempotency key, such as `id` and the name.
   *
   * @param work its result is anything that JSON can carry, and undefined; resolves with a copy as JSON has it
   * @throws what `work` throws: nothing is kept then; HoldLostError if the job is lost before the result is known to be kept;
   * TypeError, RangeError if JSON cannot carry the result: the step counts as done, and later attempts get undefined;
   * OutcomeUnknownError if the store has no space
   */
  async step<Result extends Json<Result>>(
    name: string,
    work: () => Result | Promise<Result>,
  ): Promise<Result>;
  /** The same; JSON changes such a result: a Date comes back as a text, a Map as `{}`, an object without its methods. */
  async step(name: string, work: () => unknown): Promise<unknown>;
  async step(name: string, work: () => unknown): Promise<unknown> {
    if (typeof name !== 'string' || name === '') throw new TypeError('the name of a step must be a text');
    if (typeof work !== 'function') throw new TypeError(`step ${JSON.stringify(name)} needs a function`);
    this.assertStanding();
    return this.#steps.run(name, work);
  }

  /**
   * The attempt has failed, and the job is tried again later. After its last attempt (`attempts`) it becomes a dead letter.
   *
   * @throws as `ack`; RangeError for a bad delay
   */
  async retry(options: RetryOptions = {}): Promise<void> {
    checkOptions(options, ['delayMs', 'error'], 'retry');
    if (options.delayMs !== undefined) checkDuration(options.delayMs, 'delayMs');
    const { error, delayMs } = options;
    return this.#settle('retry', this.#afterFailure({ error, delayMs }));
  }

  /** The job has failed for good, and becomes a dead letter. @param error kept with it @throws as `ack` */
  async fail(error: unknown): Promise<void> {
    return this.#settle('fail', this.#dead(error));
  }

  /**
   * Gives the job back unless it is settled: it is the next one of its priority again, for any worker. The attempt is
   * not counted.
   *
   * @throws as `ack`
   */
  override release(): Promise<void> {
    this.#decision.decide('release');
    return super.release();
  }

  /**
   * Reports the progress of the job, for `queue.events()` and `inspect`. One round trip.
   *
   * @throws HoldLostError, `signal` has aborted then; TypeError if JSON cannot carry the value; RangeError if it is larger
   * than 900,000 bytes
   */
  async progress(value: unknown): Promise<void> {
    this.assertStanding();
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
    this.#decision.processing = beginProcessing(this.#parts, this.#job, this);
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
    await this.during(async () => {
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
      const text = `${job} is done, but what its handler returned is not kept: ${why}`;
      return { error: new TypeError(text, { cause }), hasFailed: false };
    }
  }

  async #keepSteps(steps: NonNullable<JobBody['steps']>): Promise<void> {
    const body: JobBody = { ...this.#job.body, steps };
    const { session } = this.grant.ticket;
    const { signal } = session;
    this.assertStanding();
    const keep = put(this.#parts.layout.job(this.id), encode(body));
    const parts = { if: this.conditions, then: [keep] };
    try {
      // What is done must not be done again because the store was away for a moment.
      const { isDone } = await retry(
        session.options.runtime,
        () => commitExactlyOnce(session, parts, signal),
        { signal, again: (error) => isConclaveError(error, 'UNAVAILABLE') },
      );
      if (!isDone) this.keyGone(this.key);
    } catch (error) {
      this.assertStanding(); // or that is the reason
      throw error;
    }
    this.assertStanding();
    this.#job = { ...this.#job, body };
  }

  /** The attempt has failed, whatever its worker does: the job, and its group, go on at once. */
  #timeIsUp(timeoutMs: number): void {
    const job = `job ${JSON.stringify(this.id)}`;
    const error = new WaitTimeoutError(`${job} was not done within its timeoutMs of ${timeoutMs}`, timeoutMs);
    if (this.#decision.isMade) return;
    this.#decision.decide('timeoutMs', this.#afterFailure({ error }));
    this.#overdue = error;
    this.tellToStop(error);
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
      `job ${JSON.stringify(this.id)} was settled already, by ${first}: this ${method} has changed nothing`,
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
