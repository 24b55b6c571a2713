import type { Hold } from '../../core/hold/hold.js';
import { limitsChanged } from '../limits/queue-limits.js';
import type { Delivery } from './delivery.js';
import { noteRetry, type ReceiveCall } from './receive-call.js';

/** A call that has no job yet. */
export interface PendingReceive extends ReceiveCall {
  /** The permit to run a job, if the queue has `maxRunning`. */
  readonly permit: Hold | undefined;
  /** Whether a claim may have moved the permit off the role lease, so that it would outlast a stall. */
  isPermitMoved?: boolean;
  readonly resolve: (delivery: Delivery) => void;
  readonly reject: (error: unknown) => void;
}

/** Rejects a call whose permit was lost before it got a job. */
export const permitLost: Error = new Error('the permit to run a job was lost before a job was available');

/** Rejects a call that cannot use its permit now. The call then waits for a new one. */
export const permitSpare: Error = new Error('the permit to run a job cannot be used now');

/** The calls of one `Queue` for which no claim is in flight, oldest first. */
export class PendingReceives {
  readonly #title: string;
  #all: PendingReceive[] = [];
  /** The transient error of the latest search or claim, if it failed. */
  #failure: unknown;

  constructor(title: string) {
    this.#title = title;
  }

  get all(): readonly PendingReceive[] {
    return this.#all;
  }

  /** The calls with `timeoutMs: 0`. */
  get immediate(): readonly PendingReceive[] {
    return this.#all.filter(({ wait }) => wait.immediate);
  }

  add(receive: PendingReceive): void {
    this.#all.push(receive);
    if (this.#failure) noteRetry(receive, this.#title, this.#failure);
  }

  /** Removes and returns the first `count` calls that `accepts` returns true for. */
  take(count: number, accepts: (receive: PendingReceive) => boolean = () => true): PendingReceive[] {
    const [taken, kept]: [PendingReceive[], PendingReceive[]] = [[], []];
    for (const receive of this.#all) (taken.length < count && accepts(receive) ? taken : kept).push(receive);
    this.#all = kept;
    return taken;
  }

  /** Returns calls that got no job to the front, because they have waited longest. */
  putBack(receives: readonly PendingReceive[]): void {
    this.#all.unshift(...receives.filter(({ wait }) => !wait.ended.aborted));
  }

  reject(receive: PendingReceive, error: unknown): void {
    this.#all = this.#all.filter((each) => each !== receive);
    receive.token.refund();
    receive.reject(error);
  }

  timeOut(receives: readonly PendingReceive[]): void {
    for (const receive of receives) this.reject(receive, receive.wait.timeout());
  }

  rejectOutdated(): void {
    for (const receive of this.#all) if (receive.outdated.aborted) this.reject(receive, limitsChanged);
  }

  rejectLostPermits(): void {
    for (const receive of this.#all)
      if (receive.permit?.isHeld() === false || receive.permit?.roleLease?.ended.aborted)
        this.reject(receive, permitLost);
  }

  /** Releases all permits but the first `count` that no claim has moved. */
  keepPermits(count: number): void {
    for (const receive of this.#all) if (receive.isPermitMoved) this.reject(receive, permitSpare);
    const spare = this.#all.filter(({ permit }) => permit).slice(count);
    for (const receive of spare) this.reject(receive, permitSpare);
  }

  /** Releases all permits. Their calls get no job and request no new permit until `pause` has settled. */
  async withoutPermits(pause: Promise<void>): Promise<void> {
    const paused = this.take(Infinity, ({ permit }) => permit !== undefined);
    for (const { permit } of paused) void permit?.[Symbol.asyncDispose]();
    try {
      await pause;
    } finally {
      for (const receive of paused) this.reject(receive, permitSpare);
    }
  }

  refundTokens(): void {
    for (const { token } of this.#all) token.refund();
  }

  /** Records a transient error, or its absence, in these calls and in those of a claim in flight. */
  setFailure(error: unknown, claiming: readonly PendingReceive[] = []): void {
    if (!error && !this.#failure) return;
    this.#failure = error;
    for (const receive of [...claiming, ...this.#all]) {
      if (error) noteRetry(receive, this.#title, error);
      else receive.wait.waitReason = '';
    }
  }
}
