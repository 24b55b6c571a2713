/*
 * A *worker* is one client's presence on a queue under one session. Its loop has one transaction in flight, which
 * carries whichever of these are due, and is applied as a whole and exactly once:
 *
 *     settle    if   each run is as last written
 *               then shorten or delete the run, and delete each job or put it in a list
 *     claim     if   each offer is as seen, the limits are as offered, and the new run does not exist
 *               then shorten or delete the offers, put the run and the note of its starts, read the bodies (claimer.ts)
 *     dispatch  the planner's transaction, whose jobs for this worker go straight into that run
 *     announce  put the worker's key on the session's lease, or delete it after a minute without calls or jobs
 *
 * The first transaction creates the worker's key, and every later one compares it, so each run has an owner. A run has
 * no lease: once that key is gone, recovery returns its jobs. If a comparison fails, the transaction reads the worker's
 * keys instead, and the next one omits the plan, and any claim beside a settlement, which a contended list would starve.
 *
 * Steps and progress reports (claim.ts), and an acknowledgment over quota (settlement.ts), are sent outside the loop.
 */
import { toText } from '../../base/bytes.js';
import { Cancellation, whenAborted } from '../../base/cancellation.js';
import { chunks, weakMemo } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep, type Timer } from '../../base/runtime.js';
import { commitExactlyOnce, type ExactlyOnceResult } from '../../core/commit/exactly-once.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { Session } from '../../core/session/session.js';
import { exclusive } from '../../core/wait-queue/ticket-spec.js';
import type { TicketRequest } from '../../core/wait-queue/ticket.js';
import { WaitQueue } from '../../core/wait-queue/wait-queue.js';
import { compare, type Compare, get, type GetOp, prefix, put, remove } from '../../store/model/operations.js';
import type { GetResult, KeyValue, OpResult } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { hasTooManyOps, isDenied } from '../../store/request/rejections.js';
import {
  fastBackoff,
  isUnreachable,
  isUnreachableOrUnknown,
  restartDelayMs,
  retry,
} from '../../store/request/retry.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import { PeriodicResync, type ResyncRead } from '../../store/watch/resync.js';
import type { Watch } from '../../store/watch/watch.js';
import { readsIn } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { isSimilar, type WorkerProfile } from '../model/worker-profile.js';
import { markIfInterrupted } from '../worker/interruption-marker.js';
import { inUploadWindow } from '../worker/upload-window.js';
import { WorkerStats } from '../worker/worker-stats.js';
import { type Assignee, Assignments } from './assignments.js';
import type { Calls } from './calls.js';
import { ListChange, maxCompares } from './change.js';
import { byKey, withBodies } from './bodies.js';
import { ListClaimer, type Claiming } from './claimer.js';
import { type ListKeys, listKeysOf } from './keys.js';
import { Pace } from './pace.js';
import { Role } from './role.js';
import type { Settling } from './settlement-batch.js';
import { encodeValue, type WorkerEntry, type WorkerLimits, type WorkerSettings } from './values.js';

/** The comparisons that settle one job and dispatch another, whatever the limit of etcd. */
const minCompares = 10;
/** How long a worker without calls or jobs stays, so that a loop of `receive` calls keeps its key and its mirror. */
const lingerMs = 60_000;

/** One request per 10 s serves all queues of a client, because a worker may be idle for days in thousands of them. */
const resyncOf = weakMemo(
  ({ store, runtime }: ClientContext) => new PeriodicResync(store, runtime, { batchDelayMs: 10_000 }),
);

/** One transaction of the loop. */
interface Request {
  readonly change: ListChange;
  readonly settling: Settling;
  readonly claiming: Claiming;
  /** The value of the worker's key after it, or undefined if it deletes the key. */
  readonly entry: string | undefined;
  /** It changes only the worker's key. */
  readonly isAnnouncement: boolean;
}

