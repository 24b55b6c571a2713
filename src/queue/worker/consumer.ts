import { Cancellation } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';
import { whenAborted } from '../../base/when-aborted.js';
import type { Hold } from '../../hold/hold.js';
import { isTransient } from '../../hold/is-transient.js';
import { noOlderTicket } from '../../line/rules.js';
import type { TicketSpec } from '../../line/ticket-spec.js';
import { withRoom } from '../../session/lease-pool.js';
import type { Session } from '../../session/session.js';
import { compare, get, type GetOp, prefix } from '../../store/model/operations.js';
import { backoffMs, defaultBackoff } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import type { CheckedQueueOptions } from '../model/options.js';
import type { Search } from '../model/search.js';
import { claim, type ClaimedJob, type ClaimRequest, maxClaims } from './claim.js';
import { Delivery } from './delivery.js';
import { FairShare } from './fair-share.js';
import { type Candidates, IdleWorker } from './idle-worker.js';
import { Quarantine } from './quarantine.js';
import { type ReadJob, readJob } from './read-job.js';
import { noteRetry, type ReceiveCall } from './receive-call.js';
import { workerTicketSpec } from './worker-ticket.js';

/** Each permit adds a comparison, and etcd limits their number. */
const maxClaimsWithPermits = 16;
/** Floors move once per this many claims, at random, so that the rate holds across all processes. */
const claimsPerFloorMove = 128;
/** A floor move is a request of its own, so large claims let the floor lag further. */
const maxFloorMovesPerRequest = 1 / 8;
/** How often to search again while the quarantine blocks, because another process may claim the suspect. */
const quarantinePollMs = 1_000;

/** A call that has no job yet. */
interface PendingReceive extends ReceiveCall {
  /** The permit to run a job, if the queue has `maxRunning`. */
  readonly permit: Hold | undefined;
  readonly resolve: (delivery: Delivery) => void;
  readonly reject: (error: unknown) => void;
}

/** Whether jobs remain that this process could claim. */
export type JobsLeft = 'none' | 'some';

export interface ConsumerListener {
  /** Called with each group that may have a free slot. */
  readonly onGroup: (group: string | undefined) => void;
  readonly onJobsLeft: (left: JobsLeft) => void;
}

/**
 * Fetches jobs for all pending calls of one `Queue`, with one search and one transaction for all of them.
 * While the queue is empty, it waits in the wait queue of idle workers.
 */
export class Consumer {
  readonly #context: QueueContext;
  readonly #options: CheckedQueueOptions;
  readonly #search: Search;
  readonly #listener: ConsumerListener;
  readonly #fairShare: FairShare;
  readonly #quarantine: Quarantine;
  /** Describes the claims and the ticket of the idle worker. */
  readonly #spec: TicketSpec;
  #pending: PendingReceive[] = [];
  #isRunning = false;
  /** The transient error of the latest search or claim, if it failed. */
  #failure: unknown;
  /** True if the latest search found no job, and none has arrived since. */
  #isEmpty = false;
  /** Returns the jobs that the latest claim read ahead. */
  #readAhead: ((session: Session, signal: AbortSignal) => Promise<Candidates | undefined>) | undefined;
  /** The longest pause before the next fetch. */
  #maxPauseMs = 0;
  /** Resolves when all jobs of the latest claim are delivered or returned to the queue. */
  #delivering: Promise<void> = Promise.resolve();
  /** This process's entry in the wait queue of idle workers. */
  #idleWorker: IdleWorker | undefined;
  /** Aborts when no call is pending. */
  #unneeded = new AbortController();
  /** Aborts when a new call, a token or a finished job may unblock the current fetch. */
  #changed = new Cancellation();

  constructor(
    context: QueueContext,
    options: CheckedQueueOptions,
    search: Search,
    listener: ConsumerListener,
  ) {
    this.#context = context;
    this.#options = options;
    this.#search = search;
    this.#listener = listener;
    this.#fairShare = new FairShare(() => context.connection.runtime.now());
    this.#quarantine = new Quarantine(context, options.maxCrashes);
    this.#spec = workerTicketSpec(context, noOlderTicket, options.maxRunning);
  }

