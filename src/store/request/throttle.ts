import { Backlog } from '../../base/backlog.js';
import { type Signal, whenAborted } from '../../base/cancellation.js';
import { UnavailableError } from '../../base/errors.js';
import { LinkedList } from '../../base/linked-list.js';
import type { Runtime, Timer } from '../../base/runtime.js';

/** The number of slots. The maximum is two full batches, so that etcd applies one while the other is prepared. */
export const slots: Readonly<Record<'min' | 'initial' | 'max', number>> = { min: 32, initial: 128, max: 256 };
/** A slower response removes a slot, and a faster one adds one. A read is retried after three times as long. */
const slowResponseMs = 500;

interface WaitingCall {
  /** Describes the request in the timeout message. @default a transaction */
  readonly what?: () => string;
  readonly signal: Signal;
  /** A timeout that never restarts. @default the timeout of `Throttle.backlog` */
  readonly timeoutMs?: number | undefined;
}

/**
 * Limits the requests in flight. Without a limit, a burst queues up in this process and in etcd until all of its
 * requests time out. Instead, calls wait for a slot in call order, and their timeouts restart whenever etcd serves
 * a request. In an outage, every call still fails after one timeout.
 *
 * A request is `unthrottled` if it must not be late, like a release or a probe, or if the holder of a slot may
 * wait for it, which could otherwise deadlock. That includes every `Store.commit`, so a call that uses one to
 * start new work acquires the slot itself, with `run`.
 */
export class Throttle {
  /** When etcd last served a request while calls were waiting, as a value of `Runtime.now()`. */
  advancedAt: number = -Infinity;
  /** Applies the store's timeout, and restarts it at `advancedAt`. */
  readonly backlog: Backlog;
  readonly #runtime: Runtime;
  /** Each function removes its call from the list, and gives it a slot unless it has timed out. */
  readonly #waiting = new LinkedList<() => void>();
  #slots = slots.initial;
  #usedSlots = 0;

  constructor(runtime: Runtime, timeoutMs: number) {
    this.#runtime = runtime;
    this.backlog = new Backlog(runtime, timeoutMs, this);
  }

  /** Runs `work` in a slot, synchronously if one is free. @throws the errors of `acquire` and of `work` */
  async run<T>(call: WaitingCall, work: () => Promise<T>): Promise<T> {
    if (!this.tryAcquire()) await this.acquire(call);
    try {
      return await work();
    } finally {
      this.release();
    }
  }

  tryAcquire(): boolean {
    if (this.#usedSlots >= this.#slots || !this.#waiting.isEmpty) return false;
    this.#usedSlots++;
    return true;
  }

  /**
   * Waits for a slot, after `tryAcquire` has failed.
   *
   * @returns the milliseconds that remain of the timeout
   * @throws UnavailableError on timeout, or the signal's reason
   */
  acquire({ what = () => 'txn', signal, timeoutMs }: WaitingCall): Promise<number> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const leave = (): void => {
        this.#waiting.remove(link);
        timeout.cancel();
        unsubscribe();
      };
      const onTimeout = (): void => {
        leave();
        reject(unsentError(what(), timeoutMs));
      };
      const timeout = this.#startTimeout(timeoutMs, onTimeout);
      const link = this.#waiting.add(() => {
        const remainingMs = timeout.remainingMs();
        if (remainingMs <= 0) return onTimeout(); // a write that is sent now would only become unknown
        leave();
        this.#usedSlots++;
        resolve(remainingMs);
      });
      const unsubscribe = whenAborted(signal, () => {
        leave();
        reject(signal.reason);
      });
    });
  }

  release(): void {
    this.#usedSlots--;
    while (this.#usedSlots < this.#slots && this.#waiting.first) this.#waiting.first();
    if (this.#usedSlots === 0) this.#slots = slots.initial; // etcd may be slower at the next burst
  }

  /** Records that etcd has served a request that was sent at `sentAt`. */
  advance(sentAt: number): void {
    if (this.#waiting.isEmpty) return;
    this.advancedAt = this.#runtime.now();
    const isSlow = this.advancedAt - sentAt > slowResponseMs;
    this.#slots = isSlow ? Math.max(slots.min, this.#slots - 1) : Math.min(slots.max, this.#slots + 1);
  }

  #startTimeout(timeoutMs: number | undefined, onTimeout: () => void): Timer & { remainingMs(): number } {
    if (timeoutMs === undefined) {
      const call = { onTimeout };
      return { cancel: this.backlog.add(call), remainingMs: () => this.backlog.remainingMs(call) };
    }
    const until = this.#runtime.now() + timeoutMs;
    const timer = this.#runtime.setTimer(timeoutMs, onTimeout, { isLimit: true });
    return { cancel: () => timer.cancel(), remainingMs: () => until - this.#runtime.now() };
  }
}

function unsentError(what: string, timeoutMs: number | undefined): UnavailableError {
  const reason =
    timeoutMs === undefined
      ? 'etcd is not responding to earlier requests'
      : `earlier requests used up its timeoutMs of ${timeoutMs}. Increase that, or make fewer concurrent calls`;
  return new UnavailableError(`${what}: not sent, because ${reason}`);
}
