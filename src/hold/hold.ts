import { Activity, type Scope, within } from '../base/activity.js';
import { Cancellation } from '../base/cancellation.js';
import { report } from '../base/diagnostics.js';
import { HoldLostError, isConclaveError } from '../base/errors.js';
import { type Compare, type Op } from '../store/model/operations.js';
import type { Answer, TxnResult } from '../store/model/results.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import type { Grant } from './grant.js';
import type { TicketSpec } from '../line/ticket-spec.js';
import type { Link } from '../base/linked-list.js';
import { refusedCommit, suspicion, unknownCommit } from './hold-errors.js';
import type { Dependent } from '../session/session-monitor.js';
import type { TicketMessages } from '../session/ticket-messages.js';
import { whenAborted } from '../base/when-aborted.js';
import { type ContextGrant, heldInContext } from './callback-context.js';

/**
 * What every grant gives: the proof of it, the news of its loss, and the way to give it back.
 *
 * Guarantees: `signal` aborts, and `isHeld()` is false, before the store can give the same thing to somebody else, as
 * far as clocks and a sane store go.
 *
 * Not guaranteed: that nobody else holds it while this process writes somewhere. It may be stopped between the check and
 * the write, and a stalled etcd leader may end a lease early. Only the place that is written to can refuse: guard writes
 * to the store with `guard()` or `commit()`, and have other databases keep the highest `fencingToken` they have seen.
 */
export class Hold implements AsyncDisposable {
  readonly key: string;
  /** Larger than that of every earlier holder of the same line. Not comparable between lines. */
  readonly fencingToken: bigint;
  /**
   * Aborts when the hold is lost or may be (`HoldLostError`; its cause says why), and when the program is asked to stop
   * while still holding (on `close()`, with `ClosedError`): with each deploy. So give it to what may be cut off and done again,
   * not to a payment. Never aborts by a clean release.
   */
  get signal(): AbortSignal {
    return this.#stopped.signal;
  }

  /**
   * Aborts with a `ReleaseRequest` when somebody asks for what is held (`Conclave.requestRelease`): who, why, and how soon.
   * Nothing is taken away; whether to give it back is for the holder to say.
   */
  get releaseRequested(): AbortSignal {
    return this.#messages.releaseRequested;
  }

  /** What it stands on. */
  protected readonly grant: Grant;
  readonly #messages: TicketMessages;
  readonly #grantedAt: number;
  readonly #stopped = new Cancellation();
  readonly #dependents: readonly Link<Dependent>[];
  #state: 'held' | 'released' | 'lost' = 'held';
  #loss: HoldLostError | undefined;
  #releasing: Promise<void> | undefined;
  /** The callback that runs under this hold, if one does. */
  #body: Promise<unknown> | undefined;
  /** What it was exchanged for. */
  #successor: Hold | undefined;
  /** Sent by `commit`, and not answered: they may still be applied. */
  #openCommits = 0;
  #activity: Activity<Scope> | undefined;

  /** @internal Holds come from the primitives. */
  constructor(grant: Grant) {
    const { ticket, waitedMs } = grant;
    const { session } = ticket;
    session.signal.throwIfAborted();
    this.grant = grant;
    this.key = ticket.key;
    this.fencingToken = ticket.createRevision;
    this.#messages = ticket.messages;
    this.#grantedAt = session.options.runtime.now();
    this.#dependents = ticket.spots.map(({ key, line }) =>
      session.remember({
        key,
        createRevision: this.fencingToken,
        stop: (reason) => this.#stop(reason),
        sessionLost: (error) => this.#lose(error),
        keyGone: () => this.keyGone(key),
        note: line.tellsHeldSince ? grant : undefined,
      }),
    );
    grant.join();
    session.options.runtime.probe('hold.granted');
    report('conclave:acquired', () => ({ key: this.key, fencingToken: this.fencingToken, waitedMs }));
    const { lock } = ticket.request;
    this.#activity =
      lock &&
      Activity.begin('hold', session.options.runtime, () => ({
        ...lock,
        hold: this,
        key: this.key,
        fencingToken: this.fencingToken,
      }));
    if (this.#messages.forced) this.#lose(this.#messages.forced); // before this hold could be told
  }

  /**
   * Whether it is safe to go on, judged locally and on the safe side. Looks at the clock: after the process was stopped
   * it finds the deadline passed, and has aborted `signal` before it returns. False from the moment `release()` is called.
   */
  isHeld(): boolean {
    this.#noticeLoss();
    // Asking the session may bring news of a loss from the keep-alive thread.
    return this.#state === 'held' && this.grant.ticket.session.isValid() && !this.#loss;
  }

