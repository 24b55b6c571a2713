import { Backlog } from '../../base/backlog.js';
import { type Signal, whenAborted } from '../../base/cancellation.js';
import { UnavailableError } from '../../base/errors.js';
import { LinkedList } from '../../base/linked-list.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import type { WriteHealth } from './write-health.js';

/**
 * The number of *credits*, each of which allows one request in flight. `usual` is two full batches, so that etcd
 * applies one while the other is prepared. More help only if the latency comes from distance, which shows in responses
 * that stay as fast as the first ones.
 *
 * With a fixed 256, a burst of reads fails on a simulated etcd that serves 125 requests per second, and a round trip
 * of 100 ms allows only 2,560 requests per second. With a fixed 128, concurrent additions to 1,000 counters lose
 * about 15% of their throughput (etcd 3.6 on loopback, two cores).
 */
export const credits: Readonly<Record<'guaranteed' | 'min' | 'initial' | 'usual' | 'max', number>> = {
  /** Each kind of traffic may use this many even if the other has taken all of them. */
  guaranteed: 16,
  min: 32,
  initial: 128,
  usual: 256,
  max: 1_024,
};
/** A read is retried after three times as long. */
const slowResponseMs = 500;

/** Who needs a request: a call of the application, or work that other processes depend on. */
export type Traffic = 'application' | 'background';

/** The calls of one kind of traffic. */
interface Share {
  usedCredits: number;
  /** Each function removes its call from the list, and gives it a credit unless it has timed out. */
  readonly waiting: LinkedList<() => void>;
  readonly backlog: Backlog;
}

interface WaitingCall {
  /** Describes the request in the timeout message. @default a transaction */
  readonly what?: () => string;
  readonly signal: Signal;
  /** A timeout that never restarts. @default the store's timeout, which restarts with each response */
  readonly timeoutMs?: number | undefined;
}

/**
 * Limits the requests in flight. Without a limit, a burst queues up in this process and in etcd until all of its
 * requests time out. Instead, calls wait for a credit in call order, and their timeouts restart whenever etcd serves
 * a request. In an outage, every call still fails after one timeout.
 *
 * Each kind of `Traffic` waits separately, and a free credit goes to the kind that uses fewer. A burst of one kind
 * therefore neither delays nor starves the other.
 *
 * A request is `unthrottled` if it must not be late, like a release or a probe, or if the holder of a credit may
 * wait for it, which could otherwise deadlock. That includes the requests of `Session.store` and every
 * `Store.commit`, so a call that uses one to start new work acquires the credit itself, with `run`.
 */
export class Throttle {
  /** When a burst last made progress. That restarts the timeouts of whole calls, through their `Backlog`. */
  advancedAt: number = -Infinity;
  readonly #runtime: Runtime;
  readonly #writes: WriteHealth;
  readonly #shares: Readonly<Record<Traffic, Share>>;
  #credits = credits.initial;
  /** The latest and the shortest response time of this burst. */
  #responseMs = 0;
  #fastestMs = Infinity;

  constructor(runtime: Runtime, timeoutMs: number, writes: WriteHealth) {
    this.#runtime = runtime;
    this.#writes = writes;
    const share = (): Share => ({
      usedCredits: 0,
      waiting: new LinkedList(),
      backlog: new Backlog(runtime, timeoutMs),
    });
    this.#shares = { application: share(), background: share() };
  }

