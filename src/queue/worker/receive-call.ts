import type { Cancellation, Signal } from '../../base/cancellation.js';
import { ResourceExhaustedError } from '../../base/errors.js';
import { invariant } from '../../base/invariant.js';
import { type Link, LinkedList } from '../../base/linked-list.js';
import { Wait } from '../../base/wait.js';
import type { Hold } from '../../core/hold/hold.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import type { ReservedToken } from '../../core/rate-tokens/token-block.js';
import type { TokenSupply } from '../../core/rate-tokens/token-supply.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { QueueLimits } from '../limits/queue-limits.js';
import type { QueueContext } from '../model/context.js';
import type { Delivery } from './delivery.js';

/** The caller that a job is for. */
export interface Recipient {
  /** Undefined for a call of `Queue.receive`. */
  readonly runner: Runner | undefined;
  readonly wait?: Wait | undefined;
}

/** A request for one job. */
export interface ReceiveCall {
  readonly wait: Wait;
  /** Undefined for a call of `Queue.receive`. */
  readonly runner: Runner | undefined;
  readonly token: StartToken;
  /** Aborts when the queue's limits are no longer those under which the call started. */
  readonly outdated: Cancellation;
}

/** One of the loops of a `work` call, or one request of `workBatches` for a job. */
export interface Runner {
  /** The token that the runner spends when its handler starts. @default a token that the call itself spends */
  readonly token: StartToken | undefined;
  /** The `rate` of its worker. */
  readonly rate: Rate | undefined;
  /** Makes the call return undefined instead of starting over under new limits. @default false */
  readonly isPrefetch?: boolean;
  /** Called with errors after which the call keeps waiting. */
  readonly onError: (error: unknown) => void;
  /** Aborts when the worker stops. Until then, the job of an aborted call may go to a later call. */
  readonly stop: AbortSignal;
  readonly listener?: Partial<ClaimListener> | undefined;
}

/** Follows the progress of calls that have no job yet. */
export interface ClaimListener {
  /** Called when a job is claimed for the call, before it is read and validated. */
  claimed(runner: Runner, claim: ClaimReport): void;
  /** Called if that job is not delivered. */
  dropped(runner: Runner): void;
  /** Called if the call has ended during the `tookMs` in which that job was read and validated. */
  missed(tookMs: number): void;
  /** Called when no job is left that this process could claim. */
  idle(): void;
}

export interface ClaimReport {
  readonly revision: bigint;
  /** The revision at which the job became ready. */
  readonly readyRevision: bigint;
  readonly roundTripMs: number;
  /** False if the claim is known to have taken all ready jobs. */
  readonly mayLeaveJobs: boolean;
}

/** A call that has no job yet. */
export interface PendingReceive extends ReceiveCall {
  /** The permit to run a job, if the queue has `maxRunning`. */
  readonly permit: Hold | undefined;
  /** Whether a claim may have moved the permit off the role lease, so that it would outlast a stall. */
  isPermitMoved?: boolean;
  /** The call's latest position in `PendingReceives`. */
  link: Link<PendingReceive> | undefined;
  readonly resolve: (result: ReceiveResult) => void;
  readonly reject: (error: unknown) => void;
}

/** Why a call has to start over. It needs another permit if it has lost its own, or cannot use it now. */
type Restart = 'limits changed' | 'needs another permit';

export type ReceiveResult = Delivery | Restart;

/** The calls of one `Queue` for which no claim is in flight, oldest first. */
export class PendingReceives {
  readonly #title: string;
  readonly #calls = new LinkedList<PendingReceive>();
  /** The transient error of the latest search or claim, if it failed. */
  #failure: unknown;

  constructor(title: string) {
    this.#title = title;
  }

  get size(): number {
    return this.#calls.size;
  }

  /** A snapshot of the calls. */
  get all(): readonly PendingReceive[] {
    return this.#calls.values();
  }

  /** The calls with `timeoutMs: 0`. */
  get immediate(): readonly PendingReceive[] {
    return this.all.filter(({ wait }) => wait.immediate);
  }

  /** Any runner with a pending call. Unlike the caller of `Queue.receive`, it will request a job after this one. */
  get runner(): Runner | undefined {
    return this.#calls.find(({ value }) => value.runner !== undefined)?.runner;
  }

