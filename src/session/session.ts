import type { Signal } from '../base/cancellation.js';
import { report } from '../base/diagnostics.js';
import { isConclaveError, SessionLostError, type SessionLostReason } from '../base/errors.js';
import { receiptPrefix, sessionKey } from '../base/keys.js';
import { type Link, LinkedList } from '../base/linked-list.js';
import { PublicAbortController } from '../base/outside-callbacks.js';
import { retry } from '../store/request/retry.js';
import { type Runtime, sleep, type Timer } from '../base/runtime.js';
import { raceSignal, settledWithin } from '../base/wait.js';
import type { KeptLease, Renewal } from '../store/lease/keep-alive.js';
import type { Store } from '../store/store.js';
import { Deadline } from './deadline.js';
import { Epoch } from './epoch.js';
import { openLease, type Origin, type SessionOptions } from './open-lease.js';
import type { SessionInThread, ThreadRenewal } from './session-in-thread.js';
import { type Dependent, SessionMonitor } from './session-monitor.js';
import { SessionMessages } from './ticket-messages.js';
import { TicketNames } from './ticket-names.js';
import { Receipts } from './receipts.js';

/** Past its deadline by this much and no timer has fired: the process did not run. */
const stallMs = 250;

const whyLost: Readonly<Record<SessionLostReason, string>> = {
  expired: 'no renewal was answered in time',
  revoked: 'the store removed its lease',
  stalled:
    'this process did not run past its deadline (blocked event loop, stopped process, suspended machine)',
  closed: 'it was closed',
};

interface SessionParts {
  readonly store: Store;
  readonly options: SessionOptions;
  readonly closed: AbortSignal;
}

/**
 * A lease, kept alive, and the proof of it: everything this process owns in the store hangs on one.
 *
 * valid -> suspect (the wall clock ran ahead: the machine may have slept; no grants until a renewal sent after that is
 * answered) -> valid or lost. Lost is final, and is signalled before the store can give anything of it away, unless the
 * store removes the lease early by its own fault: against that only a fence in the data path helps.
 */
export class Session {
  readonly leaseId: bigint;
  readonly key: string;
  readonly options: SessionOptions;
  readonly epoch: Epoch;
  readonly receipts: Receipts;
  readonly messages: SessionMessages = new SessionMessages();
  readonly names: TicketNames;
  readonly store: Store;
  /** Aborts with `SessionLostError` when the session is over. */
  readonly signal: AbortSignal;

  readonly #runtime: Runtime;
  readonly #deadline: Deadline;
  readonly #over = new PublicAbortController();
  readonly #dependents = new LinkedList<Dependent>();
  readonly #backgroundWork = new Set<Promise<void>>();
  readonly #kept: KeptLease;
  readonly #monitor: SessionMonitor;
  readonly #inThread: SessionInThread | undefined;
  readonly #closed: AbortSignal;
  readonly #generation: number;
  #deadlineTimer: Timer | undefined;
  #renewalWaiters: (() => void)[] = [];
  #askedForRenewal = false;
  /** Since when it is known that there is a new leader, who has not renewed the lease yet: the one before may have done so without effect. */
  #doubtedAt: number | undefined;
  /** Why the lease is not renewed, if the store has said so. */
  #refusal: Error | undefined;

  /**
   * Grants the lease and puts the session's key: two round trips.
   *
   * @param closed aborts when nothing is to be done any more
   * @throws UnavailableError if the store does not answer in time; nothing is left behind for longer than one TTL
   */
  static async open(store: Store, options: SessionOptions, closed: AbortSignal): Promise<Session> {
    const { lease, kv } = await openLease(store, options);
    return new Session({ store, options, closed }, lease.id, kv, new Deadline(options.runtime, lease));
  }