  get #usedCredits(): number {
    return this.#shares.application.usedCredits + this.#shares.background.usedCredits;
  }

  /** Whether so many credits are in use that an unresponsive member could block all of them. */
  get isBusy(): boolean {
    return this.#usedCredits > credits.min / 2;
  }

  /** Runs `work` with a credit, synchronously if one is free. @throws the errors of `acquire` and of `work` */
  async run<T>(call: WaitingCall, work: () => Promise<T>, traffic: Traffic = 'application'): Promise<T> {
    if (!this.tryAcquire(traffic)) await this.acquire(traffic, call);
    try {
      return await work();
    } finally {
      this.release(traffic);
    }
  }

  tryAcquire(traffic: Traffic): boolean {
    const share = this.#shares[traffic];
    if (!this.#hasCreditFor(share) || !share.waiting.isEmpty) return false;
    share.usedCredits++;
    return true;
  }

  /**
   * Waits for a credit, after `tryAcquire` has failed.
   *
   * @returns the milliseconds that remain of the timeout
   * @throws UnavailableError on timeout, or the signal's reason
   */
  acquire(traffic: Traffic, { what = () => 'txn', signal, timeoutMs }: WaitingCall): Promise<number> {
    const share = this.#shares[traffic];
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const leave = (): void => {
        share.waiting.remove(link);
        timeout.cancel();
        unsubscribe();
      };
      const onTimeout = (): void => {
        leave();
        reject(unsentError(what(), timeoutMs));
      };
      const timeout = this.#startTimeout(share, timeoutMs, onTimeout);
      const link = share.waiting.add(() => {
        const remainingMs = timeout.remainingMs();
        // A write that is sent without time for its response would only become unknown.
        if (remainingMs <= (timeoutMs === undefined ? 0 : 1.5 * this.#responseMs)) return onTimeout();
        leave();
        share.usedCredits++;
        resolve(remainingMs);
      });
      const unsubscribe = whenAborted(signal, () => {
        leave();
        reject(signal.reason);
      });
    });
  }

  release(traffic: Traffic): void {
    this.#shares[traffic].usedCredits--;
    for (let admit = this.#nextCall(); admit; admit = this.#nextCall()) admit();
    if (this.#usedCredits > 0) return;
    // etcd may be slower at the next burst.
    this.#credits = credits.initial;
    this.#responseMs = 0;
    this.#fastestMs = Infinity;
  }

  /**
   * Records that etcd has served a request that was sent at `sentAt`.
   *
   * @param traffic the waiting calls whose timeouts restart
   */
  advance(sentAt: number, traffic: Traffic | 'all'): void {
    const { application, background } = this.#shares;
    if (application.waiting.isEmpty && background.waiting.isEmpty) return;
    const now = this.#runtime.now();
    if (traffic !== 'background') application.backlog.advance();
    if (traffic !== 'application') background.backlog.advance();
    // If only reads succeed, the calls whose writes hang must still time out.
    if (this.#writes.check()) this.advancedAt = now;
    this.#responseMs = now - sentAt;
    this.#fastestMs = Math.min(this.#fastestMs, this.#responseMs);
    this.#credits += Math.sign(this.#targetCredits() - this.#credits);
  }

  #hasCreditFor({ usedCredits }: Share): boolean {
    return this.#usedCredits < this.#credits || usedCredits < credits.guaranteed;
  }

  /** Returns the waiting call that gets a credit now, if any. */
  #nextCall(): (() => void) | undefined {
    const { application, background } = this.#shares;
    const isBackgroundNext =
      application.waiting.isEmpty ||
      (!background.waiting.isEmpty && background.usedCredits <= application.usedCredits);
    const share = isBackgroundNext ? background : application;
    return this.#hasCreditFor(share) ? share.waiting.first : undefined;
  }

  #targetCredits(): number {
    if (this.#responseMs > slowResponseMs) return credits.min;
    return this.#responseMs < 1.5 * this.#fastestMs ? credits.max : credits.usual;
  }

  #startTimeout(
    { backlog }: Share,
    timeoutMs: number | undefined,
    onTimeout: () => void,
  ): Timer & { remainingMs(): number } {
    if (timeoutMs === undefined) {
      const call = { onTimeout };
      return { cancel: backlog.add(call), remainingMs: () => backlog.remainingMs(call) };
    }
    const until = this.#runtime.now() + timeoutMs;
    const timer = this.#runtime.setTimer(timeoutMs, onTimeout, { isLimit: true });
    return { cancel: () => timer.cancel(), remainingMs: () => until - this.#runtime.now() };
  }
}

function unsentError(what: string, timeoutMs: number | undefined): UnavailableError {
  const reason =
    timeoutMs === undefined
      ? 'etcd has not responded to earlier requests'
      : `earlier requests used up its timeoutMs of ${timeoutMs}. Increase that, or make fewer concurrent calls`;
  return new UnavailableError(`${what}: not sent, because ${reason}`);
}
