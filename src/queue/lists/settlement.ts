import { isConclaveError, OutcomeUnknownError } from '../../base/errors.js';
import type { Session } from '../../core/session/session.js';
import type { Ticket } from '../../core/wait-queue/ticket.js';
import { type Compare, get, type GetOp, type Op, put, remove, txn } from '../../store/model/operations.js';
import { type KeyValue, kvsOf } from '../../store/model/results.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { fastBackoff, isUnreachableOrUnknown, retry } from '../../store/request/retry.js';
import type { PreparedNextJob } from '../enqueue/next-job.js';
import { type PauseRequest, type PauseWrite, preparePause } from '../limits/pause.js';
import type { QueueContext } from '../model/context.js';
import { DeadRetention } from '../model/dead-retention.js';
import { dueTimeOf } from '../model/keys.js';
import type { NextRun } from '../model/location.js';
import type { RecentWriter } from '../model/recent-writer.js';
import { encode, freshRecord, type JobRun, resultIn } from '../model/records.js';
import { transitions } from '../model/table.js';
import type { DeadExpiry, FinalTarget } from '../model/target.js';
import { nextRecord, nextRunMove } from '../model/transition.js';
import { PendingReplacement } from '../worker/pending-replacement.js';
import {
  effectOf,
  hasReader,
  type JobVerdict,
  keepsResult,
  mayDropOutcome,
  needsTombstone,
  overQuotaError,
  type OwnedJob,
  reportVerdict,
  sessionEndedError,
  type SettlementEnd,
} from '../worker/verdict.js';
import { type Destination, finishOps, type ListChange, type ListedJob } from './change.js';
import { dueOf } from './intake.js';
import type { ListKeys } from './keys.js';
import { offsetOf, type Stretch } from './stretch.js';
import { listIn } from './values.js';

/** What a settlement needs from its `RunClaim`. */
export interface SettledClaim {
  readonly context: QueueContext;
  readonly session: Session;
  readonly ticket: Ticket;
  readonly run: { readonly keys: ListKeys; readonly token: bigint; readonly by: JobRun; markDue(): void };
  readonly name: string;
  readonly stretch: Stretch;
  readonly listed: ListedJob;
  readonly hasProgress: boolean;
  state: 'held' | 'gone' | 'abandoned' | 'lost';
  guards(): readonly Compare[];
}

/** A verdict, from when a job gets it until etcd has stored it. The worker's next request carries it once it `isReady`. */
export class RunSettlement {
  /** See `JobClaim.settle`. */
  readonly result: Promise<boolean>;
  /** It has the lease that it needs, if any. */
  isReady = false;
  /** etcd has rejected a request that had it, so it may be the cause. */
  mustGoAlone = false;
  /** The outcome of a request that had it is unknown. */
  mayBeApplied = false;
  /** The pause of a postponement, once it has its lease. It applies even if the job turns out to be canceled. */
  pause: PauseWrite | undefined;
  readonly #pauseRequest: PauseRequest | undefined;
  readonly #claim: SettledClaim;
  readonly #job: OwnedJob;
  readonly #outcome: PromiseWithResolvers<boolean> = Promise.withResolvers();
  #verdict: JobVerdict;
  #onEnd: ((end: SettlementEnd) => void) | undefined;
  #lease: bigint | undefined;
  /** Set if the verdict was to retry or postpone the job. */
  readonly #replacement: PendingReplacement | undefined;
  /** A refusal has shown that the job's pending next run is not as it is known. */
  #hasUnreadRun = false;
  /** The record of `keepRecent` is not stored, because etcd has rejected a request that had it. */
  #isRecordDropped = false;
  #expiry: DeadExpiry | undefined;
  #deadRetention: DeadRetention | undefined;
  #state: 'open' | 'preparing' | 'deleting' | 'ended' = 'open';

  constructor(claim: SettledClaim, job: OwnedJob, verdict: JobVerdict, onEnd?: (end: SettlementEnd) => void) {
    this.result = this.#outcome.promise;
    this.#claim = claim;
    this.#job = job;
    this.#verdict = verdict;
    this.#onEnd = onEnd;
    this.#pauseRequest = verdict.kind === 'requeue' ? verdict.pause : undefined;
    if (verdict.kind === 'requeue' && !job.lacksBody)
      this.#replacement = new PendingReplacement(claim.context, job.id);
  }