  add(call: PendingReceive): void {
    call.link = this.#calls.add(call);
    if (this.#failure) noteRetry(call, this.#title, this.#failure);
  }

  /** Removes and returns the first `count` calls that `accepts` returns true for. It sees no later call. */
  take(count: number, accepts: (call: PendingReceive) => boolean = () => true): PendingReceive[] {
    const taken: PendingReceive[] = [];
    for (const link of this.#calls.links()) {
      if (taken.length >= count || !accepts(link.value)) continue;
      this.#calls.remove(link);
      taken.push(link.value);
    }
    return taken;
  }

  /** Returns calls that got no job to the front, because they have waited longest. */
  putBack(calls: readonly PendingReceive[]): void {
    invariant?.(!calls.some(({ link }) => link?.isLinked), 'a call is pending only once');
    for (const call of calls.toReversed())
      if (!call.wait.ended.aborted) call.link = this.#calls.addFirst(call);
  }

  reject(call: PendingReceive, error: unknown): void {
    this.#remove(call);
    call.reject(error);
  }

  timeOut(calls: readonly PendingReceive[]): void {
    for (const call of calls) this.reject(call, call.wait.timeout());
  }

  restartOutdated(): void {
    for (const call of this.all) if (call.outdated.aborted) this.#restart(call, 'limits changed');
  }

  restartLostPermits(): void {
    for (const call of this.all)
      if (call.permit?.isHeld() === false || call.permit?.roleLease?.ended.aborted)
        this.#restart(call, 'needs another permit');
  }

  /** Releases all permits but the first that no claim has moved. */
  keepOnePermit(): void {
    this.#releasePermitsExcept(this.all.find(({ permit, isPermitMoved }) => permit && !isPermitMoved));
  }

  releasePermits(): void {
    this.#releasePermitsExcept(undefined);
  }

  /** Releases all permits. Their calls get no job and request no new permit until `delay` has settled. */
  async withoutPermits(delay: Promise<void>): Promise<void> {
    const calls = this.take(Infinity, ({ permit }) => permit !== undefined);
    for (const { permit } of calls) void permit?.[Symbol.asyncDispose]();
    try {
      await delay;
    } finally {
      for (const call of calls) this.#restart(call, 'needs another permit');
    }
  }

  /** Reserves a free token for a call with `timeoutMs: 0`, or times the call out. */
  async pollForToken(poll: PendingReceive): Promise<void> {
    const { token, wait } = poll;
    const isReserved = await token.reserveIfFree(wait).catch((error: unknown) => {
      if (!wait.ended.aborted) throw error;
    });
    if (isReserved) return;
    const supply = token.switchToCurrentRate();
    wait.setReason(supply?.describeShortage("the queue's rate limit") ?? 'the limits have changed');
    this.timeOut([poll]);
  }

  refundTokens(): void {
    for (const { token } of this.all) token.refund();
  }

  /** Records a transient error in these calls and in those of a claim in flight. */
  setFailure(error: unknown, claiming: readonly PendingReceive[] = []): void {
    this.#failure = error;
    for (const call of [...claiming, ...this.all]) noteRetry(call, this.#title, error);
  }

  clearFailure(claiming: readonly PendingReceive[] = []): void {
    if (!this.#failure) return;
    this.#failure = undefined;
    for (const { wait } of [...claiming, ...this.all]) wait.clearReason();
  }

  #releasePermitsExcept(kept: PendingReceive | undefined): void {
    for (const call of this.all) if (call.isPermitMoved) this.#restart(call, 'needs another permit');
    for (const call of this.all)
      if (call.permit && call !== kept) this.#restart(call, 'needs another permit');
  }

  #restart(call: PendingReceive, reason: Restart): void {
    this.#remove(call);
    call.resolve(reason);
  }

  #remove(call: PendingReceive): void {
    if (call.link) this.#calls.remove(call.link);
    call.token.refund();
  }
}

/**
 * The rate limit token for the next job of one runner. It is reserved once a job is ready, before the
 * job is claimed, and spent when the handler starts. A job without a token therefore stays in the queue, and
 * an idle worker holds no token. While no rate applies, reserving and spending always succeed.
 */
export class StartToken {
  readonly #context: QueueContext;
  readonly #default: TokenSupply | undefined;
  #supply: TokenSupply | undefined;
  #reserved: ReservedToken | undefined;
  /** The wait for a token, while there is one. */
  #wait: Wait | undefined;
  /** The number of consecutive tokens that expired between the claim and the start of the handler. */
  #expiries = 0;