export class Worker implements Assignee {
  readonly context: QueueContext;
  readonly keys: ListKeys;
  readonly name: string;
  readonly ticketRequest: TicketRequest;
  isRegistered: Compare;
  readonly #session: Session;
  readonly #settings: WorkerSettings;
  readonly #limits: WorkerLimits | undefined;
  readonly #calls: Calls;
  readonly #claimer: ListClaimer;
  readonly #key: string;
  readonly #assignments = new Assignments(this);
  readonly #pace = new Pace();
  readonly #role: Role;
  /** Reads the worker's key, its offers and runs, and the latest change of `live/`. */
  readonly #ownReads: readonly GetOp[];
  readonly #stopped = new Cancellation();
  #registeredAt = 0n;
  /** The revision of the client's latest enqueue. */
  #enqueuedAt = 0n;
  /** The stored value of the worker's key. */
  #entry: string | undefined;
  #profile: WorkerProfile | undefined;
  #watch: Watch | undefined;
  #isWatching = false;
  /** What the watch and the reads have reported while a transaction is in flight. */
  #inbox: (() => void)[] | undefined;
  #isAwake = true;
  #resume: (() => void) | undefined;
  #wasRefused = false;
  /** A request was denied, so the worker's role may lack the usual receipts. */
  #hasSessionReceipt = false;
  #failures = 0;
  /** The estimate of `--max-txn-ops` after the latest request that had too many operations. */
  #maxOps = Infinity;
  /** Set while a settlement waits for the mirror, so that its request can also claim. */
  #lag: { readonly timer: Timer; isOver: boolean } | undefined;
  #linger: { readonly timer: Timer; isOver: boolean } | undefined;
  #unmark: (() => void) | undefined;