  /** The follow-up jobs, which the transaction has to enqueue. */
  get next(): readonly PreparedNextJob[] {
    return (this.#verdict.kind === 'completed' && this.#verdict.next) || [];
  }

  /** The reads for `onRefused`. */
  get explainingReads(): readonly GetOp[] {
    return this.#replacement ? [{ ...this.#replacement.read, keysOnly: true }] : [];
  }

  /** Whether it only deletes the body, so that one operation can settle consecutive jobs. */
  get onlyDeletes(): boolean {
    const { stretch, hasProgress } = this.#claim;
    const isPlain = stretch.seed !== undefined && !stretch.cancel && !hasProgress && !this.#recent;
    return isPlain && this.#lease === undefined && mayDropOutcome(this.#verdict, this.#job.body);
  }

  get finishes(): boolean {
    return this.#verdict.kind !== 'requeue' && this.#verdict.kind !== 'returned';
  }

  /** Obtains the lease and the reads that the verdict needs. Call it again if the job was canceled, or the lease may be stale. */
  prepare(): void {
    if (this.#state !== 'open') return;
    const claim = this.#claim;
    const { closed } = claim.context.client;
    if (closed.aborted) return this.mayBeApplied ? this.onLost() : this.#fail(closed.reason);
    if (claim.stretch.cancel && this.#verdict.kind !== 'completed') {
      // Recovery ends a job whose body was not read, because that supplies the details of the outcome.
      if (this.#job.lacksBody) return this.abandon();
      this.#verdict = { kind: 'cancelled' };
    }
    this.#lease = undefined;
    const needsPause = this.#pauseRequest !== undefined && !this.pause;
    this.isReady = !(this.#needsLease() || needsPause || this.#hasUnreadRun || this.#recent?.needsRead);
    if (this.isReady) claim.run.markDue();
    else void this.#obtainInputs();
  }

  /** Adds the writes that store the verdict, except the follow-up jobs. */
  addTo(change: ListChange, nextPosition: () => string): void {
    const { listed, context } = this.#claim;
    const { body, record: before, lacksBody } = this.#job;
    const { cause, ...effect } = effectOf(this.#verdict, before);
    const record = nextRecord(transitions[cause], before, effect);
    const at = context.client.runtime.wallNow();
    const to = this.#finalTarget(at);
    change.add(...this.#progressOps());
    const recent = this.#recent?.next(this.#job.startedAt);
    if (to) return change.finish(listed, { from: 'running', body, record, to, recent });
    const run = this.#replacement?.run;
    if (run) return this.#yieldTo(change, { run, position: nextPosition() });
    change.if.push(...(this.#replacement?.isAbsent ?? []));
    const bodyBytes = lacksBody ? undefined : Buffer.byteLength(encode(body));
    change.move(listed, { ...this.#destination(at, nextPosition), record, bodyBytes });
  }

  /** Called when etcd has applied a request that had it. */
  onApplied(): void {
    this.#recent?.trimSoon();
    if (this.#verdict.kind === 'dead' && this.#deadRetention)
      void this.#deadRetention.afterWrite(this.#job.id).then(() => this.#succeed());
    else this.#succeed();
  }

  /** Called when a comparison has failed in a request that had it. @param found the results of `explainingReads` */
  onRefused(found: ReadonlyMap<string, KeyValue>): void {
    const { layout } = this.#claim.context;
    if (!this.#replacement?.differsFrom(found.get(layout.heldOf(this.#job.id)))) return;
    this.#hasUnreadRun = true;
    this.prepare();
  }

  /** Called when etcd has permanently rejected a request that had nothing else. */
  onRejected(error: unknown): void {
    if (!this.#recent || !isConclaveError(error, 'INVALID_REQUEST')) return this.abandon(error);
    this.#isRecordDropped = true;
    this.prepare();
  }

  /** Called when the job has left the run without this settlement, or the session has ended. */
  onLost(): void {
    if (this.#state === 'deleting') return; // the response to that shows what happened
    const { ticket, session } = this.#claim;
    const { mayBeApplied } = this;
    if (!session.isAlive())
      return this.#fail(sessionEndedError(ticket, { mayBeApplied, cause: session.signal.reason }));
    if (mayBeApplied)
      return this.#fail(
        new OutcomeUnknownError(
          `the response to settling ${ticket.title} was lost, and the job has left its run since: ` +
            'either it was settled, or its claim was force-released or erased by a snapshot restore',
        ),
      );
    this.#end(undefined);
    this.#outcome.resolve(false);
  }

  /** Called when etcd did not find one of the leases of a request. */
  forgetLease(): void {
    this.#deadRetention?.forget();
    this.pause = undefined;
    if (this.#lease !== undefined) this.#claim.context.retention.select(this.#job.body).forget();
  }

  /** Finishes the job by deleting its body, which needs no space. A verdict that has to store something waits in the background. */
  onOverQuota(error: unknown): void {
    if (this.#state === 'ended' || this.#state === 'deleting') return;
    const isUnretained = this.#verdict.kind === 'cancelled' && !this.#needsLease();
    if (!isUnretained && !mayDropOutcome(this.#verdict, this.#job.body))
      return this.#outcome.reject(overQuotaError(this.#claim.ticket, error));
    this.#state = 'deleting';
    this.isReady = false;
    void this.#deleteBody();
  }

  /** Leaves the job to recovery. @param error the reason, unless the caller only needs to know that it was not settled */
  abandon(error?: unknown): void {
    this.#claim.state = 'abandoned';
    this.#claim.run.markDue();
    this.#end(undefined);
    if (error === undefined) this.#outcome.resolve(false);
    else this.#outcome.reject(error);
  }

  /** Set if the settlement stores a record for `keepRecent`. */
  get #recent(): RecentWriter | undefined {
    return this.finishes && !this.#isRecordDropped ? this.#claim.context.recent : undefined;
  }

  /** Enqueues the pending next run in place of the job, whose value is out of date. */
  #yieldTo(change: ListChange, { run, position }: { run: NextRun; position: string }): void {
    const {
      context,
      name,
      listed,
      run: { keys, by },
    } = this.#claim;
    const { id, body: before } = this.#job;
    const { priority, group } = run.body;
    const from = { id, state: 'absent', nextRun: run } as const;
    const dropped = nextRunMove(context.layout, { cause: 'yieldToNextRun', from });
    const { hasDependents = run.body.hasDependents, place } = before;
    const write = put(keys.body(name), encode({ ...run.body, hasDependents, place }));
    const isFirst = by.strictGroupOrder && group !== undefined && group === before.group;
    change.if.push(...dropped.if);
    change.add(write, ...dropped.then);
    change.move(
      { name, stretch: { ...listed.stretch, priority, group } },
      {
        position: isFirst ? undefined : position,
        isFirst,
        ...dueOf(run, context.client.runtime.wallNow()),
        record: freshRecord,
        bodyBytes: write.value.length,
      },
    );
  }

  #needsLease(): boolean {
    const { context, stretch } = this.#claim;
    const verdict = this.#verdict;
    const { body } = this.#job;
    if (verdict.kind === 'dead') return context.keepDeadMs !== Infinity;
    if (!this.finishes) return false;
    const isRead =
      verdict.kind !== 'completed' ||
      (stretch.cancel ?? stretch.hasOldPlace) !== undefined ||
      hasReader(verdict, body);
    return isRead && context.retention.select(body).keepMs > 0;
  }

  /** Never rejects. */
  async #obtainInputs(): Promise<void> {
    const { context, session, run } = this.#claim;
    const verdict = this.#verdict;
    const obtain = async (): Promise<void> => {
      if (this.#replacement && this.#hasUnreadRun) {
        this.#replacement.observe((await session.store.get(context.layout.heldOf(this.#job.id))).kvs[0]);
        this.#hasUnreadRun = false;
      }
      if (this.#pauseRequest) this.pause ??= await preparePause(context, this.#pauseRequest, session.store);
      // Only the revision of the response matters, so any key would do.
      if (this.#recent?.needsRead) await session.store.get(run.keys.moves, { keysOnly: true });
      if (!this.#needsLease()) return;
      if (verdict.kind !== 'dead') {
        this.#lease = await context.retention.select(this.#job.body).lease();
        return;
      }
      const hasTombstone = await needsTombstone(context, this.#job, verdict.reason);
      this.#deadRetention ??= DeadRetention.of(context, context.keepDeadMs);
      const expiry = await this.#deadRetention?.expiry();
      this.#expiry = expiry && { ...expiry, hasTombstone };
    };
    const shouldRetry = (error: unknown): boolean => {
      if (isSpaceExceeded(error)) this.onOverQuota(error);
      return this.#state === 'preparing' && isUnreachableOrUnknown(error) && session.isAlive();
    };
    const isPreparing = (): boolean => this.#state === 'preparing';
    this.#state = 'preparing';
    try {
      await retry(context.client.runtime, obtain, {
        signal: session.signal,
        backoff: fastBackoff,
        shouldRetry,
      });
    } catch (error) {
      if (isPreparing() && session.isAlive()) this.abandon(error);
      return;
    }
    if (!isPreparing()) return;
    this.#state = 'open';
    const wasCancelled =
      this.#claim.stretch.cancel && verdict.kind !== 'completed' && verdict.kind !== 'cancelled';
    if (wasCancelled) this.prepare();
    else {
      this.isReady = true;
      run.markDue();
    }
  }

  #finalTarget(at: number): FinalTarget | undefined {
    const verdict = this.#verdict;
    const lease = this.#lease;
    if (verdict.kind === 'completed')
      return {
        kind: 'completed',
        ...resultIn(verdict),
        at,
        lease,
        isKept: keepsResult(verdict, this.#job.body),
      };
    if (verdict.kind === 'cancelled') return { kind: 'cancelled', at, lease };
    return verdict.kind === 'dead'
      ? { kind: 'dead', reason: verdict.reason, at, expiry: this.#expiry }
      : undefined;
  }

  #destination(now: number, nextPosition: () => string): Destination {
    const verdict = this.#verdict;
    const { stretch, run } = this.#claim;
    // A job that was returned has had its turn, so no later job of its group may pass it.
    if (verdict.kind !== 'requeue') return { isFirst: true };
    const isFirst = run.by.strictGroupOrder && stretch.group !== undefined;
    const position = isFirst ? undefined : nextPosition();
    const delayMs = Math.min(verdict.delayMs, this.#replacement?.maxDelayMs ?? Infinity);
    if (delayMs <= 0) return { position, isFirst };
    return {
      position,
      isFirst,
      dueAt: dueTimeOf(now + delayMs),
      delayMs: delayMs < Infinity ? delayMs : undefined,
    };
  }

  #progressOps(): readonly Op[] {
    const { run, name, hasProgress } = this.#claim;
    return hasProgress ? [remove(run.keys.progressOf(name, run.token))] : [];
  }

  /** Never rejects. */
  async #deleteBody(): Promise<void> {
    const claim = this.#claim;
    const { session, run, name, ticket, listed } = claim;
    const { body, record } = this.#job;
    const to = { kind: 'completed', at: 0, lease: undefined } as const;
    const request = txn({
      if: claim.guards(),
      then: [
        ...finishOps(run.keys, listed, { from: 'running', body, record, to }),
        ...this.#progressOps(),
        remove(run.keys.arrivals),
        remove(run.keys.layout.cancelOf(this.#job.id)), // the guards do not show a cancel
      ],
      else: [
        get(ticket.key),
        get(run.keys.body(name), { keysOnly: true }),
        get(session.key, { keysOnly: true }),
      ],
    });
    let wasSent = session.store.mayDuplicate;
    const shouldRetry = (error: unknown): boolean => {
      wasSent ||= isConclaveError(error, 'OUTCOME_UNKNOWN');
      return isUnreachableOrUnknown(error) && session.isAlive();
    };
    try {
      const commit = (): ReturnType<Session['store']['commit']> =>
        session.store.commit(request, { timeoutMs: session.requestTimeoutMs });
      const options = { signal: session.signal, backoff: fastBackoff, shouldRetry };
      const { succeeded, responses } = await retry(session.options.runtime, commit, options);
      const [runKv, bodyKv, sessionKv] = responses.map((each) => kvsOf([each])[0]);
      // While the run has the job, only this worker can delete its body.
      const stretches = (runKv?.createRevision === run.token && listIn(runKv)?.stretches) || [];
      const isInRun = stretches.some((each) => !each.lost && offsetOf(each, name, listed.stretch.born) >= 0);
      const isDeleted = bodyKv?.createRevision !== BigInt(listed.stretch.born);
      this.#state = 'open';
      this.mayBeApplied ||= wasSent && (isDeleted || !sessionKv);
      if (!succeeded && !(wasSent && isInRun && isDeleted)) {
        this.#giveUp();
        return;
      }
      // A restore may revive the body before there is space, so recovery has to check it.
      if (claim.state === 'held') claim.state = 'abandoned';
      run.markDue();
      this.#succeed();
    } catch (error) {
      this.#state = 'open';
      this.mayBeApplied ||= wasSent;
      if (session.isAlive()) this.abandon(error);
      else this.onLost();
    }
  }

  /** The run may still have the job, if another application has deleted its body. */
  #giveUp(): void {
    if (this.#claim.state === 'held') this.#claim.state = 'abandoned';
    this.#claim.run.markDue();
    this.onLost();
  }

  #succeed(): void {
    reportVerdict(this.#claim.context, this.#job, this.#verdict);
    this.#end(this.#verdict);
    this.#outcome.resolve(true);
  }

  #fail(error: unknown): void {
    this.#end(undefined);
    this.#outcome.reject(error);
  }

  #end(applied: JobVerdict | undefined): void {
    this.#state = 'ended';
    this.isReady = false;
    this.#onEnd?.({ applied });
    this.#onEnd = undefined;
  }
}
