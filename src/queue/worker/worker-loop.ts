/**
 * A worker's loop: wait, claim, run, settle.
 *
 * `Queue.work` starts up to `concurrency` *runners*, and each runs one job at a time (run-jobs.ts). They do not fetch
 * their own jobs, because they would compete for the same ones. The `Consumer` of their `Queue` object fetches for all.
 *
 * 1. Wait. A free runner calls `Consumer.receive`. That *call* is *pending* until a claim is sent for it. While any
 *    call is pending, the consumer searches for the first ready jobs. If there are none, it joins etcd's wait queue
 *    of idle workers, which has one entry per consumer. The first of them watches the ready jobs (idle/).
 * 2. Claim. One txn, with a job for each call: if the job's ready key is unchanged, replace it with an unleased running
 *    record and a *claim key* on the session's lease (claim.ts). Only one process can win a job. Each call then gets a
 *    `Delivery`, which is a hold whose ticket is the claim key.
 * 3. Run. The runner calls the handler with the delivery.
 * 4. Settle. Txn: if that key's create revision is unchanged, delete it and store the outcome (settle.ts). If the
 *    lease expires instead, the queue's maintenance returns the job, so it may run again.
 *
 * The main difficulty is *contention*. A claim has to name its jobs, and every process wants the same first ones.
 *
 * - A busy process skips the search, and claims the jobs that its previous claim *read ahead*. They are only `assumed`
 *   to be first, so the claim checks that. Once others have been faster, it also names *spare* jobs (claimer.ts).
 * - Idle processes take turns. One whose turn has come has a `position`, which shows the jobs and the other idle
 *   workers. If there are others, its claim `isShared` and takes only a share. The first one wakes others for the rest.
 * - A process with few runners that loses even its spares `isCongested`, and goes idle instead of retrying. If it then
 *   `joinedBacklog`, the jobs are not a new burst, so it wakes no others, and the processes return one by one.
 *
 * `Queue.receive` and `Queue.workBatches` share steps 1 and 2, and do not use `runJobs`. These can delay a start:
 *
 * - With `maxRunning`, a job needs a *permit* while it runs. With a rate limit, it needs a *rate token* to start.
 * - A *group*, such as the jobs of one tenant, has limits of its own. Its jobs become ready only within them, and
 *   each stores those limits as its *admission*. A job whose admission is outdated cannot be claimed.
 * - A *suspect* is a job that may have crashed its worker. Runners start it without other jobs of its queue.
 * - A session is *in doubt*, alive but not valid, while its lease may have expired. No job starts then.
 */
import { untilAborted, whenAborted } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { invariant } from '../../base/invariant.js';
import { keepProcessAlive, sleep } from '../../base/runtime.js';
import { raceSignal, Wait, type WaitOptions } from '../../base/wait.js';
import { isTransient } from '../../core/context/is-transient.js';
import { limitAttempt } from '../../core/context/with-wait.js';
import type { Hold } from '../../core/hold/hold.js';
import type { Session } from '../../core/session/session.js';
import { backgroundStore } from '../../store/traffic-classes.js';
import { get } from '../../store/model/operations.js';
import { backoffMs, defaultBackoff } from '../../store/request/retry.js';
import { groupLimitsOf } from '../limits/limits.js';
import { QueueLimits } from '../limits/queue-limits.js';
import type { QueueMaintenance } from '../maintenance/maintenance.js';
import type { QueueContext } from '../model/context.js';
import { crashesIn } from '../model/crashes.js';
import { Search, type SearchResult, type WaitingJob } from '../model/search.js';
import {
  type Candidates,
  Claimer,
  type ClaimerContext,
  type ClaimResult,
  type PlannedClaim,
  type ReadAhead,
} from './claimer.js';
import { deferSuspect } from './defer-suspect.js';
import { Delivery } from './delivery.js';
import { IdleWorker } from './idle/idle-worker.js';
import { wakeSuccessors } from './idle/wake-up.js';
import { markIfInterrupted } from './interruption-marker.js';
import { Isolation, isolationPollMs } from './isolation.js';
import { Permits } from './permits.js';
import { BodyReader, type ReadContext, type ReadJob, readJob } from './read-job.js';
import {
  noteRetry,
  type PendingReceive,
  PendingReceives,
  type ReceiveCall,
  type ReceiveResult,
  StartToken,
  type Runner,
} from './receive-call.js';
import type { JobSource } from './run-jobs.js';
import type { ClaimedJob } from './verdict.js';