  constructor(
    context: QueueContext,
    session: Session,
    { settings, limits, calls }: { settings: WorkerSettings; limits: WorkerLimits | undefined; calls: Calls },
  ) {
    const { client, layout } = context;
    const keys = listKeysOf(layout);
    const { title } = layout;
    this.context = context;
    this.keys = keys;
    // A ticket's name lets the session delete this key if a restore revives it.
    this.name = session.nextTicketName(title);
    const waitQueues = [new WaitQueue({ prefix: keys.assignedTo(this.name), title })];
    this.ticketRequest = { waitQueues, title, session, spec: exclusive, views: client.views };
    this.#session = session;
    this.#settings = settings;
    this.#limits = limits;
    this.#calls = calls;
    this.#claimer = new ListClaimer(this, { settings, calls, assignments: this.#assignments });
    this.#key = keys.worker(this.name);
    this.isRegistered = compare.createRevision(this.#key, '=', 0n);
    this.#ownReads = [
      get(this.#key),
      get(prefix(keys.assignedTo(this.name))),
      get(keys.moves, { keysOnly: true }),
    ];
    this.#role = new Role(context, session, {
      name: this.name,
      pace: this.#pace,
      calls,
      wake: () => this.wake(),
    });
  }

  /** Makes the loop build another transaction. */
  wake(): void {
    this.#isAwake = true;
    this.#resume?.();
    this.#resume = undefined;
  }

  onEnqueued(revision: bigint): void {
    if (revision > this.#enqueuedAt) this.#enqueuedAt = revision;
  }

  /** Holds back the plans until they include the earlier enqueues of its client. Later ones could do so forever. */
  onCallsChanged(): void {
    this.#role.dispatcher?.awaitRevision(this.#enqueuedAt);
    this.wake();
  }

  /** Runs until the session ends, the worker's key is deleted, or the worker has been unused for a while. */
  async run(): Promise<void> {
    const { client } = this.context;
    const session = this.#session;
    const forgets = [session.signal, client.closed].map((each) => whenAborted(each, () => this.#stop()));
    const resync = resyncOf(client).add({ resyncRead: () => this.#resyncRead() });
    whenAborted(this.#stopped, () => resyncOf(client).remove(resync)); // the loop may end only after `close`
    const isStopped = (): boolean => this.#stopped.aborted;
    this.#openWatch();
    try {
      while (!isStopped()) {
        if (!this.#isAwake) await this.#untilWoken();
        if (isStopped()) break;
        // Lets the settlements and calls until then join the transaction. A closing client must leave no timer.
        await (client.closing.aborted ? undefined : client.store.untilNextBatch());
        this.#isAwake = false;
        const request = session.isAlive() && !isStopped() ? this.#build() : undefined;
        if (!request) continue;
        const sending = this.#send(request);
        session.runInBackground(sending.then(() => {})); // `close` waits for a claim, and then for the return of its jobs
        const delayMs = await sending;
        const options = { signal: this.#stopped, background: request.settling.settlements.length === 0 };
        if (delayMs > 0) await sleep(client.runtime, delayMs, options).catch(() => {});
      }
    } finally {
      for (const forget of forgets) forget();
      this.#stop();
      // Handlers that outlast `close` keep their jobs until the lease expires.
      whenAborted(client.closed.aborted ? session.signal : this.#stopped, () => this.#assignments.loseAll());
      this.#unmark?.();
      session.messages.end(this.#key);
    }
  }

  #untilWoken(): Promise<void> {
    return new Promise((resolve) => {
      this.#resume = resolve;
    });
  }

  // Building

  #build(): Request | undefined {
    const { keys, context } = this;
    const assignments = this.#assignments;
    if (this.#waitsForMirror() || (!this.#isWatching && this.#registeredAt === 0n)) return undefined;
    const change = new ListChange(keys);
    const budget = Math.max(minCompares, context.client.store.txnLimit.scale(maxCompares));
    const settling = assignments.addSettlements(change, Math.ceil(budget / 2));
    const { dispatcher } = this.#role;
    const claiming = this.#claimer.addTo(change, settling, {
      budget,
      dispatcher,
      wasRefused: this.#wasRefused,
    });
    const claimed = claiming.count;
    const isAnnouncement = change.isEmpty;
    const capacity = this.#calls.wanted + assignments.running - settling.leaving;
    this.#pace.capacity = capacity;
    const entry = settling.isAlone ? this.#entry : this.#announce(change, { capacity, claimed });
    if (claimed > 0) this.#unmark ??= markIfInterrupted(context, this.#session);
    if (!change.isEmpty) return { change, settling, claiming, entry, isAnnouncement };
    if (this.#wasRefused) this.wake();
    this.#wasRefused = false;
    this.#role.onIdle();
    return undefined;
  }

  /** A plan needs the event of the previous write, which usually arrives together with its response. */
  #waitsForMirror(): boolean {
    const isUseful = this.#calls.size > 0 && !this.#wasRefused && this.#assignments.hasDueRuns;
    if (isUseful && this.#role.dispatcher?.isBehind) {
      this.#lag ??= this.#startTimer(Math.max(1, this.#pace.roundTripMs), { isLimit: true });
      if (!this.#lag.isOver) return true;
    }
    this.#lag?.timer.cancel();
    this.#lag = undefined;
    return false;
  }

  /** Writes the worker's key if its value has changed, or deletes it. @returns the new value */
  #announce(
    change: ListChange,
    { capacity, claimed }: { capacity: number; claimed: number },
  ): string | undefined {
    const session = this.#session;
    const isUnused = capacity + claimed + this.#calls.size === 0;
    if (isUnused && this.#registeredAt === 0n) {
      this.#stop();
      return undefined;
    }
    if (isUnused) this.#linger ??= this.#startTimer(lingerMs, { background: true });
    else {
      this.#linger?.timer.cancel();
      this.#linger = undefined;
    }
    if (this.#linger?.isOver) {
      change.change(remove(this.#key));
      return undefined;
    }

    const { hasNewCall, poll } = this.#calls.announce(claimed);
    const { isFast, patienceMs } = this.#pace;
    const { groupConcurrency } = this.#settings;
    const { holder } = session.options;
    const content: WorkerEntry = {
      holder,
      capacity,
      isFast: isFast && this.#calls.hasOnlyRunners && !this.#calls.blocksRunners,
      patienceMs,
      groupConcurrency,
      limits: this.#limits,
      poll,
      profile: this.#updateProfile(change),
    };
    const entry = encodeValue(content);
    if (entry === this.#entry && !hasNewCall) return entry;
    change.change(put(this.#key, entry, { lease: session.leaseId }));
    // A mirror that has missed the latest enqueue notices the gap before it responds to the poll or call. A mirror
    // that is loaded without this key would have to be loaded again.
    if (poll !== undefined || hasNewCall || this.#registeredAt === 0n) change.isArrival = true;
    return entry;
  }

  /** Statistics change with every job, so they join only a transaction that is due anyway, and only if they differ much. */
  #updateProfile(change: ListChange): WorkerProfile {
    const { groupConcurrency, strictGroupOrder = false } = this.#settings;
    const { maxRunning = Infinity, groupRate } = this.#limits ?? {};
    const limits = { maxRunning, groupRate, groupConcurrency, strictGroupOrder };
    const current = WorkerStats.of(this.context).profile(limits);
    const old = this.#profile;
    const isCurrent =
      old && old.concurrency === current.concurrency && (change.isEmpty || isSimilar(old, current));
    this.#profile = isCurrent ? old : current;
    return this.#profile;
  }

  // Sending

  /** Never rejects. @returns how long to wait before the next transaction */
  async #send(request: Request): Promise<number> {
    const { change, settling, claiming } = request;
    const { reads } = claiming;
    const session = this.#session;
    const { runtime } = session.options;
    const { if: compares, then } = change.toMove(reads);
    const parts = {
      if: [this.isRegistered, ...compares],
      then,
      else: [...this.#ownReads, ...settling.settlements.flatMap((each) => each.explainingReads)],
      waitsForBatch: true,
      hasSessionReceipt: this.#hasSessionReceipt,
    };
    let sentAt = 0;
    this.#inbox = [];
    try {
      if (reads.length > 0) runtime.probe('queue.claim');
      const commit = (): Promise<ExactlyOnceResult> => {
        sentAt = runtime.now();
        return inUploadWindow(session, change.bytes, () => commitExactlyOnce(session, parts, session.signal));
      };
      // An announcement starts new work, and a client may make one for each of thousands of queues.
      const { throttle } = this.context.client.store;
      const result = await (request.isAnnouncement
        ? throttle.run({ signal: session.signal }, commit, 'background')
        : commit());
      this.#pace.recordRoundTrip(runtime.now() - sentAt);
      this.#wasRefused = !result.isDone;
      if (result.isDone) await this.#onApplied(request, result.revision, result.responses);
      else this.#onRefused(request, result.revision, result.responses as readonly GetResult[]);
      this.#failures = 0;
      this.#calls.clearFailure();
      return 0;
    } catch (error) {
      return session.isAlive() || isConclaveError(error, 'OUTCOME_UNKNOWN')
        ? this.#onError(request, error)
        : 0;
    } finally {
      if (claiming.claims.length === 0) claiming.untrack();
      this.#readInbox();
      this.wake();
    }
  }

  /** @param responses undefined if only the receipt shows that it was applied */
  async #onApplied(
    request: Request,
    revision: bigint,
    responses: readonly OpResult[] | undefined,
  ): Promise<void> {
    const { runtime } = this.context.client;
    if (this.#registeredAt === 0n) this.#onRegistered(revision);
    this.#entry = request.entry;
    if (request.entry === undefined) this.#stop();
    if (request.settling.settlements.length > 0) runtime.probe('queue.settled');
    this.#assignments.onApplied(revision);
    if (!request.settling.isAlone) this.#calls.onAnnounced();
    this.#role.onWritten(revision);
    if (!request.isAnnouncement) this.#role.dispatcher?.awaitRevision(revision);
    const { claims, reads, last } = request.claiming;
    if (claims.length > 0) {
      runtime.probe('queue.claimed');
      const results = responses ? readsIn(responses) : await this.#readAgain(reads);
      this.#readInbox();
      this.#calls.deliver(withBodies(this.keys, claims, results), this.#pace, last);
    } else if (this.#assignments.running === 0) {
      this.#unmark?.();
      this.#unmark = undefined;
    }
  }

  #onRegistered(revision: bigint): void {
    this.#registeredAt = revision;
    this.isRegistered = compare.createRevision(this.#key, '=', revision);
    this.#session.messages.created(this.#key, revision, 1);
    this.#role.start(revision);
  }

  /** Reads the jobs of a claim whose response was lost, and then the run, which shows whether they are still held. */
  async #readAgain(reads: readonly GetOp[]): Promise<readonly GetResult[]> {
    const { store, signal, options } = this.#session;
    const read = (ops: readonly GetOp[]): Promise<{ revision: bigint; results: readonly GetResult[] }> =>
      // Without a timeout, the attempts get longer until even a very slow link delivers the bodies.
      retry(options.runtime, () => readTogether(store, ops, { signal, timeoutMs: Infinity }), {
        signal,
        shouldRetry: (error) => !signal.aborted && !isConclaveError(error, 'CLOSED'),
      });
    const results: GetResult[] = [];
    for (const some of chunks(reads, maxBatchOps)) results.push(...(await read(some)).results);
    const own = await read(this.#ownReads);
    this.#onRead(own.revision, own.results);
    return results;
  }

  #onRefused(
    { claiming: { hasPlan, hasOnlyClaims }, settling }: Request,
    revision: bigint,
    results: readonly GetResult[],
  ): void {
    const explaining = byKey(results.slice(this.#ownReads.length));
    for (const settlement of settling.settlements) settlement.onRefused(explaining);
    this.#onRead(revision, results);
    if (hasOnlyClaims) this.#assignments.onClaimRefused(byKey(results));
    if (hasPlan) this.#role.dispatcher?.onRefused();
  }

  /** @returns how long to back off */
  #onError({ settling: { settlements, isAlone } }: Request, error: unknown): number {
    const { client } = this.context;
    const maxOps = client.store.txnLimit.maxOps;
    const isUnknown = isConclaveError(error, 'OUTCOME_UNKNOWN');
    const isRejected =
      !isUnreachableOrUnknown(error) && !isConclaveError(error, 'NOT_FOUND', 'RESOURCE_EXHAUSTED');
    if (hasTooManyOps(error) && maxOps < this.#maxOps) {
      this.#maxOps = maxOps;
      return 0;
    }
    if (isDenied(error) && !this.#hasSessionReceipt) {
      this.#hasSessionReceipt = true;
      return 0;
    }
    // No run can be rewritten over quota, so the first ones would keep the others out of every transaction.
    if (isSpaceExceeded(error))
      for (const each of new Set([...settlements, ...this.#assignments.readySettlements]))
        each.onOverQuota(error);
    for (const settlement of settlements) {
      settlement.mayBeApplied ||= isUnknown && !isSpaceExceeded(error);
      settlement.mustGoAlone ||= isRejected;
      if (isConclaveError(error, 'NOT_FOUND')) settlement.forgetLease();
      if (isRejected && isAlone) settlement.onRejected(error);
      else settlement.prepare();
    }
    if (isRejected && settlements.length > 0) return 0;
    if (!isConclaveError(error, 'NOT_FOUND')) this.#calls.onError(error);
    this.#failures++;
    return restartDelayMs(client.runtime, this.#failures - 1, error, isRejected ? undefined : fastBackoff);
  }

  // Observing

  #openWatch(failures = 0): void {
    const { store, runtime } = this.context.client;
    this.#watch?.cancel();
    if (this.#stopped.aborted) return;
    this.#watch = store.listen(
      prefix(this.keys.assignedTo(this.name)),
      {},
      {
        created: () => {
          this.#isWatching = true;
          if (this.#registeredAt > 0n) void this.#refresh();
          this.wake();
        },
        // A restore may have put this watch ahead of etcd.
        resumed: () => this.#openWatch(),
        events: (revision, events) =>
          this.#report(() => {
            for (const { type, kv } of events)
              this.#observe(toText(kv.key), revision, type === 'put' ? kv : undefined);
          }),
        ended: (error) => {
          if (!isConclaveError(error, 'COMPACTED')) this.#calls.onError(error);
          if (this.#registeredAt === 0n && this.#calls.size === 0) this.#stop();
          const options = { signal: this.#stopped, background: true };
          sleep(runtime, restartDelayMs(runtime, failures, error), options).then(
            () => this.#openWatch(failures + 1),
            () => {},
          );
        },
      },
    );
  }

  /** Never rejects: the periodic resync follows. */
  async #refresh(): Promise<void> {
    const { store, options } = this.#session;
    const { signal } = this.#stopped;
    const read = (): Promise<{ revision: bigint; results: readonly GetResult[] }> =>
      readTogether(store, this.#ownReads, { signal });
    await retry(options.runtime, read, { signal, isBackground: true, shouldRetry: isUnreachable }).then(
      ({ revision, results }) => this.#onRead(revision, results),
      () => {},
    );
  }

  #resyncRead(): ResyncRead {
    const own = this.#ownReads;
    const role = this.#role.resyncRead();
    return {
      reads: [...own, ...(role?.reads ?? [])],
      keyCount: own.length + (role?.keyCount ?? 0),
      onResult: (revision, results) => {
        this.#onRead(revision, results.slice(0, own.length));
        if (!this.#stopped.aborted) role?.onResult(revision, results.slice(own.length));
      },
      onRejected: (error) => this.#calls.onError(error),
    };
  }

  /** @param results the responses to `#ownReads` */
  #onRead(revision: bigint, [self, assigned, moves]: readonly GetResult[]): void {
    this.#report(() => {
      if (revision < this.#registeredAt) return;
      // Its runs are orphans now, so the calls need a new worker.
      if ((self?.kvs[0]?.createRevision ?? 0n) !== this.#registeredAt) {
        this.#assignments.loseAll();
        return this.#stop();
      }
      // A restore may have reverted the key. If the read is merely old, this costs one write.
      if (self?.kvs[0] && toText(self.kvs[0].value) !== this.#entry) {
        this.#entry = '';
        this.wake();
      }
      for (const [key, kv] of this.#assignments.withDeleted(assigned?.kvs ?? []))
        this.#observe(key, revision, kv);
      this.#role.dispatcher?.awaitRevision(moves?.kvs[0]?.modRevision ?? 0n);
    });
  }

  #observe(key: string, revision: bigint, kv: KeyValue | undefined): void {
    const offer = this.#assignments.observe(key, revision, kv);
    if (!offer) return;
    this.#role.onOffer(offer);
    if (offer.respondsTo !== undefined) this.#calls.onEmptyResponse(offer);
    else if (offer.stretches.length === 0) this.#pace.recordStall();
    // Its capacity may include a run whose deletion the watch has dropped.
    else if (this.#calls.size === 0 && !this.#pace.isFast) void this.#refresh();
    this.wake();
  }

  #report(observe: () => void): void {
    if (this.#inbox) this.#inbox.push(observe);
    else if (!this.#stopped.aborted) observe();
  }

  #readInbox(): void {
    const inbox = this.#inbox ?? [];
    this.#inbox = undefined;
    for (const observe of inbox) this.#report(observe);
  }

  #startTimer(
    ms: number,
    options: { background?: boolean; isLimit?: boolean },
  ): { timer: Timer; isOver: boolean } {
    const onTimer = (): void => {
      state.isOver = true;
      this.wake();
    };
    const state = { timer: this.context.client.runtime.setTimer(ms, onTimer, options), isOver: false };
    return state;
  }

  #stop(): void {
    this.#stopped.abort(undefined);
    this.#watch?.cancel();
    this.#role.stop();
    this.#claimer.stop();
    for (const each of [this.#lag, this.#linger]) each?.timer.cancel();
    this.wake();
  }
}