  private constructor(parts: SessionParts, leaseId: bigint, kv: Origin, deadline: Deadline) {
    const { store, options } = parts;
    this.store = store;
    this.options = options;
    this.leaseId = leaseId;
    this.#closed = parts.closed;
    this.#generation = store.generation;
    this.key = sessionKey(options.namespace, leaseId);
    this.names = new TicketNames(leaseId);
    this.receipts = new Receipts(receiptPrefix(options.namespace, leaseId));
    this.signal = this.#over.signal;
    this.#runtime = options.runtime;
    this.#deadline = deadline;
    const onGone = (): void => this.#lose('revoked');
    this.epoch = new Epoch(store, this.#runtime, {
      key: this.key,
      leaseId,
      kv,
      requestTimeoutMs: () => this.requestTimeoutMs,
      ended: this.signal,
      onGone,
    });
    this.#kept = store.lease.keep(leaseId, deadline, {
      renewed: (renewal) => this.#renewed(renewal),
      doubted: () => this.#doubt(),
      gone: onGone,
      refused: (error) => (this.#refusal = error),
      mayRenew: () => this.isAlive(),
    });
    this.#monitor = new SessionMonitor(store, this.#runtime, {
      key: this.key,
      createRevision: kv.createRevision,
      intervalMs: deadline.ttlMs,
      dependents: this.#dependents,
      messages: this.messages,
      onGone,
    });
    const { thread } = options;
    this.#inThread = thread?.keep(leaseId, {
      key: this.key,
      createRevision: kv.createRevision,
      lease: deadline,
      onRenewed: (renewal) => this.#renewedByThread(renewal),
      onMessage: (message) => this.#monitor.hear(message),
      onGone,
      onStalled: () =>
        this.#lose(
          'stalled',
          `the event loop was blocked for longer than maxStallMs (${thread.maxStallMs} ms)`,
        ),
    });
    this.#scheduleDeadline();
    report('conclave:session-opened', () => ({ leaseId, ttlMs: deadline.ttlMs }));
  }

  get ttlMs(): number {
    return this.#deadline.ttlMs;
  }

  /** How long a request that belongs to this session may stay unanswered before its fate counts as open: longer while etcd is slow. */
  get requestTimeoutMs(): number {
    return Math.max(500, Math.min(5_000, this.#deadline.ttlMs / 3), this.store.writePatienceMs);
  }

  /** Milliseconds until the session counts as lost if no renewal is answered; 0 once it is. */
  get remainingMs(): number {
    this.options.thread?.catchUp();
    return this.signal.aborted ? 0 : Math.max(0, this.#deadline.at - this.#runtime.now());
  }

  /**
   * Whether what the session owns can be trusted right now. Looks at the clock: if the deadline has passed, the session
   * is lost and every signal has aborted before this returns, whatever answers lie unread in a socket.
   */
  isValid(): boolean {
    if (!this.isAlive()) return false;
    if (!this.#deadline.isSuspect() && this.#doubtedAt === undefined) return true;
    if (!this.#askedForRenewal) {
      this.#askedForRenewal = true;
      this.#kept.renewNow();
      this.#inThread?.renewNow();
    }
    return false;
  }

  /** Not lost; perhaps suspect. Looks at the clock as `isValid` does. */
  isAlive(): boolean {
    this.options.thread?.catchUp();
    if (this.signal.aborted) return false;
    const lateMs = this.#runtime.now() - this.#deadline.at;
    // The lease may stand in a restored store as well, with tickets that were given back; but all that is known of them are revisions.
    if (this.store.generation !== this.#generation) this.#lose('revoked');
    else if (lateMs < 0) return true;
    else this.#lose(lateMs > stallMs ? 'stalled' : 'expired');
    return false;
  }

  /** @throws SessionLostError */
  assertAlive(): void {
    if (!this.isAlive()) throw this.signal.reason;
  }

  /** At once in the usual case. @throws SessionLostError, or the signal's reason */
  async untilValid(signal: Signal): Promise<void> {
    while (!this.isValid()) {
      this.assertAlive();
      await raceSignal(new Promise<void>((resolve) => this.#renewalWaiters.push(resolve)), signal);
    }
  }

  /** Asks the store whether the session is still there, and draws the consequences. Never rejects. */
  async confirm(): Promise<void> {
    await this.#monitor.look();
  }

  /**
   * The caller ends its `messages` once no ticket of this name stands any more.
   *
   * @param title for messages: what it will be a ticket of
   * @param line see `TicketNames.next`
   */
  nextTicketName(title: string, line?: string): string {
    const name = this.names.next(line);
    this.messages.begin(name, title);
    return name;
  }

  /** Loss will be told to `dependent`, and its key is looked after, until `forget`. */
  remember(dependent: Dependent): Link<Dependent> {
    this.#inThread?.remember(dependent);
    return this.#dependents.add(dependent);
  }

  forget(dependent: Link<Dependent>): void {
    this.#inThread?.forget(dependent.value);
    this.#dependents.remove(dependent);
  }

  /** Work that goes on in the background and that `close` waits for. It must not reject. */
  runInBackground(work: Promise<void>): void {
    this.#backgroundWork.add(work);
    void work.finally(() => this.#backgroundWork.delete(work));
  }

  /** Resolves when no work goes on in the background any more. What ends may have begun the next. */
  async untilBackgroundWorkEnds(): Promise<void> {
    while (this.#backgroundWork.size > 0) await Promise.all(this.#backgroundWork);
  }

  /** The session key is known to be gone: nothing of this session can be applied any more. */
  gone(): void {
    this.#lose('revoked');
  }

  /**
   * Ends the session in order: asks what depends on it to stop, waits until each has given back its key (by delete) and
   * until background work is done, then revokes the lease, which kills every request of it still on its way.
   *
   * What has not stopped after `drainTimeoutMs` keeps its key: the lease is then not revoked, only no longer renewed.
   * Never rejects; if the store is away, the lease runs out by itself.
   */
  async close(reason: Error, drainTimeoutMs: number): Promise<void> {
    if (!this.isAlive()) return;
    const running = new Set(this.#dependents.links());
    const stopping = [...running].map(async (dependent) => {
      await dependent.value.stop(reason);
      running.delete(dependent);
    });
    const drained = Promise.all(stopping).then(() => this.untilBackgroundWorkEnds());
    await settledWithin(this.#runtime, drained, drainTimeoutMs);
    // Not `#dependents`: a session lost meanwhile has forgotten them, but callbacks that still run need its margin.
    if (running.size > 0) {
      this.#abandon();
    } else {
      this.#lose('closed');
      await this.#revoke();
    }
  }

  #abandon(): void {
    this.#inThread?.stop();
    this.#kept.stop();
    this.#monitor.stop();
  }

  get #raftTerm(): bigint {
    return this.store.context.highWater.latest.raftTerm;
  }

  #doubt(): void {
    this.#doubtedAt ??= this.#runtime.now();
    this.#inThread?.renewNow();
  }

  #renewed(renewal: Renewal): void {
    const answeredIn = this.#raftTerm;
    // Too late is too late, even if the answer says otherwise: somebody may have been told already.
    if (!this.isAlive()) return;
    // By that look the thread may have told of a later term.
    if (answeredIn === this.#raftTerm) this.#trust(renewal);
  }

  /** Judged as it would have been when it was answered. */
  #renewedByThread({ renewal, answeredAt, raftTerm }: ThreadRenewal): void {
    if (answeredAt >= this.#deadline.at) return;
    if (raftTerm === this.#raftTerm) this.#trust(renewal);
    // From before the news of the new leader: it has carried the session so far, and leaves it in doubt.
    else if (answeredAt < (this.#doubtedAt ?? -Infinity)) this.#deadline.renewed(renewal);
  }

  #trust(renewal: Renewal): void {
    // Overtaken by one of the other thread: the deadline rests on that, and this one cannot vouch for it.
    if (renewal.sentAt < this.#deadline.sentAt) return;
    this.#deadline.renewed(renewal);
    this.#doubtedAt = undefined;
    this.#refusal = undefined;
    if (this.#askedForRenewal) this.#runtime.probe('session.recovered');
    this.#askedForRenewal = false;
    this.#scheduleDeadline();
    for (const wake of this.#renewalWaiters.splice(0)) wake();
  }

  #scheduleDeadline(): void {
    this.#deadlineTimer?.cancel();
    const delayMs = this.#deadline.at - this.#runtime.now();
    this.#deadlineTimer = this.#runtime.setTimer(
      delayMs,
      () => {
        if (this.isAlive()) this.#scheduleDeadline();
      },
      { background: true },
    );
  }

  #lose(reason: SessionLostReason, why: string = whyLost[reason]): void {
    if (this.signal.aborted) return;
    const error = new SessionLostError(
      `session ${this.key} (TTL ${this.ttlMs} ms) is over: ${why}`,
      reason,
      ...(this.#refusal ? [{ cause: this.#refusal }] : []),
    );
    this.#kept.stop();
    this.#monitor.stop();
    this.#deadlineTimer?.cancel();
    this.#inThread?.stop();
    this.#over.abort(error);
    for (const dependent of this.#dependents.links()) {
      this.forget(dependent);
      dependent.value.sessionLost(error);
    }
    for (const wake of this.#renewalWaiters.splice(0)) wake();
    report('conclave:session-lost', () => ({ leaseId: this.leaseId, reason }));
    if (reason === 'expired' || reason === 'stalled') this.#revokeLater();
  }

  /**
   * Lost by the clock alone: the lease is removed once it would have run out anyway, so that nobody waits for one that a
   * leader change has prolonged. Not sooner: what ran under the session needs the margin to stop.
   */
  #revokeLater(): void {
    const delayMs = this.#deadline.at + this.#deadline.marginMs - this.#runtime.now();
    const pause = { background: true, signal: this.#closed };
    sleep(this.#runtime, Math.max(0, delayMs), pause).then(
      () => this.#revoke(),
      () => {}, // closed meanwhile: it runs out by itself
    );
  }

  /** Tries for as long as a request may take: without an answer the lease runs out by itself. */
  async #revoke(): Promise<void> {
    const until = this.#runtime.now() + this.requestTimeoutMs;
    const attempt = (): Promise<unknown> =>
      this.store.lease.revoke(this.leaseId, { timeoutMs: Math.max(0, until - this.#runtime.now()) });
    await retry(this.#runtime, attempt, {
      until,
      again: (error) =>
        this.#runtime.now() < until && isConclaveError(error, 'OUTCOME_UNKNOWN', 'UNAVAILABLE'),
    }).catch(() => {});
  }
}