type State =
  | { readonly name: 'searching'; readonly readAhead?: ReadAhead | undefined }
  | { readonly name: 'continuing'; readonly readAhead: ReadAhead }
  | { readonly name: 'joining' | 'idle' | 'isolating' }
  | ({ readonly name: 'claiming' } & Candidates)
  | { readonly name: 'awaiting token'; readonly session: Session; readonly count: number }
  | { readonly name: 'deferring' | 'rechecking'; readonly jobs: readonly WaitingJob[] }
  | { readonly name: 'backing off'; readonly ms: number };

const searching: State = { name: 'searching' };
const joining: State = { name: 'joining' };
const idle: State = { name: 'idle' };
/** The abort reason that cancels a state's requests and waits. It is shared, to save a stack trace per abort. */
const interrupted = new Error('the pending receives have changed');

type ConsumerContext = ClaimerContext &
  ReadContext &
  Required<Pick<ReadContext, 'onGroup'>> & { readonly maintenance: QueueMaintenance };

/**
 * What each state of a `Consumer` does, and the states that can follow it. With a backlog, a consumer alternates
 * between `claiming` and `continuing`. In addition:
 *
 * - A transient error in any state leads to `backing off`, and any other error or an interruption to `searching`.
 * - While no call is pending, it is `stopped`. It resumes with `continuing` or `joining` if that was next, and
 *   otherwise with `searching`.
 */
const transitions: Readonly<Record<State['name'], readonly State['name'][]>> = {
  // Reads the first jobs, or takes them from the response to a lost claim.
  searching: ['claiming', 'idle'],
  // Takes the jobs that the latest successful claim read ahead, unless that read does not suit the calls.
  continuing: ['claiming', 'joining', 'searching'],
  // Searches and joins the idle workers in one transaction. Only `work` and `workBatches` do so.
  joining: ['claiming', 'idle', 'searching'],
  // Waits for its turn among the idle workers, and goes to the back if no job is left by then.
  idle: ['claiming', 'idle', 'searching'],
  // Claims its share of the jobs.
  claiming: [
    'continuing', // it won, and read ahead
    'joining', // it won, and did not read ahead
    'searching', // it lost, or the jobs that were read ahead cannot start
    'idle', // it won its share, or lost in its turn or under congestion
    'backing off', // it lost, and an immediate retry would probably lose too
    'awaiting token',
    'rechecking',
    'deferring',
    'isolating',
  ],
  // Waits for a rate token.
  'awaiting token': ['searching'],
  // Renews the admissions of the first jobs.
  rechecking: ['searching'],
  // Delays the suspects that it cannot start.
  deferring: ['searching'],
  // Waits until its suspect may start, or has finished.
  isolating: ['searching'],
  // Waits after a transient error or a lost claim.
  'backing off': ['searching'],
};

/** Fetches jobs for all pending calls of one `Queue`, with one search and one transaction for all of them. */
export class Consumer implements JobSource {
  readonly #context: ConsumerContext;
  readonly #pending: PendingReceives;
  readonly #permits: Permits;
  readonly #search: Search;
  readonly #idleWorker: IdleWorker;
  readonly #isolation: Isolation<Pick<WaitingJob, 'record'>>;
  readonly #claimer: Claimer;
  /** The number of jobs that are claimed and not yet settled. */
  #unsettled = 0;
  #state: State | { readonly name: 'stopped'; readonly next: State } = { name: 'stopped', next: searching };
  /** Ends the current state. A claim in flight is never interrupted. */
  #interrupt = new AbortController();

