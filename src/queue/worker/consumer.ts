import { isConclaveError } from '../../base/errors.js';
import { raceSignal, type Wait } from '../../base/wait.js';
import { whenAborted } from '../../base/when-aborted.js';
import { sleep } from '../../base/runtime.js';
import type { Hold } from '../../hold/hold.js';
import { isTransient } from '../../hold/is-transient.js';
import type { Session } from '../../session/session.js';
import { compare, get, type GetOp, prefix } from '../../store/model/operations.js';
import { backoffMs, defaultBackoff } from '../../store/request/retry.js';
import { claim, type ClaimedJob, type ClaimRequest } from './claim.js';
import { Delivery } from './delivery.js';
import type { CheckedQueueOptions } from '../model/options.js';
import { type ReadJob, readJob } from './read-job.js';
import type { Search } from '../model/search.js';
import type { QueueContext } from '../model/context.js';
import { type Candidates, WaitingWorker } from './idle-worker.js';

/** The most jobs that one transaction can claim. */
const maxClaims = 16;
/** How many jobs a claim tries for each that is wanted, and how many at least, if others have just taken some first. */
const triedIfCrowded = 3;
const minTriedIfCrowded = 8;
const crowdedMs = 1_000;
/** For how long a process takes no notice of others that wait, once these have let a job lie: they may be stuck. */
const hurryMs = 15_000;
/** For how long processes count as idle that were. */
const companyMs = 1_000;
/** A process that takes jobs one after the other, so soon, also reads which it can have next. */
const busyMs = 100;
/** Lane floors are moved after one in so many claims: by chance, so the rate holds for all processes together. */
const claimsPerFloor = 128;

/** A call of `receive` that has no job yet. */
interface PendingReceive {
  readonly wait: Wait;
  /** The permit to run a job, if the queue has a limit (`maxRunning`). */
  readonly permit: Hold | undefined;
  /** Called if the schema refuses a job that was taken for this call, which goes on waiting. */
  readonly onRefused: (error: unknown) => void;
  readonly resolve: (delivery: Delivery) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Fetches jobs for all pending `receive` calls of this process, with one search and one transaction for all of them. While
 * the queue is empty, it stands in line with the other processes.
 */
export class Consumer {
  readonly #context: QueueContext;
  readonly #options: CheckedQueueOptions;
  readonly #search: Search;
  readonly #listener: ConsumerListener;
  #pending: PendingReceive[] = [];
  #isRunning = false;
  /** The latest search or claim has failed: `waitReason` names the error. */
  #hasFailed = false;
  /** This process has taken jobs since it last stood in line: those who stand there come first. */
  #isServed = false;
  /** Until then it does not stand behind others if there are jobs: they have let one lie. */
  #hurriesUntil = -Infinity;
  /** The latest look has shown no job, and none has come since. */
  #isEmpty = false;
  /** Until then it is expected that others take jobs first: they have just done so. */
  #crowdedUntil = -Infinity;
  #claimedAt = -Infinity;
  /** More calls had come when the latest claim was done, or it came soon after the one before. */
  #isBusy = false;
  /** The jobs that the latest claim has seen behind its own. */
  #seenAhead: ((signal: AbortSignal) => Promise<Candidates | undefined>) | undefined;
  /** Settles when all jobs of the latest claim have been delivered or given back. */
  #delivering: Promise<void> = Promise.resolve();
  /** The place of this process in the line of those that wait for a job. */
  #worker: WaitingWorker | undefined;
  /** The most processes that were idle at a time, a moment ago: they may be about to take their jobs. */
  #company = { workers: 1, at: -Infinity };
  /** Aborts when no `receive` is pending. */
  #idle = new AbortController();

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
  }

  /**
   * The next job. Rejects as soon as the wait ends; a job that arrives after that is given back.
   *
   * @param permit released when the job has ended, or when it is certain that no job was taken under it
   * @param onRefused called with what the schema has against a job that was taken and given up
   */
  receive(wait: Wait, permit: Hold | undefined, onRefused: (error: unknown) => void): Promise<Delivery> {
    const received = this.#receive(wait, permit, onRefused);
    const releasePermit = (): void => void permit?.release().catch(() => {});
    received.catch(() => void this.#delivering.then(releasePermit));
    return received;
  }

  #receive(wait: Wait, permit: Hold | undefined, onRefused: (error: unknown) => void): Promise<Delivery> {
    return new Promise((resolve, reject) => {
      if (wait.signal.aborted) return reject(wait.signal.reason as Error);
      const receive: PendingReceive = { wait, permit, onRefused, resolve, reject };
      whenAborted(wait.signal, () => {
        this.#remove(receive);
        reject(wait.signal.reason as Error);
      });
      this.#add(receive);
    });
  }