  /** @param supply the tokens of the worker's own `rate` */
  constructor(context: QueueContext, supply?: TokenSupply) {
    this.#context = context;
    this.#default = supply;
    this.#supply = supply;
  }

  /** Gives up the tokens of an earlier rate. @returns the supply of the rate that applies now */
  switchToCurrentRate(): TokenSupply | undefined {
    const supply = QueueLimits.of(this.#context).tokens ?? this.#default;
    if (supply === this.#supply) return supply;
    this.refund();
    this.#supply?.returnUnused();
    this.#supply = supply;
    return supply;
  }

  get isReserved(): boolean {
    return this.#reserved !== undefined;
  }

  /** Reserves a token if that needs no request, unless it has a valid one. @returns whether a job may start */
  tryReserve(): boolean {
    const supply = this.switchToCurrentRate();
    if (!supply || this.#reserved?.isValid()) return true;
    this.#reserved?.refund();
    this.#reserved = supply.tryReserve();
    return this.#reserved !== undefined;
  }

  /** Like `tryReserve`, but also requests a token that is free. */
  async reserveIfFree(wait: Wait): Promise<boolean> {
    if (this.tryReserve()) return true;
    const supply = this.#supply;
    const reserved = await supply?.reserveIfFree(wait);
    if (wait.ended.aborted || supply !== this.#supply) reserved?.refund();
    else this.#reserved = reserved;
    return reserved !== undefined;
  }

  /**
   * Waits for a token, unless a wait is already in progress. `refund` cancels the wait.
   *
   * @returns true if this call has reserved a token
   * @throws AuthError, ClosedError
   */
  async reserve(onRetry: (error: unknown) => void): Promise<boolean> {
    const supply = this.switchToCurrentRate();
    if (!supply || this.tryReserve()) return true;
    if (this.#wait) return false;
    const wait = Wait.start(this.#context.client.runtime, {}, 'rate');
    this.#wait = wait;
    wait.abortOn(this.#context.client.closing);
    try {
      await supply.reserve(wait, onRetry, (reserved) => {
        invariant?.(!this.#reserved, 'a runner has at most one reserved token');
        this.#reserved = reserved;
      });
      return !wait.ended.aborted;
    } catch (error) {
      if (error !== undefined) throw error;
      return false; // only `refund` aborts without a reason
    } finally {
      wait.end();
      if (this.#wait === wait) this.#wait = undefined;
    }
  }

  /** Returns an unspent token, so that other processes can use it. */
  refund(): void {
    this.#wait?.ended.abort(undefined);
    this.#wait = undefined;
    this.#reserved?.refund();
    this.#reserved = undefined;
  }

  /** Spends the token. Returns false if it has expired, in which case no handler may start. */
  spend(): boolean {
    const isReserved = this.tryReserve();
    this.#reserved?.spend();
    this.#reserved = undefined;
    this.#expiries = isReserved ? 0 : this.#expiries + 1;
    return isReserved;
  }

  /**
   * Tries to replace an expired token. After a single expiry this fails, so that the job returns to the
   * queue. If tokens keep expiring, for example because validation is slow, it waits for a new token with the
   * job claimed, because no job would ever start otherwise.
   *
   * @returns true if a token was spent
   */
  async spendLate(...signals: readonly Signal[]): Promise<boolean> {
    if (this.#expiries < 2) return false;
    const wait = Wait.start(this.#context.client.runtime, {}, 'rate');
    for (const signal of signals) wait.abortOn(signal);
    try {
      await this.switchToCurrentRate()?.take(1, wait);
      return true;
    } catch {
      return false; // a permanent error recurs in the next `reserve`
    } finally {
      wait.end();
    }
  }
}

/**
 * Records a transient error for the call's timeout message. A worker is also notified if etcd is over quota,
 * because that lasts until an operator intervenes.
 */
export function noteRetry({ wait, runner }: Recipient, queue: string, cause: unknown): void {
  if (!isSpaceExceeded(cause)) {
    wait?.setReason(String(cause));
    return;
  }
  const text =
    'no job can be claimed while etcd is over quota (NOSPACE). Raise the quota, or compact and defragment ' +
    'etcd, then run "etcdctl alarm disarm". ' +
    'See "etcd is over quota" in docs/operations/runbooks.md.';
  wait?.setReason(text);
  runner?.onError(new ResourceExhaustedError(`${queue}: ${text}`, { cause }));
}
