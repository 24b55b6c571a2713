import { type Signal, whenAborted } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { type Link, LinkedList } from '../../base/linked-list.js';
import { isTransient } from '../../core/context/is-transient.js';
import { overridesIn } from '../limits/limits.js';
import type { QueueContext } from '../model/context.js';
import type { CheckedQueueOptions } from '../model/options.js';
import { Delivery } from '../worker/delivery.js';
import { type ReadContext, type ReadJob, readJob, withoutBody } from '../worker/read-job.js';
import { type ClaimReport, noteRetry, type Recipient } from '../worker/receive-call.js';
import type { ClaimedJob } from '../worker/verdict.js';
import type { WithBody } from './bodies.js';
import type { RunClaim } from './claim.js';
import type { Pace } from './pace.js';
import type { Terms } from './terms.js';
import type { Offer } from './values.js';

/** The `Queue` object that a call was made on. */
export type CallContext = ReadContext & { readonly options: CheckedQueueOptions };

/** A request for one job. */
interface Call extends Recipient {
  readonly context: CallContext;
  readonly ended: Signal;
  readonly resolve: (delivery: Delivery) => void;
  readonly reject: (error: unknown) => void;
  link: Link<Call> | undefined;
  /** The number of the transaction that announces the call. It is 0 for a runner, which needs no announcement. */
  announcement: number;
  /** For a call with `timeoutMs: 0`: the `poll` whose response ends it. */
  poll: number | undefined;
}

/**
 * The calls that wait for a job of one worker, oldest first. They outlast its session.
 *
 * A `receive` must not miss a job that was enqueued before it. It therefore counts only once the mirror shows its slot
 * in the worker's key, because that mirror also has the job. A call can take over the slot of one that has just ended.
 */
export class Calls {
  /** Set by the worker that serves them. */
  onChange: () => void = () => {};
  /** The claims whose jobs are being read. Their calls may become pending again. */
  readonly delivering: Set<Promise<unknown>> = new Set();
  /** Set by the worker while a suspect keeps the runners from getting jobs. */
  blocksRunners = false;
  /** The limits under which the latest jobs were claimed. */
  terms: Terms | undefined;
  /** The latest response to a poll found that no job waits. */
  wasEmpty = false;
  readonly #context: QueueContext;
  readonly #pending = new LinkedList<Call>();
  /** The pending calls of `Queue.receive`. */
  readonly #receives = new Set<Call>();
  /** The numbers of the latest transaction that was built, and of the latest that was applied. */
  #built = 0;
  #announced = 0;
  #poll = 0;
  /** The worker has polled without a call that has `timeoutMs: 0`. */
  #isProbing = false;
  #hasOnlyRunners = true;
  /** The transient error of the latest request, if it failed. */
  #failure: unknown;
  /** Why the queue cannot be converted yet. */
  #blockedBy: string | undefined;

  constructor(context: QueueContext) {
    this.#context = context;
  }

  get size(): number {
    return this.#pending.size;
  }