  #add(receive: PendingReceive): void {
    this.#pending.push(receive);
    if (receive.wait.immediate) this.#worker?.wake();
    else if (this.#isEmpty) this.#rejectWithSparePermit();
    if (!this.#isRunning) void this.#run();
  }

  #remove(receive: PendingReceive): void {
    this.#pending = this.#pending.filter((each) => each !== receive);
    if (this.#pending.length === 0) this.#idle.abort(nothingPending);
  }

  #takeFirst(): PendingReceive | undefined {
    const [first] = this.#pending;
    if (first) this.#remove(first);
    return first;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    /** Fetches in a row that failed or got no job. */
    let failures = 0;
    while (this.#pending.length > 0) {
      if (this.#idle.signal.aborted) this.#idle = new AbortController();
      const { signal } = this.#idle;
      try {
        failures = (await this.#fetch(signal)) ? 0 : failures + 1;
        // Other processes keep taking the jobs first. A short pause only: a long one would let them win every time.
        if (failures > 3) await this.#pause(1, signal);
      } catch (error) {
        if (error !== nothingPending) await this.#onError(error, ++failures, signal);
      }
    }
    this.#leaveLine();
    this.#isRunning = false;
  }

  /**
   * Searches once and claims what there is. If there is nothing, stands in line until there is, and claims that.
   *
   * @returns false if others took the jobs first
   */
  async #fetch(signal: AbortSignal): Promise<boolean> {
    const { connection, layout } = this.#context;
    const session = await raceSignal(connection.session(), signal);
    if (this.#worker?.session !== session) this.#leaveLine();
    // Others may get their permits only once this has shown that there are jobs for them.
    const isLimited = this.#pending.some(({ permit }) => permit);
    const wanted = isLimited ? maxClaims : this.#triedFor(Math.min(this.#pending.length, maxClaims));
    const immediate = this.#immediate();
    const seenAhead = this.#seenAhead;
    this.#seenAhead = undefined;
    const known = seenAhead && immediate.length === 0 && (await seenAhead(signal));
    if (known) return this.#claimForPending(session, known);
    const { jobs, others } = await this.#search.first(wanted, signal, this.#readsOfOthers());
    if (this.#hasFailed) for (const { wait } of this.#pending) wait.waitReason = ''; // the error has passed
    this.#hasFailed = false;
    const isPaused = (others[0]?.kvs.length ?? 0) > 0;
    const idleOthers = (others[1]?.count ?? 0) - (this.#worker ? 1 : 0);
    const yields = this.#isServed && idleOthers > 0 && immediate.length === 0 && !this.#isInHurry();
    if (jobs.length > 0 && !isPaused && !yields) {
      return this.#claimForPending(session, { jobs, workers: idleOthers + 1, isLate: false, if: [] });
    }
    // Only those that were pending before the search began: it says nothing about later ones.
    this.#timeOut(immediate);
    this.#isEmpty = jobs.length === 0;
    if (this.#isEmpty) {
      this.#listener.onLook('none');
      this.#rejectWithSparePermit();
    }
    if (this.#pending.length === 0) return true;
    this.#worker ??= await WaitingWorker.join(connection, layout, this.#search, session, signal);
    this.#isServed = false;
    if (this.#immediate().length > 0) return true;
    const candidates = await this.#worker.nextCandidates(signal);
    this.#isEmpty = false;
    if (candidates?.isLate) this.#hurriesUntil = connection.runtime.now() + hurryMs;
    return candidates ? this.#claimForPending(session, candidates) : true;
  }

  /** @returns false if others took the jobs first */
  async #claimForPending(session: Session, candidates: Candidates): Promise<boolean> {
    this.#rejectWithoutPermit();
    const receives = this.#pending.splice(0, Math.min(maxClaims, this.#shareOf(candidates)));
    try {
      if (receives.length === 0) return true;
      const claiming = this.#claim(session, candidates, receives);
      // `close` waits until each claimed job has been delivered or given back.
      this.#delivering = claiming.then(
        ({ delivered }) => delivered,
        () => {},
      );
      session.runInBackground(this.#delivering);
      const wanted = Math.min(receives.length, candidates.jobs.length);
      const { count } = await claiming;
      const now = this.#context.connection.runtime.now();
      if (count < wanted) this.#crowdedUntil = now + crowdedMs;
      this.#isBusy = this.#pending.length > 0 || now - this.#claimedAt < busyMs;
      this.#claimedAt = now;
      if (count === 0) return false;
      this.#onClaimed(count);
      if (candidates.jobs.length > count) this.#listener.onLook('some');
      return true;
    } finally {
      this.#pending.unshift(...receives.filter(({ wait }) => !wait.signal.aborted));
    }
  }

  /** Whether the queue is paused, and how many processes wait. */
  #readsOfOthers(): readonly GetOp[] {
    const { layout } = this.#context;
    return [get(layout.paused, { keysOnly: true }), get(prefix(layout.waiting), { countOnly: true })];
  }

  /**
   * While calls keep coming, a claim also reads what they can have next.
   *
   * Only jobs of one priority, and only if the first of them is still the first: others may have come since.
   */
  #lookAhead(wanted: number): Pick<ClaimRequest, 'ahead' | 'onAhead'> {
    // Processes that were idle get their share first.
    if (!this.#isBusy || this.#hasCompany()) return { ahead: [], onAhead: () => {} };
    const { reads, end } = this.#search.begin(this.#triedFor(wanted), this.#readsOfOthers());
    return {
      ahead: reads,
      onAhead: (reading) => {
        this.#seenAhead = async (signal) => {
          const { jobs, others } = await end(reading, signal);
          const [first] = jobs;
          if (!first || (others[1]?.count ?? 0) > 0) return undefined;
          const ofLane = jobs.filter(({ lane }) => lane.priority === first.lane.priority);
          return { jobs: ofLane, workers: 1, isLate: false, if: this.#search.isFirst(first) };
        };
      },
    };
  }

  #triedFor(wanted: number): number {
    const isCrowded = this.#context.connection.runtime.now() < this.#crowdedUntil;
    return isCrowded ? Math.max(minTriedIfCrowded, triedIfCrowded * wanted) : wanted;
  }

  #isInHurry(): boolean {
    return this.#context.connection.runtime.now() < this.#hurriesUntil;
  }

  /** Other processes were idle a moment ago. */
  #hasCompany(): boolean {
    const { workers, at } = this.#company;
    return workers > 1 && this.#context.connection.runtime.now() - at <= companyMs;
  }

  /** How many of the jobs this process may take, so that those that are idle as well get theirs. */
  #shareOf({ jobs, workers }: Candidates): number {
    if (this.#isInHurry()) return jobs.length;
    if (workers >= this.#company.workers || !this.#hasCompany())
      this.#company = { workers, at: this.#context.connection.runtime.now() };
    return Math.max(this.#immediate().length, Math.ceil(jobs.length / this.#company.workers));
  }

  /** @param receives each that gets a job is removed from this array */
  async #claim(session: Session, candidates: Candidates, receives: PendingReceive[]): Promise<ClaimOutcome> {
    const { connection, layout } = this.#context;
    const claimed = await claim(connection, {
      session,
      layout,
      jobs: candidates.jobs.slice(0, this.#triedFor(receives.length)),
      count: receives.length,
      options: this.#options,
      if: [
        compare.createRevision(layout.paused, '=', 0n),
        ...candidates.if,
        ...receives.flatMap(({ permit }) => permit?.guard() ?? []),
      ],
      opsToLeave: this.#worker?.opsToLeave() ?? [],
      ...this.#lookAhead(Math.min(maxClaims, receives.length + this.#pending.length)),
    });
    const deliveries = claimed.map((each) => this.#deliver(each, receives.shift()));
    return { count: claimed.length, delivered: Promise.all(deliveries).then(() => {}) };
  }

  #onClaimed(count: number): void {
    this.#worker?.hasLeft();
    this.#worker = undefined;
    this.#isServed = true;
    if (this.#context.connection.runtime.random() < count / claimsPerFloor) void this.#search.moveFloors();
  }

  /** Never rejects. @param receive the call that gets the job; the next pending one does if its wait has ended meanwhile */
  async #deliver(claimed: ClaimedJob, receive: PendingReceive | undefined): Promise<void> {
    let receiver = receive;
    try {
      const job = await readJob(this.#context, this.#options.schema, claimed, {
        ended: this.#listener.onGroup,
        refused: (error) => receive?.onRefused(error),
      });
      if (job) {
        const { session } = claimed.ticket;
        await session.untilValid(session.signal); // nothing is granted while the session is in doubt
        if (receive?.wait.signal.aborted) receiver = this.#takeFirst();
        await this.#handOver(job, receiver);
        return;
      }
    } catch (error) {
      if (isConclaveError(error, 'CONFLICT')) {
        receiver?.reject(error);
        return;
      }
      // The session is over, and the claim with it: another worker gets the job.
    }
    if (receiver) this.#addAgain(receiver);
  }

  /** Without a receiver the job is given back. */
  async #handOver({ job, value }: ReadJob, receiver: PendingReceive | undefined): Promise<void> {
    const onEnd = (): void => {
      void receiver?.permit?.release().catch(() => {});
      this.#listener.onGroup(job.body.group);
    };
    // Whoever has put the job may have been told of fewer slots.
    if (this.#options.groupConcurrency > 1) this.#listener.onGroup(job.body.group);
    const delivery = Delivery.of(this.#context, job, value, {
      waitedMs: receiver?.wait.waitedMs() ?? 0,
      timeoutMs: job.body.timeoutMs ?? this.#options.timeoutMs,
      onEnd,
    });
    if (receiver) receiver.resolve(delivery);
    else await delivery[Symbol.asyncDispose]();
  }

  /** At the front: it has waited the longest. */
  #addAgain(receive: PendingReceive): void {
    if (receive.wait.signal.aborted) return;
    this.#pending.unshift(receive);
    if (!this.#isRunning) void this.#run();
  }

  /** The pending calls with `timeoutMs: 0`. */
  #immediate(): readonly PendingReceive[] {
    return this.#pending.filter(({ wait }) => wait.immediate);
  }