  /**
   * Returns the next job. Rejects as soon as the wait is aborted, and releases a job that arrives later.
   *
   * @param permit released when the job has finished, or when it is certain that no job was claimed with it
   */
  receive(call: ReceiveCall, permit: Hold | undefined): Promise<Delivery> {
    const received = new Promise<Delivery>((resolve, reject) => {
      const { wait, worker } = call;
      const receive: PendingReceive = { wait, worker, permit, resolve, reject };
      whenAborted(wait.ended, () => this.#abort(receive, wait.ended.reason));
      if (!wait.ended.aborted) this.#add(receive);
    });
    if (permit) received.catch(() => void this.#delivering.then(() => permit[Symbol.asyncDispose]()));
    return received;
  }

  #add(receive: PendingReceive): void {
    this.#pending.push(receive);
    if (this.#failure) noteRetry(receive, this.#context.layout.title, this.#failure);
    if (receive.wait.immediate) this.#idleWorker?.wake();
    else if (this.#isEmpty) this.#rejectSparePermits();
    this.#wake();
  }

  #wake(): void {
    this.#changed.abort(undefined);
    if (!this.#isRunning && this.#pending.length > 0) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    /** The number of consecutive fetches that failed or lost their jobs to other processes. */
    let failures = 0;
    while (this.#pending.length > 0) {
      if (this.#unneeded.signal.aborted) this.#unneeded = new AbortController();
      const { signal } = this.#unneeded;
      try {
        failures = (await this.#fetch(signal)) ? 0 : failures + 1;
        if (this.#maxPauseMs > 0) await this.#pause(signal);
        // Back off only briefly, or the other processes would win every time.
        else if (failures > 3) await this.#backOff(1, signal);
      } catch (error) {
        if (error !== nothingPending) await this.#onError(error, ++failures, signal);
      }
    }
    this.#leaveWaitQueue();
    this.#failure = undefined;
    this.#isRunning = false;
  }

  /**
   * Searches once and claims the jobs it finds. If there are none, waits for this process's turn at a job.
   *
   * @returns false if other processes claimed the jobs first
   */
  async #fetch(signal: AbortSignal): Promise<boolean> {
    const { connection } = this.#context;
    // A claim without a search would be sent no earlier, and would miss the calls that arrive until then.
    if (this.#readAhead) await connection.store.untilNextBatch();
    const session = await raceSignal(connection.session(), signal);
    if (this.#idleWorker?.session.signal.aborted) this.#leaveWaitQueue();
    this.#changed = new Cancellation();
    // With `maxRunning`, further calls acquire permits only after a search has found jobs for them.
    const wanted = Math.min(this.#pending.length, this.#maxClaims);
    const limit =
      this.#options.maxRunning < Infinity ? this.#maxClaims : this.#fairShare.candidatesFor(wanted);
    const immediate = this.#immediate();
    const readAhead = this.#readAhead;
    this.#readAhead = undefined;
    const known = readAhead && immediate.length === 0 && (await readAhead(session, signal));
    if (known) return this.#serve(session, known, signal);
    const { jobs, others } = await this.#search.first(limit, signal, this.#statusReads());
    this.#setFailure(undefined);
    const isPaused = (others[0]?.kvs.length ?? 0) > 0;
    const idlePeers = (others[1]?.count ?? 0) - (this.#idleWorker ? 1 : 0);
    // Rate-limited workers already take turns in the wait queue for tokens.
    const mayYield = immediate.length === 0 && !this.#pending.some(({ worker }) => worker?.token);
    if (jobs.length > 0 && !isPaused && !(mayYield && this.#fairShare.shouldYield(idlePeers)))
      return this.#serve(session, { jobs, workers: idlePeers + 1, isLate: false, if: [] }, signal);
    // Calls that were made after the search started need a search of their own.
    this.#timeOut(immediate);
    this.#isEmpty = jobs.length === 0;
    if (this.#isEmpty) this.#keepOnePermit();
    // The idle worker may not know yet what this search found, and would offer the same job again and again.
    if (isPaused || this.#pending.some(({ worker }) => worker?.token?.isReserved)) this.#leaveWaitQueue();
    const candidates = await this.#waitForTurn(session, signal);
    return candidates ? this.#serve(session, candidates, signal) : true;
  }

  /** Returns the reads that show whether the queue is paused and how many processes are idle. */
  #statusReads(): readonly GetOp[] {
    const { layout } = this.#context;
    return [get(layout.paused, { keysOnly: true }), get(prefix(layout.waiting), { countOnly: true })];
  }

  /** Waits among the idle workers. Returns undefined if no call is pending, or one needs a search now. */
  async #waitForTurn(session: Session, signal: AbortSignal): Promise<Candidates | undefined> {
    if (this.#pending.length === 0) return undefined;
    this.#idleWorker ??= await IdleWorker.join(
      this.#context,
      this.#search,
      { session, spec: this.#spec },
      signal,
    );
    this.#refundTokens();
    this.#fairShare.queued();
    if (this.#immediate().length > 0) return undefined;
    const candidates = await this.#idleWorker.nextCandidates(signal);
    this.#isEmpty = false;
    if (candidates?.isLate) this.#fairShare.peersStalled();
    return candidates;
  }

  /**
   * Claims jobs for the calls that may start one now. If there is no such call, waits until there may be.
   *
   * @returns false if other processes claimed the jobs first
   */
  async #serve(session: Session, candidates: Candidates, signal: AbortSignal): Promise<boolean> {
    for (const receive of this.#pending.filter(({ permit }) => permit && !permit.isHeld()))
      this.#reject(receive, permitLost);
    // The quarantine never delays `Queue.receive`, whose caller decides what runs concurrently.
    const hasWorkers = this.#pending.some(({ worker }) => worker);
    const admitted = hasWorkers ? this.#quarantine.admit(candidates.jobs) : candidates.jobs;
    const isBlocked = admitted.length === 0;
    const jobs = isBlocked ? candidates.jobs : admitted;
    const share = this.#fairShare.shareOf(candidates.jobs.length, candidates.workers);
    const count = Math.min(this.#maxClaims, jobs.length, Math.max(share, this.#immediate().length));
    const receives: PendingReceive[] = [];
    for (const receive of this.#pending) {
      if (receives.length === count) break;
      const { worker } = receive;
      if (!worker || (!isBlocked && (worker.token?.tryReserve() ?? true))) receives.push(receive);
    }
    if (receives.length > 0) return this.#claimFor(receives, session, { ...candidates, jobs });
    if (isBlocked) await this.#waitForQuarantine();
    else if (this.#pending.length > 0) await this.#waitForTokens(count, session, signal);
    return true;
  }

  /** Waits without a position among the idle workers, spare permits or tokens, so that others can proceed. */
  async #waitForQuarantine(): Promise<void> {
    this.#leaveWaitQueue();
    this.#keepOnePermit();
    this.#refundTokens();
    const { runtime } = this.#context.connection;
    await sleep(runtime, quarantinePollMs, { signal: this.#changed }).catch(() => {});
    if (this.#changed.aborted) return;
    // Queue for the last permit again, because a process that could start the job may be waiting for it.
    for (const receive of this.#pending.filter(({ permit }) => permit)) this.#reject(receive, permitSpare);
  }

  /**
   * Requests at most `count` tokens for each rate, and waits for the first. The process stays among the idle
   * workers, so that its peers do not all request a token for the same job and the queue shows a worker.
   */
  async #waitForTokens(count: number, session: Session, signal: AbortSignal): Promise<void> {
    const requested = new Map<unknown, number>();
    for (const receive of this.#pending) {
      const token = receive.worker?.token;
      const before = requested.get(token?.supply) ?? 0;
      if (!token || before === count) continue;
      requested.set(token.supply, before + 1);
      token
        .reserve((error) => noteRetry(receive, this.#context.layout.title, error))
        .then(
          (isReserved) => isReserved && this.#wake(),
          (error: unknown) => this.#abort(receive, error),
        );
    }
    this.#idleWorker ??= await IdleWorker.join(
      this.#context,
      this.#search,
      { session, spec: this.#spec },
      signal,
    );
    await raceSignal(new Promise<void>((resolve) => whenAborted(this.#changed, resolve)), session.signal);
  }

  /** @returns false if other processes claimed the jobs first */
  async #claimFor(receives: PendingReceive[], session: Session, candidates: Candidates): Promise<boolean> {
    const { runtime } = this.#context.connection;
    const startedAt = runtime.now();
    const wanted = receives.length;
    const served = new Set(receives);
    this.#pending = this.#pending.filter((each) => !served.has(each));
    const untrack = this.#quarantine.track(candidates.jobs.slice(0, 1));
    try {
      const claiming = this.#claim(receives, session, candidates).then((claimed) =>
        claimed.map((job) => this.#deliver(job, receives.shift())),
      );
      // `close` waits until each claimed job is delivered or returned to the queue.
      this.#delivering = claiming.then(
        (deliveries) => Promise.all(deliveries).then(() => {}),
        () => {},
      );
      session.runInBackground(this.#delivering);
      const { length: count } = await claiming;
      this.#setFailure(undefined, receives);
      this.#fairShare.claimed(count, wanted, this.#pending.length > 0);
      if (count === 0) {
        this.#maxPauseMs = this.#fairShare.maxPauseMs(wanted, runtime.now() - startedAt);
        return false;
      }
      this.#idleWorker?.hasLeft();
      this.#idleWorker = undefined;
      if (runtime.random() < Math.min(count / claimsPerFloorMove, maxFloorMovesPerRequest))
        void this.#search.moveFloors();
      if (candidates.jobs.length > count) this.#listener.onJobsLeft('some');
      return true;
    } finally {
      untrack();
      this.#pending.unshift(...receives.filter(({ wait }) => !wait.ended.aborted));
    }
  }

  get #maxClaims(): number {
    const { txnLimit } = this.#context.connection.store;
    return txnLimit.scale(this.#options.maxRunning < Infinity ? maxClaimsWithPermits : maxClaims);
  }

  #claim(
    receives: readonly PendingReceive[],
    session: Session,
    candidates: Candidates,
  ): Promise<readonly ClaimedJob[]> {
    const { connection, layout } = this.#context;
    const request = {
      layout,
      spec: this.#spec,
      jobs: candidates.jobs.slice(0, this.#fairShare.candidatesFor(receives.length)),
      count: receives.length,
      isContended: this.#fairShare.isContended(receives.length),
      options: this.#options,
      if: [
        compare.createRevision(layout.paused, '=', 0n),
        ...candidates.if,
        ...receives.flatMap(({ permit }) => permit?.guard() ?? []),
      ],
      opsToLeave: this.#idleWorker?.opsToLeave() ?? [],
      onOverQuota: (error: unknown) => this.#setFailure(error, receives),
      ...this.#planReadAhead(session, receives.length + this.#pending.length),
    };
    return withRoom(session, { keys: receives.length, signal: session.signal }, (owner) =>
      claim(connection, { ...request, session: owner }),
    );
  }

  /**
   * Lets the claim of a busy process also read the next jobs. Only jobs of one priority are used, and only if
   * no job was inserted ahead of them.
   */
  #planReadAhead(session: Session, calls: number): Pick<ClaimRequest, 'ahead' | 'onAhead'> {
    if (!this.#fairShare.shouldReadAhead) return { ahead: [], onAhead: () => {} };
    const limit = this.#fairShare.readAheadFor(calls, this.#maxClaims);
    // A further read would cost more than a smaller claim.
    const { reads, finish } = this.#search.prepare(limit, this.#statusReads(), 1);
    return {
      ahead: reads,
      onAhead: (reading) => {
        this.#readAhead = async (current, signal) => {
          if (current !== session) return undefined; // it may belong to another cluster
          const { jobs, others } = await finish(reading, signal);
          const [first] = jobs;
          if (!first || others.some(({ count }) => count > 0)) return undefined; // paused, or peers are idle
          const inLane = jobs.filter(({ lane }) => lane.priority === first.lane.priority);
          return { jobs: inLane, workers: 1, isLate: false, if: this.#search.isFirst(first) };
        };
      },
    };
  }

  /** Delivers the job to `receive`, or to the next pending call if that one was aborted. Never rejects. */
  async #deliver(claimed: ClaimedJob, receive: PendingReceive | undefined): Promise<void> {
    const { session } = claimed.ticket;
    const untrack = this.#quarantine.track([claimed]);
    const onEnd = (): void => {
      untrack();
      this.#wake();
    };
    let receiver = receive;
    try {
      const job = await readJob(this.#context, this.#options.schema, claimed, {
        ended: this.#listener.onGroup,
        refused: (error) => receive?.worker?.onError(error),
      });
      if (job) {
        // Nothing is granted while the session is in doubt.
        if (!session.isValid()) await session.untilValid(session.signal);
        if (receive?.wait.ended.aborted) receiver = this.#shift();
        const delivery = this.#deliveryOf(job, receiver, onEnd);
        if (receiver) receiver.resolve(delivery);
        else await delivery[Symbol.asyncDispose]();
        return;
      }
    } catch (error) {
      if (isConclaveError(error, 'CONFLICT')) {
        receiver?.reject(error);
        receiver = undefined;
      } else if (session.isAlive()) receiver?.worker?.onError(error);
      // Otherwise the claim was lost with the session, and another worker gets the job.
    }
    if (receiver && !receiver.wait.ended.aborted) this.#pending.unshift(receiver); // it has waited longest
    if (receiver?.worker?.token) this.#idleWorker?.wake(); // the next fetch uses or refunds the token
    onEnd();
  }

  #deliveryOf({ job, value }: ReadJob, receiver: PendingReceive | undefined, onEnd: () => void): Delivery {
    // The producer may have been configured with fewer slots.
    if (this.#options.groupConcurrency > 1) this.#listener.onGroup(job.body.group);
    return Delivery.of(this.#context, job, value, {
      waitedMs: receiver?.wait.waitedMs() ?? 0,
      timeoutMs: job.body.timeoutMs ?? this.#options.timeoutMs,
      maxRunning: this.#options.maxRunning,
      permit: receiver?.permit,
      onEnd: () => {
        void receiver?.permit?.release().catch(() => {});
        this.#listener.onGroup(job.body.group);
        onEnd();
      },
    });
  }

  /** Returns the pending calls with `timeoutMs: 0`. */
  #immediate(): readonly PendingReceive[] {
    return this.#pending.filter(({ wait }) => wait.immediate);
  }

  #timeOut(receives: readonly PendingReceive[]): void {
    for (const receive of receives) this.#reject(receive, receive.wait.timeout());
  }

  #refundTokens(): void {
    for (const { worker } of this.#pending) worker?.token?.refund();
  }

  /** Releases all permits but one, which is enough to wait with. */
  #keepOnePermit(): void {
    this.#listener.onJobsLeft('none');
    this.#rejectSparePermits();
  }

  #rejectSparePermits(): void {
    const [, ...spare] = this.#pending.filter(({ permit }) => permit);
    for (const receive of spare) this.#reject(receive, permitSpare);
  }

  #reject(receive: PendingReceive, error: unknown): void {
    this.#pending = this.#pending.filter((each) => each !== receive);
    receive.worker?.token?.refund();
    receive.reject(error);
  }

  /** Rejects a call from outside the fetch loop, which stops if no other call is pending. */
  #abort(receive: PendingReceive, error: unknown): void {
    this.#reject(receive, error);
    this.#stopIfUnneeded();
  }

  #shift(): PendingReceive | undefined {
    const first = this.#pending.shift();
    this.#stopIfUnneeded();
    return first;
  }

  #stopIfUnneeded(): void {
    if (this.#pending.length === 0) this.#unneeded.abort(nothingPending);
    this.#changed.abort(undefined); // the remaining calls may have no token requested yet
  }

  #leaveWaitQueue(): void {
    const worker = this.#idleWorker;
    this.#idleWorker = undefined;
    if (worker) worker.session.runInBackground(worker.leave());
  }

  /** Records a transient error, or its absence, in the pending calls and in those of a claim in flight. */
  #setFailure(error: unknown, claiming: readonly PendingReceive[] = []): void {
    if (!error && !this.#failure) return;
    this.#failure = error;
    for (const receive of [...claiming, ...this.#pending]) {
      if (error) noteRetry(receive, this.#context.layout.title, error);
      else receive.wait.waitReason = '';
    }
  }

  /** Backs off after a transient error. Any other error rejects all pending calls. Never rejects. */
  async #onError(error: unknown, failures: number, signal: AbortSignal): Promise<void> {
    this.#leaveWaitQueue();
    this.#readAhead = undefined;
    if (!isTransient(this.#context.connection, error, 'COMPACTED')) {
      for (const receive of this.#pending) this.#reject(receive, error);
      return;
    }
    this.#setFailure(error);
    if (!isConclaveError(error, 'SESSION_LOST')) this.#timeOut(this.#immediate());
    await this.#backOff(failures, signal);
  }

  async #pause(signal: AbortSignal): Promise<void> {
    const { runtime } = this.#context.connection;
    const pauseMs = runtime.random() * this.#maxPauseMs;
    this.#maxPauseMs = 0;
    this.#readAhead = undefined;
    await sleep(runtime, pauseMs, { signal }).catch(() => {});
  }

  async #backOff(failures: number, signal: AbortSignal): Promise<void> {
    const { runtime } = this.#context.connection;
    await sleep(runtime, backoffMs(runtime, failures, defaultBackoff), { signal }).catch(() => {});
  }
}

/** Rejects a call whose permit was lost before it got a job. */
export const permitLost: Error = new Error('the permit to run a job was lost before a job was available');

/** Rejects a call that cannot use its permit now. The call then waits for a new one. */
export const permitSpare: Error = new Error('the permit to run a job cannot be used now');

const nothingPending = new Error('no receive is pending');