  constructor(
    context: QueueContext,
    queue: Pick<ConsumerContext, 'options' | 'groups' | 'maintenance' | 'onGroup'>,
  ) {
    this.#pending = new PendingReceives(context.layout.title);
    this.#context = { ...context, ...queue, pending: this.#pending, bodies: new BodyReader(context) };
    this.#permits = new Permits(context, queue.options);
    // Other workers wait for the permit, the tokens or the idle position that this one holds while it searches.
    this.#search = new Search(backgroundStore(context.client.store), context.layout.ready);
    this.#idleWorker = new IdleWorker(context, this.#search, queue.options);
    this.#isolation = new Isolation(context, {
      ...queue.options,
      crashesOf: ({ record }) => crashesIn(record),
    });
    this.#claimer = new Claimer(this.#context, this.#search);
  }

  get hasStoredLimits(): boolean {
    return QueueLimits.of(this.#context).key !== undefined;
  }

  // 1. Wait: a call becomes pending

  receive(
    options: WaitOptions,
    runner: Runner & { readonly isPrefetch: true },
  ): Promise<Delivery | undefined>;
  receive(options: WaitOptions, runner?: Runner): Promise<Delivery>;
  async receive(options: WaitOptions, runner?: Runner): Promise<Delivery | undefined> {
    const { client, layout, groups, maintenance } = this.#context;
    const wait = Wait.start(client.runtime, options, `${layout.title}: receive`);
    wait.store = client.store;
    wait.abortOn(client.closing);
    const keepAlive = runner ? undefined : keepProcessAlive(client.runtime); // a supervisor has its own
    if (wait.immediate) limitAttempt(client, wait);
    const token = runner?.token ?? new StartToken(this.#context);
    let endUse = (): void => {};
    try {
      wait.ended.throwIfAborted();
      groups.isWorker = true;
      endUse = maintenance.use();
      for (;;) {
        const { key: storedLimits, outdated } = QueueLimits.of(this.#context);
        if (storedLimits || this.#context.options.groupRate) maintenance.keepLimits();
        const call = { wait, runner, token, outdated };
        const attempt = (): Promise<ReceiveResult> =>
          this.#claimer.needsPermits ? this.#waitWithPermit(call) : this.#wait(call);
        // A call with `timeoutMs: 0` must not miss jobs that maintenance is about to make ready.
        const catchUp = wait.immediate ? maintenance.catchUp : undefined;
        const result = await (catchUp ? catchUp.poll(wait, attempt) : attempt());
        if (!(result instanceof Delivery)) {
          if (runner?.isPrefetch) return undefined;
          wait.clearReason();
          continue; // the call starts over under the new limits
        }
        if (runner?.token) return result; // a runner spends its own token, when its handler starts
        if (token.spend()) return result;
        const hasNewToken = await token.spendLate(wait.ended, result.signal); // never rejects
        if (hasNewToken && result.isHeld() && !result.isExpired) return result;
        await wait.race(result[Symbol.asyncDispose]()); // the job returns to the queue
      }
    } finally {
      if (!runner?.token) token.refund();
      endUse();
      keepAlive?.cancel();
      wait.end();
    }
  }

  /** If the queue limits its running jobs across all processes, a call first needs a permit, which its job keeps. */
  async #waitWithPermit(call: ReceiveCall): Promise<ReceiveResult> {
    QueueLimits.of(this.#context).watch();
    for (;;) {
      await this.#permits.enter(call.wait); // limits the permits that this process holds without a job
      try {
        const permit = await this.#permits.acquire(call);
        if (permit === 'limits changed') return permit;
        const waiting = this.#wait(call, permit);
        // If a claim is using the permit, this first waits for its `#deliver`. See `keepUntil` in `#sendAndDeliver`.
        const release = (): void => void this.#permits.releaseUnused(permit);
        waiting.then((result) => {
          if (!(result instanceof Delivery)) release();
        }, release);
        const result = await waiting;
        // If the permit was lost with a session that cannot be replaced, the next acquisition reports that.
        if (result !== 'needs another permit') return result;
      } finally {
        this.#permits.leave();
      }
    }
  }

  /** Makes the call pending. `#deliver` resolves it with a job. */
  #wait({ wait, runner, token, outdated }: ReceiveCall, permit?: Hold): Promise<ReceiveResult> {
    return new Promise((resolve, reject) => {
      if (outdated.aborted) return resolve('limits changed');
      const call: PendingReceive = {
        wait,
        runner,
        token,
        outdated,
        permit,
        resolve,
        reject,
        link: undefined,
      };
      whenAborted(wait.ended, () => this.#abort(call, wait.ended.reason));
      if (wait.ended.aborted) return;
      this.#pending.add(call);
      this.#onChange(call);
    });
  }

  #abort(call: PendingReceive, error: unknown): void {
    this.#pending.reject(call, error);
    this.#onChange();
  }

  /** Starts or interrupts `#fetchLoop` after a call was added or removed, a token reserved, or a job finished. */
  #onChange(added?: PendingReceive): void {
    const state = this.#state;
    const isNeeded = this.#pending.size > 0;
    if (state.name === 'stopped') {
      if (isNeeded) void this.#fetchLoop(state.next);
      return;
    }
    if (state.name === 'claiming') return;
    const waitsForChange = state.name === 'awaiting token' || state.name === 'isolating';
    if (waitsForChange || !isNeeded) {
      this.#interrupt.abort(interrupted);
    } else if (state.name === 'idle' && added) {
      // A call with `timeoutMs: 0` needs a search now, and an idle worker must not keep a token.
      if (added.wait.immediate || added.token.isReserved) this.#interrupt.abort(interrupted);
      else if (added.permit) this.#pending.keepOnePermit();
    }
  }

  // 1. Wait: the consumer searches for jobs

  /** Runs until no call is pending. It continues while handlers run, if other runners are free. Never rejects. */
  async #fetchLoop(first: State): Promise<void> {
    let failures = 0;
    const stopListening = QueueLimits.of(this.#context).onChange(() => {
      this.#pending.restartOutdated();
      this.#onChange();
    });
    this.#state = first;
    while (this.#pending.size > 0) {
      if (this.#interrupt.signal.aborted) this.#interrupt = new AbortController();
      try {
        const state: State = this.#state;
        const next = this.#step(state, this.#interrupt.signal);
        // A state that waits for a change must start before that change can happen.
        this.#state = next instanceof Promise ? await next : next;
        invariant?.(transitions[state.name].includes(this.#state.name), 'a consumer follows `transitions`');
        if (state.name === 'claiming') failures = 0;
      } catch (error) {
        if (error === interrupted) {
          this.#state = searching;
        } else {
          failures++;
          this.#state = this.#onError(error, failures);
        }
      }
      this.#pending.restartOutdated(); // those that a claim has put back
    }
    stopListening();
    this.#idleWorker.leave();
    this.#pending.clearFailure();
    const next = this.#state.name === 'continuing' || this.#state === joining ? this.#state : searching;
    this.#state = { name: 'stopped', next };
  }

  /** Does the work of a state, and returns the next one. */
  #step(state: State, signal: AbortSignal): State | Promise<State> {
    switch (state.name) {
      case 'searching':
        return this.#find(state.readAhead, signal);
      case 'continuing':
        return this.#continue(state.readAhead, signal);
      case 'joining':
        return this.#join(signal);
      case 'idle':
        return this.#waitForJobs(signal);
      case 'claiming':
        return this.#screenAndClaim(state);
      case 'awaiting token':
        return this.#waitForTokens(state.count, state.session, signal);
      case 'deferring':
        return this.#defer(state.jobs);
      case 'rechecking':
        return this.#recheck(state.jobs, signal);
      case 'isolating':
        return this.#waitForIsolation(signal);
      case 'backing off':
        this.#idleWorker.leave();
        return sleep(this.#context.client.runtime, state.ms, { signal }).then(() => searching);
    }
  }

  /** Searches for jobs, or completes the search of a claim that got no job. */
  async #find(readAhead: ReadAhead | undefined, signal: AbortSignal): Promise<State> {
    const { client, layout } = this.#context;
    const session = await raceSignal(client.session(), signal);
    // Calls that are made after the search has started need a search of their own.
    const { immediate, size } = this.#pending;
    const limit = this.#claimer.searchLimit(size);
    const wanted = this.#claimer.wanted(size);
    const canUseReadAhead = readAhead?.session === session && immediate.length === 0;
    const found = canUseReadAhead
      ? await readAhead.untilOneJob(signal)
      : await this.#search.first(limit, signal, [get(layout.controls)], wanted);
    return this.#onFound(found, session, immediate);
  }

  /** Tries the jobs that followed the latest claim, in the request that carries the settlements. */
  async #continue(readAhead: ReadAhead, signal: AbortSignal): Promise<State> {
    const { client } = this.#context;
    // The claim would be sent no earlier, and would miss the calls that arrive until then.
    await client.store.untilNextBatch();
    const session = await raceSignal(client.session(), signal);
    // If the session has changed, etcd may have been restored or re-created since the read.
    if (session !== readAhead.session || this.#pending.immediate.length > 0) return searching;
    // A search and one claim cost less than two claims.
    if (readAhead.limit < this.#claimer.wanted(this.#pending.size)) return searching;
    const { jobs } = await readAhead.jobsAlreadyRead();
    const [first] = jobs;
    if (!first) return joining;
    // The read is old, so the claim checks that no job precedes these. A lane holds the jobs of one priority.
    const assumed = { if: this.#search.isFirst(first), age: readAhead.age() };
    return { name: 'claiming', session, jobs: jobs.filter(({ lane }) => lane === first.lane), assumed };
  }

  /** Searches a queue that is probably empty and joins the idle workers, in the request with the settlements. */
  async #join(signal: AbortSignal): Promise<State> {
    const session = await raceSignal(this.#context.client.session(), signal);
    const { immediate, size } = this.#pending;
    if (immediate.length > 0 || !this.#pending.runner) return searching;
    const limit = this.#claimer.searchLimit(size);
    const found = await this.#idleWorker.joinAndSearch(session, { limit, signal });
    return found ? this.#onFound(found, session, immediate) : searching;
  }

  /** Goes idle if the queue is empty or paused. The `immediate` calls, which have `timeoutMs: 0`, then time out. */
  #onFound(found: SearchResult, session: Session, immediate: readonly PendingReceive[]): State {
    this.#pending.clearFailure();
    // This process has made room for it, so it goes first.
    const suspect = this.#isolation.nextSuspect as WaitingJob | undefined;
    const jobs = suspect ? [suspect] : found.jobs;
    const pause = QueueLimits.of(this.#context).observe(found.revision, found.others[0]?.kvs);
    if (jobs.length > 0 && !pause) return { name: 'claiming', session, jobs };
    this.#isolation.caughtUp();
    this.#pending.timeOut(immediate);
    return idle;
  }

  /** Waits for this process's turn. The first idle worker watches the ready jobs, and the others their predecessor. */
  async #waitForJobs(signal: AbortSignal): Promise<State> {
    if (this.#pending.immediate.length > 0) return searching;
    this.#releasePermitsAndTokens();
    if (this.#pending.size === 0) return searching;
    const session = await raceSignal(this.#context.client.session(), signal);
    const position = await this.#idleWorker.waitForJobs(session, signal, this.#pending.runner?.stop);
    invariant?.(
      signal.aborted || !this.#pending.all.some(({ token }) => token.isReserved),
      'an idle worker keeps no rate token',
    );
    if (position.jobs.length > 0) return { name: 'claiming', session, jobs: position.jobs, position };
    this.#idleWorker.leave();
    return idle;
  }

  // 2. Claim

  /** Decides which of the jobs this process may start now, and claims its share of them. */
  #screenAndClaim(found: Candidates): State | Promise<State> {
    const { session, position } = found;
    const pending = this.#pending;
    pending.restartLostPermits();
    // Maps each leading job whose admission is current, or that needs none, to the conditions of its group's limits.
    const groupGuards = this.#claimer.admissions.screen(found.jobs);
    if (groupGuards.size === 0) return { name: 'rechecking', jobs: found.jobs };
    const screened = found.jobs.slice(0, groupGuards.size);
    // Isolation never delays `Queue.receive`, whose caller decides what runs concurrently.
    const startable = pending.runner ? this.#isolation.startable(screened) : screened;
    const areRunnersBlocked = startable === 'wait' || startable === 'defer';
    const jobs = areRunnersBlocked ? screened : screened.slice(0, startable.length);
    const count = Math.min(jobs.length, pending.size, this.#claimer.shareOf(found, this.#unsettled));
    if (position && !(this.#claimer.isCongested && position.joinedBacklog))
      wakeSuccessors(this.#context, position, count);
    const calls = pending.take(count, ({ runner, token }) => {
      if (runner && areRunnersBlocked) return false;
      return token.tryReserve();
    });
    if (calls.length > 0) return this.#claim(calls, { ...found, jobs }, groupGuards);
    if (found.assumed) return searching; // the jobs come from an old read, and may not be worth waiting for
    if (startable === 'defer') return { name: 'deferring', jobs };
    if (startable === 'wait') return { name: 'isolating' };
    return { name: 'awaiting token', session, count };
  }

  /**
   * Claims at most one job per call. The same transaction leaves the idle workers, and reads ahead for the next claim.
   * It gets no job if other processes were faster, the queue is paused, or its limits have changed.
   */
  async #claim(
    calls: readonly PendingReceive[],
    found: Candidates,
    groupGuards: PlannedClaim['groupGuards'],
  ): Promise<State> {
    const hasOtherCalls = this.#pending.size > 0;
    const leave = this.#idleWorker.moveToLeave();
    const wanted = calls.length;
    const plan = this.#claimer.plan(found, { wanted, running: this.#unsettled, groupGuards, leave });
    const result = await this.#sendAndDeliver(calls, plan);
    const { claimed, readAhead } = result;
    const delayMs = this.#claimer.record(plan, result);
    if (claimed.length === 0) {
      if (result.mayBeApplied) this.#idleWorker.markMayHaveLeft();
      if (delayMs > 0) return { name: 'backing off', ms: delayMs };
      // Under congestion, retries would slow down etcd, which would make even more claims fail.
      return found.position || this.#claimer.isCongested ? idle : { name: 'searching', readAhead };
    }
    this.#idleWorker.markLeft();
    if (found.jobs.length > claimed.length) this.#permits.acquireMoreAhead();
    if (hasOtherCalls && plan.isShared) return idle; // the other idle workers get their share first
    return readAhead ? { name: 'continuing', readAhead } : joining;
  }

  /** Sends a claim, and delivers its jobs in the background. The calls that get no job become pending again. */
  async #sendAndDeliver(calls: readonly PendingReceive[], plan: PlannedClaim): Promise<ClaimResult> {
    invariant?.(
      plan.jobs.length === 1 ||
        !calls.some(({ runner }) => runner) ||
        !plan.jobs.some((job) => this.#isolation.isSuspect(job)),
      'a runner claims a suspect alone',
    );
    const untrack = this.#track(plan.jobs[0], plan.session); // the first job represents all, as checked above
    let callsWithoutJob = calls;
    try {
      const claiming = this.#claimer.send(plan, calls);
      const delivering = claiming.then(
        ({ claimed }) => {
          callsWithoutJob = calls.slice(claimed.length);
          return claimed.map((job, i) => this.#deliver(job, calls[i]));
        },
        (): Promise<void>[] => [], // `await claiming` throws the error
      );
      // An aborted call must keep its permit until its job has been passed on or returned.
      const deliveredTo = async (index: number): Promise<void> => (await delivering)[index];
      calls.forEach(({ permit }, i) => {
        if (permit) this.#permits.keepUntil(permit, deliveredTo(i));
      });
      const delivered = delivering.then(async (jobs) => {
        await Promise.all(jobs);
      });
      plan.session.runInBackground(delivered); // `close` waits for it
      const result = await claiming;
      this.#pending.clearFailure(callsWithoutJob);
      // The next claim would compete with the download of large values, and its jobs would overtake these.
      if (this.#context.bodies.reading) await this.#context.bodies.reading;
      return result;
    } finally {
      untrack();
      this.#pending.putBack(callsWithoutJob);
    }
  }

  /**
   * Delivers a job to the `call` for which it was claimed. That call is not pending, and may be aborted at any
   * `await`. Never rejects, because the callbacks of a runner never throw. Every path accounts for these four:
   *
   * - The job becomes a `Delivery`, or goes to `settle`, or was lost with the session. `readJob` throws only after it
   *   has called `settle`. A `settle` that throws either retries in the background, or leaves the job to maintenance.
   * - The recipient is resolved, rejected, or pending again. `putBack` skips a call that `#abort` has rejected.
   * - The permit of `call` goes to the `Delivery`, whichever call receives that. Without a `Delivery`, it stays with
   *   a call that is pending again, or `#waitWithPermit` releases it once this method has finished.
   * - `uncount` runs once: when the `Delivery` is settled or lost, or at the bottom if none was created.
   *
   * @param call always set, because a claim gets at most one job per call. Otherwise the job would be returned.
   */
  async #deliver(claimed: ClaimedJob, call: PendingReceive | undefined): Promise<void> {
    const { runtime } = this.#context.client;
    const { session, messages } = claimed.ticket;
    const uncount = this.#countAsUnsettled(claimed);
    const claimedAt = runtime.now();
    let recipient = call;
    try {
      // This settles a job that has expired or is invalid, and then returns undefined.
      const read = await readJob(this.#context, claimed, call);
      if (read) {
        // The listener only tunes how long `workBatches` waits for further jobs.
        if (call?.wait.ended.aborted) call.runner?.listener?.missed?.(runtime.now() - claimedAt);
        // Nothing is granted while the session is in doubt. The wait throws if the session is lost.
        if (!session.isValid()) await session.untilValid(session.signal);
        // No `await` comes between the checks below and `resolve`. From then on, the `Delivery` signals a loss.
        if (!messages.forced && runtime.wallNow() <= (read.job.body.expiresAt ?? Infinity)) {
          if (call?.wait.ended.aborted) recipient = this.#takeNextCall();
          const delivery = this.#createDelivery(read, { call, recipient }, uncount);
          if (recipient) recipient.resolve(delivery);
          else await delivery[Symbol.asyncDispose](); // returns the job to the queue, and never rejects
          return;
        }
        // After a force-release, this only cleans up. If the job has expired since, its next claim dead-letters it.
        await read.job.claim.settle(read.job, { kind: 'returned' });
      }
    } catch (error) {
      if (isConclaveError(error, 'CONFLICT')) {
        // A newer version of Conclave wrote the job, and `readJob` has requeued it.
        recipient?.reject(error);
        recipient = undefined;
      } else if (session.isAlive()) recipient?.runner?.onError(error);
      // Otherwise the claim key was lost with the session, and another worker gets the job.
    }
    call?.runner?.listener?.dropped?.(call.runner);
    if (recipient) this.#pending.putBack([recipient]);
    uncount(recipient);
  }

  /**
   * Counts a job as unsettled until the returned function is called. That function also resumes the search for jobs,
   * so it gets the call that is pending again, if any.
   */
  #countAsUnsettled(job: ClaimedJob): (pendingAgain?: PendingReceive) => void {
    const untrack = this.#track(job, job.ticket.session);
    this.#unsettled++;
    return (pendingAgain) => {
      this.#unsettled--;
      untrack();
      this.#onChange(pendingAgain);
    };
  }

  /**
   * Removes the oldest pending call, if any, so that it can inherit the job of an aborted call. It still has to spend
   * a rate token. A job that was claimed for `Queue.receive` stays exempt from isolation, even if a runner gets it.
   */
  #takeNextCall(): PendingReceive | undefined {
    const [next] = this.#pending.take(1);
    this.#onChange();
    return next;
  }

  /**
   * Creates a delivery whose settlement releases its permit, and lets the next job of its group become ready.
   *
   * The job keeps the permit that it was claimed with, or none, because the claim has proven that this permit exists
   * on the session's lease. The permit of another recipient may be lost, or on a lease that expires in a stall.
   *
   * @throws SessionLostError, in which case no delivery exists
   */
  #createDelivery(
    { job, value }: ReadJob,
    { call, recipient }: Record<'call' | 'recipient', PendingReceive | undefined>,
    uncount: () => void,
  ): Delivery {
    const { options, onGroup } = this.#context;
    const permit = call?.permit;
    // A producer with a lower `groupConcurrency`, or a `groupRate` of its own, may have made too few jobs ready.
    const { admission } = job.record;
    const hadOtherRate = admission?.rate && !groupLimitsOf(options, admission.overrides).rate;
    if (options.groupConcurrency > 1 || hadOtherRate) onGroup(job.body.group);
    const delivery = Delivery.of(this.#context, job, value, {
      waitedMs: recipient?.wait.waitedMs() ?? 0,
      timeoutMs: job.body.timeoutMs ?? options.timeoutMs,
      profile: this.#claimer.profileFor(permit),
      permit,
      // A limit that was stored after the claim also counts the job, although it has no permit.
      isLimited: () => (permit ?? QueueLimits.of(this.#context).overrides.concurrency) !== undefined,
      onEnd: ({ groupToFill, newGroup }) => {
        if (permit) this.#permits.release(permit);
        onGroup(groupToFill);
        if (newGroup !== undefined) onGroup(newGroup);
        uncount();
      },
    });
    if (permit !== recipient?.permit) {
      if (permit) this.#permits.leaveToJob(permit); // the aborted call would release it as unused
      if (recipient?.permit) this.#permits.release(recipient.permit); // one job needs only one permit
    }
    return delivery;
  }

  /**
   * Records that the session may have a claim on the job, until the returned function is called. That keeps suspects
   * and other jobs apart, and keeps an outage or a shutdown from counting as a crash of the job.
   */
  #track(job: Pick<ClaimedJob, 'record'> | undefined, session: Session): () => void {
    const untrack = job && this.#isolation.track(job);
    const unmark = markIfInterrupted(this.#context, session);
    return () => {
      untrack?.();
      unmark();
    };
  }

  // When the jobs cannot be claimed yet

  /**
   * Requests at most `count` tokens for each rate, and waits for the first. The process stays among the idle
   * workers, so that its peers do not all request a token for the same job and the queue shows a worker.
   */
  async #waitForTokens(count: number, session: Session, signal: AbortSignal): Promise<State> {
    const [poll] = this.#pending.immediate;
    if (poll) return this.#pending.pollForToken(poll).then(() => searching);
    QueueLimits.of(this.#context).watch();
    const requested = new Map<unknown, number>();
    for (const call of this.#pending.all) {
      const { token } = call;
      const supply = token.switchToCurrentRate();
      const before = requested.get(supply) ?? 0;
      if (!supply || before === count) continue;
      requested.set(supply, before + 1);
      token
        .reserve((error) => noteRetry(call, this.#context.layout.title, error))
        .then(
          (isReserved) => {
            if (isReserved) this.#onChange(call);
          },
          (error: unknown) => this.#abort(call, error),
        );
    }
    await this.#idleWorker.join(session, signal);
    await raceSignal(untilAborted(signal), session.signal);
    return searching;
  }

  /** Applies the current limits of their groups to jobs that became ready under other limits. */
  async #recheck(jobs: readonly WaitingJob[], signal: AbortSignal): Promise<State> {
    // The next suspect is not ready, but delayed. It is given up instead, and becomes ready when it is due.
    if (jobs[0]?.deferredTo) this.#isolation.giveUpNextSuspect();
    else await this.#claimer.admissions.recheck(jobs, signal);
    return searching;
  }

  /** Delays suspects that cannot start, and goes to the back of the wait queues, so that another process sees them. */
  async #defer(jobs: readonly WaitingJob[]): Promise<State> {
    this.#idleWorker.leave();
    const isolation = this.#isolation;
    const { groupConcurrency } = this.#context.options;
    const deferOne = async (ready: WaitingJob, index: number): Promise<void> => {
      const { makesRoom, ...due } = isolation.deferralOf(ready, index === 0);
      const job = await deferSuspect(this.#context, ready, { ...due, groupConcurrency });
      if (job && makesRoom) isolation.reserve(job);
    };
    await Promise.all(jobs.filter((job) => isolation.isSuspect(job)).map(deferOne));
    this.#pending.releasePermits();
    return searching;
  }

  /** Waits without a permit or a position among the idle workers, so that others can proceed. */
  async #waitForIsolation(signal: AbortSignal): Promise<State> {
    this.#idleWorker.leave();
    this.#releasePermitsAndTokens();
    await this.#pending.withoutPermits(sleep(this.#context.client.runtime, isolationPollMs, { signal }));
    return searching;
  }

  /** Releases all tokens, and all permits but one, which is enough to wait with. */
  #releasePermitsAndTokens(): void {
    this.#permits.acquireOneAhead();
    for (const { runner } of this.#pending.all) runner?.listener?.idle?.();
    this.#pending.keepOnePermit();
    this.#pending.refundTokens();
  }

  /** Backs off after a transient error. Any other error rejects all pending calls. */
  #onError(error: unknown, failures: number): State {
    if (!isTransient(this.#context.client, error, 'COMPACTED', 'FUTURE_REVISION')) {
      for (const call of this.#pending.all) this.#pending.reject(call, error);
      return searching;
    }
    this.#pending.setFailure(error);
    if (!isConclaveError(error, 'SESSION_LOST')) this.#pending.timeOut(this.#pending.immediate);
    return { name: 'backing off', ms: backoffMs(this.#context.client.runtime, failures, defaultBackoff) };
  }
}