  #timeOut(receives: readonly PendingReceive[]): void {
    for (const receive of receives) this.#reject(receive, receive.wait.timeout());
  }

  #rejectWithoutPermit(): void {
    for (const receive of this.#pending.filter(({ permit }) => permit && !permit.isHeld())) {
      this.#reject(receive, permitLost);
    }
  }

  /** One is enough to wait with: others may need theirs. */
  #rejectWithSparePermit(): void {
    const [, ...spare] = this.#pending.filter(({ permit }) => permit);
    for (const receive of spare) this.#reject(receive, permitSpare);
  }

  #reject(receive: PendingReceive, error: unknown): void {
    this.#pending = this.#pending.filter((each) => each !== receive);
    receive.reject(error);
  }

  #leaveLine(): void {
    const worker = this.#worker;
    this.#worker = undefined;
    if (worker) worker.session.runInBackground(worker.leave());
  }

  /** Pauses after an error that may pass; any other error rejects all pending calls. Never rejects. */
  async #onError(error: unknown, failures: number, signal: AbortSignal): Promise<void> {
    this.#leaveLine();
    this.#seenAhead = undefined; // the next session may be that of another store
    if (!isTransient(this.#context.connection, error, 'COMPACTED')) {
      for (const receive of [...this.#pending]) this.#reject(receive, error);
      return;
    }
    this.#hasFailed = true;
    for (const { wait } of this.#pending) wait.waitReason = `; ${String(error)}`;
    if (!isConclaveError(error, 'SESSION_LOST')) this.#timeOut(this.#immediate());
    await this.#pause(failures, signal);
  }

  /** Never rejects. */
  async #pause(failures: number, signal: AbortSignal): Promise<void> {
    const { runtime } = this.#context.connection;
    await sleep(runtime, backoffMs(runtime, failures, defaultBackoff), { signal }).catch(() => {});
  }
}

/** Whether there are jobs besides those that this process has taken. */
export type JobsLeft = 'none' | 'some';

export interface ConsumerListener {
  /** Called with each group that may have a free slot. */
  readonly onGroup: (group: string | undefined) => void;
  readonly onLook: (left: JobsLeft) => void;
}

interface ClaimOutcome {
  /** How many jobs were claimed. */
  readonly count: number;
  /** Settles when each of them has been delivered or given back. */
  readonly delivered: Promise<void>;
}

/** Rejects a `receive` whose permit was lost before it got a job. */
export const permitLost: Error = new Error('the permit to run a job was lost before a job was available');

/** Rejects a `receive` that would wait with a permit although another one does. */
export const permitSpare: Error = new Error('another call in this process is already waiting with a permit');

const nothingPending = new Error('no receive is pending');