  /** @throws HoldLostError unless `isHeld()` */
  assertHeld(): void {
    if (this.isHeld()) return;
    throw this.#loss ?? this.#notHeld();
  }

  /**
   * For `store.txn`: `if: [...hold.guard()]`. The store finds it true for exactly as long as the ticket stands there, even if
   * this process is wrong about it; that of a writer only until it is downgraded. Looks at the clock as `isHeld` does.
   *
   * Holds that a callback has got once more (`reentrant`) stand on one ticket: until the last of them is released.
   */
  guard(): Compare[] {
    this.isHeld();
    return [...this.conditions];
  }

  /**
   * Runs the operations in one transaction, if the ticket still stands.
   *
   * @throws HoldLostError if the hold is known to be lost or released; nothing was sent
   * @throws FencedOutError if the store refused: the hold is lost, nothing was written
   * @throws OutcomeUnknownError if the answer was lost; it may be applied as long as the ticket stands, not after, and not
   * once this hold is released
   */
  async commit<const Ops extends readonly Op[]>(ops: Ops): Promise<Answer<TxnResult<Ops, []>>> {
    const answer = await this.#commit(ops);
    if (answer) return answer;
    this.keyGone(this.grant.ticket.spots.map(({ key }) => key).join(' or '));
    throw refusedCommit(this.#title(), this);
  }

  /**
   * Gives it back. Idempotent. Resolves when the store has confirmed it, at the latest when the session's time is over.
   *
   * @throws HoldLostError if it had been lost before: what was done under it may have overlapped with another holder
   * @throws AuthError if a permission was withdrawn; the ticket is removed when that is back, or with the session
   */
  release(): Promise<void> {
    this.#releasing ??= this.#release();
    return this.#releasing;
  }

  /** Releases, but never rejects: it cannot mask the error of the body. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release().catch(() => {});
  }

  toJSON(): { key: string; fencingToken: string } {
    return { key: this.key, fencingToken: String(this.fencingToken) };
  }

  /**
   * Runs `work` under the hold, then releases. Always waits for `work`.
   *
   * @internal
   * @param ending aborts when the callback is to be told to stop
   * @throws the error of `work`; HoldLostError if `work` succeeded but the hold had been lost before it ended
   */
  async during<T>(work: (hold: this) => T | Promise<T>, ending?: AbortSignal): Promise<T> {
    const forget = ending && whenAborted(ending, () => this.tellToStop(ending.reason));
    // Lost, or told to stop, before it began.
    if (this.#stopped.aborted) {
      forget?.();
      await this[Symbol.asyncDispose]();
      throw this.signal.reason;
    }
    // An `async` wrapper: a synchronous throw becomes a rejection.
    const body = heldInContext.run(
      () => this.#latest().#granted(),
      async () => within(this.#activity, () => work(this)),
    );
    this.#runs(body); // it may have become another hold already
    try {
      const result = await body;
      await this.#runs(undefined).release();
      return result;
    } catch (error) {
      await this.#runs(undefined)[Symbol.asyncDispose](); // The body's error is the one to report.
      throw error;
    } finally {
      forget?.();
    }
  }

  /**
   * Goes on as `next`, which stands in the line already. The callback under this hold goes on under that one, which is
   * released when it has ended; `signal` and `releaseRequested` speak for both.
   */
  protected async continueAs(next: Hold): Promise<void> {
    this.#successor = next;
    this.#runs(this.#body);
    whenAborted(next.#stopped, () => this.#stopped.abort(next.#stopped.reason));
    this.#messages.follow(next.#messages);
    if (this.#stopped.aborted) next.tellToStop(this.signal.reason);
    await this.release();
  }

  /** Its callback runs within this activity, which ends when the hold does. @internal */
  protected reportAs(activity: Activity<Scope>): void {
    this.#activity = activity;
    if (this.#loss) activity.fail(this.#loss);
    if (this.#state !== 'held') activity.end();
  }

  /** "Stop now", while the key still stands. */
  protected tellToStop(reason: unknown): void {
    this.#stopped.abort(reason);
  }

  /** True in the store for as long as it holds. */
  protected get conditions(): readonly Compare[] {
    return this.grant.ticket.guards();
  }

  /** A callback runs under it, and will release it. */
  protected get hasBody(): boolean {
    return this.#body !== undefined;
  }

  /** What it may be asked for again as. */
  protected get spec(): TicketSpec | undefined {
    return this.grant.ticket.request.spec;
  }

  /** As `assertHeld`, but while its session is suspect it stands. @throws HoldLostError */
  protected assertStanding(): void {
    this.#noticeLoss();
    if (this.#state !== 'held') throw this.#loss ?? this.#notHeld();
  }

  protected keyGone(key: string): void {
    this.#lose(this.#messages.forced ?? new Error(`ticket ${key} was removed by somebody else`));
  }

  /** What code inside its callback holds. */
  #granted(): ContextGrant | undefined {
    this.#noticeLoss();
    return this.#state === 'held' ? { grant: this.grant, spec: this.spec } : undefined;
  }

  /** Itself, or what it was exchanged for. */
  #latest(): Hold {
    return this.#successor ? this.#successor.#latest() : this;
  }

  /**
   * Under the epoch of the session, by which a release ends what is still on its way while others stay on the ticket.
   *
   * @returns undefined if the store has refused it
   */
  async #commit<const Ops extends readonly Op[]>(ops: Ops): Promise<Answer<TxnResult<Ops, []>> | undefined> {
    const { session } = this.grant.ticket;
    while (true) {
      this.assertStanding();
      const epoch = session.epoch.guard();
      this.#openCommits++;
      const answer = await session.store
        .txn({ if: [epoch, ...this.guard()], then: ops, else: [session.epoch.read] })
        .catch((error: unknown) => {
          if (!isConclaveError(error, 'OUTCOME_UNKNOWN') || isSpaceExceeded(error)) this.#openCommits--;
          throw unknownCommit(error, this.#title());
        });
      this.#openCommits--;
      if (answer.succeeded) return answer;
      const [self] = answer.responses[0].kvs;
      if (!session.epoch.learn(self) || self?.modRevision === epoch.operand) return undefined;
    }
  }

  #forget(): void {
    for (const dependent of this.#dependents) this.grant.ticket.session.forget(dependent);
  }

  /** Notes which callback runs under it, or that it has ended. @returns what it has become: to be given back in the end */
  #runs(body: Promise<unknown> | undefined): Hold {
    this.#body = body;
    return this.#successor ? this.#successor.#runs(body) : this;
  }

  async #release(): Promise<void> {
    this.#noticeLoss();
    if (this.#state === 'lost') throw this.#loss;
    this.#state = 'released';
    const { session } = this.grant.ticket;
    session.options.runtime.probe('hold.release');
    try {
      // Otherwise the ticket goes, and all that compares it. A session that ends meanwhile takes the ticket with it.
      if (this.#openCommits > 0 && this.grant.isShared) await session.epoch.fenceThenRead([]).catch(() => {});
      if (await this.grant.leave()) {
        report('conclave:released', () => this.#facts());
        return;
      }
      const text = `${this.#title()} had been lost before it was released: its ticket was gone`;
      throw new HoldLostError(text, this);
    } catch (error) {
      this.#activity?.fail(error);
      throw error;
    } finally {
      this.#forget();
      this.#activity?.end();
    }
  }

  async #stop(reason: Error): Promise<void> {
    this.tellToStop(reason);
    // A handle has nobody to wait for. A callback is waited for, and releases by itself.
    if (this.#body) await this.#body.catch(() => {});
    const released = this[Symbol.asyncDispose]();
    this.grant.ticket.session.runInBackground(released);
    await released;
  }

  /** The deadline may have passed; or the session is over, and its signal is just telling others before this hold. */
  #noticeLoss(): void {
    const { session } = this.grant.ticket;
    if (!session.isAlive()) this.#lose(session.signal.reason as Error);
  }

  #lose(cause: Error): void {
    if (this.#state !== 'held') return;
    this.#state = 'lost';
    this.#loss = new HoldLostError(`${this.#title()} is lost: ${cause.message}`, this, { cause });
    this.#forget();
    this.#stopped.abort(this.#loss);
    report('conclave:lost', () => ({ ...this.#facts(), error: cause }));
    this.#activity?.fail(this.#loss).end();
    // Lets local followers go on; the store has nothing to give back.
    void this.grant.leave().catch(() => {});
  }

  #notHeld(): HoldLostError {
    const why = this.#state === 'released' ? 'it has been released' : suspicion;
    return new HoldLostError(`${this.#title()} cannot be relied on: ${why}`, this);
  }

  #facts(): { readonly key: string; readonly fencingToken: bigint; readonly heldMs: number } {
    const { key, fencingToken } = this;
    return { key, fencingToken, heldMs: this.grant.ticket.session.options.runtime.now() - this.#grantedAt };
  }

  #title(): string {
    return `hold on ${this.grant.ticket.title} (${this.key}, token ${this.fencingToken})`;
  }
}