  get counts(): { readonly runners: number; readonly receives: number } {
    return { runners: this.size - this.#receives.size, receives: this.#receives.size };
  }

  /** The number of calls that may get a job. */
  get wanted(): number {
    return this.blocksRunners ? this.#receives.size : this.size;
  }

  /** Whether the latest call was a runner's, and no `receive` is pending. Only a runner is sure to want another job. */
  get hasOnlyRunners(): boolean {
    return this.#hasOnlyRunners && this.#receives.size === 0;
  }

  get isPolling(): boolean {
    return this.#isProbing || this.#receives.values().some(({ poll }) => poll !== undefined);
  }

  /** Resolves with the next job that is left for this call. */
  add(context: CallContext, { runner, wait }: Recipient, ended: Signal): Promise<Delivery> {
    return new Promise((resolve, reject) => {
      const call: Call = {
        context,
        runner,
        wait,
        ended,
        resolve: (delivery) => {
          forget();
          resolve(delivery);
        },
        reject: (error) => {
          forget();
          reject(error);
        },
        link: undefined,
        announcement: runner ? 0 : this.#built + 1,
        poll: undefined,
      };
      const forget = whenAborted(ended, () => this.#reject(call, ended.reason));
      if (wait?.immediate) call.poll = this.#nextPoll();
      if (this.#failure) noteRetry(call, this.#context.layout.title, this.#failure);
      this.#hasOnlyRunners = runner !== undefined;
      this.#link(call, this.#pending.add(call));
      if (this.#blockedBy !== undefined) this.#explainBlock(call);
    });
  }

  /** Requests a response from the dispatcher. */
  poll(): void {
    this.#isProbing = true;
    this.#nextPoll();
    this.onChange();
  }

  /** Counts the calls that a plan may serve, up to `max`. @param announced the free slots that the mirror shows */
  countServable(max: number, announced: number): number {
    if (this.blocksRunners) return Math.min(max, this.wanted, announced);
    if (this.#receives.size === 0) return Math.min(max, this.size);
    let runners = 0;
    this.#pending.find(({ value }) => {
      if (runners === max || !value.runner) return true;
      runners++;
      return false;
    });
    return Math.min(max, this.size, Math.max(runners, announced));
  }

  /** Counts a new transaction, and returns what it has to announce. @param served the calls that it claims a job for */
  announce(served: number): { readonly hasNewCall: boolean; readonly poll: number | undefined } {
    this.#built++;
    const calls =
      this.blocksRunners || this.#receives.size === 0 ? [...this.#receives] : this.#pending.values();
    const unserved = calls.slice(served);
    const isPolling = (this.#isProbing && served === 0) || unserved.some(({ poll }) => poll !== undefined);
    if (served > 0) this.#isProbing = false;
    return {
      hasNewCall: unserved.some(({ announcement }) => announcement > this.#announced),
      poll: isPolling ? this.#poll : undefined,
    };
  }

  /** Records that the latest transaction was applied. */
  onAnnounced(): void {
    this.#announced = this.#built;
  }

  /** Drops the `poll` of the previous worker, unless a call needs the response. */
  onNewWorker(): void {
    this.wasEmpty = false;
    this.#isProbing = false;
  }

  onOffer(): void {
    this.#isProbing = false;
  }

  /** Times out the calls that had polled by then, because there is no job for them. */
  onEmptyResponse({ respondsTo: poll = 0, reached, isLast }: Offer): void {
    this.wasEmpty = isLast === true;
    for (const call of this.#receives) {
      if ((call.poll ?? Infinity) > poll) continue;
      if (typeof reached === 'number') call.wait?.setReason(`${reached} jobs are already running`);
      else if (reached === 'rate') call.wait?.setReason("the queue's rate limit is exhausted");
      this.#timeOut(call);
    }
  }

  /** Rejects all calls if the error is permanent. A transient error only times out the calls with `timeoutMs: 0`. */
  onError(error: unknown): void {
    const { client, layout } = this.#context;
    if (!isTransient(client, error, 'COMPACTED', 'FUTURE_REVISION')) {
      for (const call of this.#pending.values()) this.#reject(call, error);
      return;
    }
    this.#failure = error;
    for (const call of this.#pending.values()) {
      noteRetry(call, layout.title, error);
      if (call.poll !== undefined && !isConclaveError(error, 'SESSION_LOST')) this.#timeOut(call);
    }
  }

  /** Explains the wait for a conversion, and times out the calls with `timeoutMs: 0`. @param why undefined at its end */
  onBlocked(why: string | undefined): void {
    if (why === this.#blockedBy) return;
    this.#blockedBy = why;
    for (const call of this.#receives) this.#explainBlock(call);
  }

  #explainBlock(call: Call): void {
    if (this.#blockedBy === undefined) return call.wait?.clearReason();
    call.wait?.setReason(this.#blockedBy);
    if (call.poll !== undefined) this.#timeOut(call);
  }

  clearFailure(): void {
    if (!this.#failure) return;
    this.#failure = undefined;
    for (const { wait } of this.#receives) wait?.clearReason();
  }

  /** Passes each job to the oldest call. A job for which no call is left goes back to the queue. */
  deliver(jobs: readonly WithBody<RunClaim>[], pace: Pace, last: Offer | undefined): void {
    this.terms = last?.terms;
    this.wasEmpty = false;
    const claimedAt = this.#context.client.runtime.now();
    const { roundTripMs } = pace;
    const onEnd = (): void => pace.recordJob(this.#context.client.runtime.now() - claimedAt - roundTripMs);
    const delivering: Promise<void>[] = [];
    for (const { job: claim, body, record } of jobs) {
      if (claim.state !== 'held') continue;
      if (!body) {
        claim.state = 'gone';
        claim.run.markDue();
        continue;
      }
      const { id, ticket, stretch } = claim;
      const report = {
        revision: claim.run.token,
        readyRevision: BigInt(stretch.order),
        roundTripMs,
        mayLeaveJobs: !last?.isLast,
      };
      delivering.push(
        this.#deliver({ id, ticket, claim, body, record, priority: stretch.priority }, report, onEnd),
      );
    }
    const all: Promise<void> = Promise.all(delivering).then(() => void this.delivering.delete(all));
    this.delivering.add(all);
    jobs[0]?.job.session.runInBackground(all); // `close` waits for it
  }

  /**
   * The job becomes a `Delivery`, is settled, or was lost. Its call is resolved, rejected, or pending again. Never
   * rejects, because the callbacks of a runner never throw.
   */
  async #deliver(
    claimed: ClaimedJob & { readonly claim: RunClaim },
    report: ClaimReport,
    onEnd: () => void,
  ): Promise<void> {
    const { claim } = claimed;
    const { session } = claim;
    const { runtime } = this.#context.client;
    const claimedAt = runtime.now();
    let call = this.#take();
    const runner = call?.runner;
    try {
      if (!call) {
        await claim.settle(withoutBody(claimed, {}), { kind: 'returned' });
        return;
      }
      const { context } = call;
      claim.context = context;
      runner?.listener?.claimed?.(runner, report);
      // This settles a job that has expired or is invalid, and then returns undefined.
      const read = await readJob(context, claimed, call);
      if (read) {
        // The listener only tunes how long `workBatches` waits for further jobs.
        if (call.ended.aborted) runner?.listener?.missed?.(runtime.now() - claimedAt);
        // Nothing is granted while the session is in doubt. The wait throws if the session is lost.
        if (!session.isValid()) await session.untilValid(session.signal);
        // A later call inherits the job, or a caller that polls with a short timeout would never get one.
        if (call.ended.aborted)
          call = this.#take((next) => next.context.options.schema === context.options.schema);
        const isExpired = runtime.wallNow() > (read.job.body.expiresAt ?? Infinity);
        if (call && claim.state === 'held' && !isExpired) {
          call.resolve(deliveryOf(call, read, { terms: this.terms, onEnd }));
          return;
        }
        await claim.settle(read.job, { kind: 'returned' });
      }
    } catch (error) {
      // A newer version of Conclave wrote the job, and `readJob` has requeued it.
      if (isConclaveError(error, 'CONFLICT')) return call?.reject(error);
      if (session.isAlive()) call?.runner?.onError(error);
    }
    runner?.listener?.dropped?.(runner);
    if (call && !call.ended.aborted) this.#link(call, this.#pending.addFirst(call));
  }

  #take(accepts: (call: Call) => boolean = () => true): Call | undefined {
    const call = this.blocksRunners ? this.#receives.values().next().value : this.#pending.first;
    if (!call || !accepts(call)) return undefined;
    this.#unlink(call);
    return call;
  }

  #link(call: Call, link: Link<Call>): void {
    call.link = link;
    if (!call.runner) this.#receives.add(call);
    this.onChange();
  }

  #unlink(call: Call): void {
    if (call.link) this.#pending.remove(call.link);
    if (!call.runner) this.#receives.delete(call);
  }

  #reject(call: Call, error: unknown): void {
    this.#unlink(call);
    call.reject(error);
    this.onChange();
  }

  #timeOut(call: Call): void {
    this.#reject(call, call.wait?.timeout());
  }

  #nextPoll(): number {
    this.#poll++;
    return this.#poll;
  }
}

/** @throws SessionLostError */
function deliveryOf(
  { context, wait }: Call,
  { job, value }: ReadJob,
  { terms, onEnd }: { terms: Terms | undefined; onEnd: () => void },
): Delivery {
  const { options } = context;
  const timeoutMs = job.body.timeoutMs ?? options.timeoutMs;
  return Delivery.of(context, job, value, {
    waitedMs: wait?.waitedMs() ?? 0,
    timeoutMs,
    profile: options,
    permit: undefined,
    isLimited: () => terms?.isLimited ?? hasStoredConcurrency(context),
    onEnd: () => {
      onEnd();
      context.onGroup?.(undefined);
    },
  });
}

/** A limit that was stored after the claim also counts the job. Never rejects. */
function hasStoredConcurrency({ client, layout }: QueueContext): Promise<boolean> {
  return client.store.get(layout.limits).then(
    ({ kvs }) => overridesIn(kvs[0]).concurrency !== undefined,
    () => true,
  );
}
