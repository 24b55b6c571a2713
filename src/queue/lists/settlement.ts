import { isConclaveError, OutcomeUnknownError } from '../../base/errors.js';
import type { Session } from '../../core/session/session.js';
import type { Ticket } from '../../core/wait-queue/ticket.js';
import { type Compare, get, type Op, remove, txn } from '../../store/model/operations.js';
import { kvsOf } from '../../store/model/results.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { fastBackoff, isUnreachableOrUnknown, retry } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import { DeadRetention } from '../model/dead-retention.js';
import { dueTimeOf } from '../model/keys.js';
import { encode, type JobRun, resultIn } from '../model/records.js';
import { transitions } from '../model/table.js';
import type { DeadExpiry, FinalTarget } from '../model/target.js';
import { nextRecord } from '../model/transition.js';
import {
  effectOf,
  hasReader,
  type JobVerdict,
  overQuotaError,
  type OwnedJob,
  reportVerdict,
  sessionEndedError,
  type SettlementEnd,
} from '../worker/verdict.js';
import { type Destination, finishOps, type ListChange, type ListedJob } from './change.js';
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
  readonly #claim: SettledClaim;
  readonly #job: OwnedJob;
  readonly #outcome: PromiseWithResolvers<boolean> = Promise.withResolvers();
  #verdict: JobVerdict;
  #onEnd: ((end: SettlementEnd) => void) | undefined;
  #lease: bigint | undefined;
  #expiry: DeadExpiry | undefined;
  #deadRetention: DeadRetention | undefined;
  #state: 'open' | 'preparing' | 'deleting' | 'ended' = 'open';

  constructor(claim: SettledClaim, job: OwnedJob, verdict: JobVerdict, onEnd?: (end: SettlementEnd) => void) {
    this.result = this.#outcome.promise;
    this.#claim = claim;
    this.#job = job;
    this.#verdict = verdict;
    this.#onEnd = onEnd;
  }

  /** Whether it only deletes the body, so that one operation can settle consecutive jobs. */
  get onlyDeletes(): boolean {
    const { stretch, hasProgress } = this.#claim;
    const isPlain = stretch.seed !== undefined && !stretch.cancel && !hasProgress;
    return isPlain && this.#verdict.kind === 'completed' && this.#lease === undefined;
  }

  get finishes(): boolean {
    return this.#verdict.kind !== 'requeue' && this.#verdict.kind !== 'returned';
  }

  /** Obtains the lease that the verdict needs. Call it again if the job was canceled, or the lease may be stale. */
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
    this.isReady = !this.#needsLease();
    if (this.isReady) claim.run.markDue();
    else void this.#obtainLease();
  }

  /** Adds the writes that store the verdict. @param position an unused position, if the job goes to the back */
  addTo(change: ListChange, position: string): void {
    const { listed, context } = this.#claim;
    const { body, record: before, lacksBody } = this.#job;
    const { cause, ...effect } = effectOf(this.#verdict, before);
    const record = nextRecord(transitions[cause], before, effect);
    const at = context.client.runtime.wallNow();
    const to = this.#finalTarget(at);
    change.add(...this.#progressOps());
    if (to) return change.finish(listed, { from: 'running', body, record, to });
    const bodyBytes = lacksBody ? undefined : Buffer.byteLength(encode(body));
    change.move(listed, { ...this.#destination(at, position), record, bodyBytes });
  }

  /** Called when etcd has applied a request that had it. */
  onApplied(): void {
    if (this.#verdict.kind === 'dead' && this.#deadRetention)
      void this.#deadRetention.afterWrite(this.#job.id).then(() => this.#succeed());
    else this.#succeed();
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
    if (this.#lease !== undefined) this.#claim.context.retention.select(this.#job.body).forget();
  }

  /** Completes the job by deleting its body, which needs no space. Any other verdict waits in the background. */
  onOverQuota(error: unknown): void {
    if (this.#state === 'ended' || this.#state === 'deleting') return;
    if (this.#verdict.kind !== 'completed')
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

  #needsLease(): boolean {
    const { context, stretch } = this.#claim;
    const verdict = this.#verdict;
    const { body } = this.#job;
    if (verdict.kind === 'dead') return context.keepDeadMs !== Infinity;
    if (!this.finishes) return false;
    const isRead = verdict.kind !== 'completed' || stretch.cancel !== undefined || hasReader(verdict, body);
    return isRead && context.retention.select(body).keepMs > 0;
  }

  /** Never rejects. */
  async #obtainLease(): Promise<void> {
    const { context, session, run } = this.#claim;
    const verdict = this.#verdict;
    const obtain = async (): Promise<void> => {
      if (verdict.kind !== 'dead') {
        this.#lease = await context.retention.select(this.#job.body).lease();
        return;
      }
      this.#deadRetention ??= DeadRetention.of(context, context.keepDeadMs);
      const expiry = await this.#deadRetention?.expiry();
      this.#expiry = expiry && { ...expiry, hasTombstone: false };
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
    const wasCancelled = this.#claim.stretch.cancel && verdict.kind === 'dead';
    if (wasCancelled) this.prepare();
    else {
      this.isReady = true;
      run.markDue();
    }
  }

  #finalTarget(at: number): FinalTarget | undefined {
    const verdict = this.#verdict;
    const lease = this.#lease;
    if (verdict.kind === 'completed') return { kind: 'completed', ...resultIn(verdict), at, lease };
    if (verdict.kind === 'cancelled') return { kind: 'cancelled', at, lease };
    return verdict.kind === 'dead'
      ? { kind: 'dead', reason: verdict.reason, at, expiry: this.#expiry }
      : undefined;
  }

  #destination(now: number, back: string): Destination {
    const verdict = this.#verdict;
    const { stretch, run } = this.#claim;
    // A job that was returned has had its turn, so no later job of its group may pass it.
    if (verdict.kind !== 'requeue') return { isFirst: true };
    const isFirst = run.by.strictGroupOrder && stretch.group !== undefined;
    const position = isFirst ? undefined : back;
    const { delayMs } = verdict;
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
