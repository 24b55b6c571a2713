import { detached } from '../../base/callback-context.js';
import { Cancellation, whenAborted } from '../../base/cancellation.js';
import { LinkedList } from '../../base/linked-list.js';
import { sleep } from '../../base/runtime.js';
import type { Wait } from '../../base/wait.js';
import { backoffMs, defaultBackoff } from '../../store/request/retry.js';
import type { ClientContext } from '../context/client-context.js';
import { isTransient } from '../context/is-transient.js';
import { keepAliveWhileWaiting } from '../context/keep-alive-while-waiting.js';
import { observedReason } from '../context/observed-reason.js';
import type { KeptTicket } from './kept-ticket.js';
import { parts, type Rate } from './rate.js';
import { type ReservedToken, TokenBlock } from './token-block.js';
import { TokenWaitQueue, type TokenWaitQueueSpec } from './token-wait-queue.js';

/**
 * The minimum lifetime of an estimate of demand, because a fifth of the window may be less than a request.
 */
const minEstimateMs = 1_000;
/**
 * How often `tryTake` lets other processes' tickets invalidate its condition. Without a limit, a slow
 * client could lose every race.
 */
const maxConflicts = 3;

interface Waiter {
  readonly count: number;
  readonly wait: Wait;
  /** Resolves the call if the current block has enough tokens, and returns whether it did. */
  readonly tryServe: () => boolean;
  readonly onRetry: ((error: unknown) => void) | undefined;
  readonly reject: (error: unknown) => void;
}

/**
 * Issues the tokens of a rate limit that all processes share.
 *
 * A process reserves tokens in blocks. Each block is a ticket whose weight is the number of tokens, and the
 * ticket remains until `perMs` after its last token was used. Every token used in the last `perMs` is
 * therefore covered by an existing ticket. The weights of all admitted tickets add up to at most `max`, so
 * the limit holds. This requires the clocks of all processes to run at the same speed, but not to be
 * synchronized.
 *
 * This class queues the calls of one process and chooses the size of each block.
 */
export class TokenSupply {
  readonly #client: ClientContext;
  readonly #waitQueue: TokenWaitQueue;
  readonly #rate: Rate;
  readonly #waiters = new LinkedList<Waiter>();
  #isSupplying = false;
  /** True while the waiters have a ticket in etcd. */
  #isQueued = false;
  /** The maximum number of tokens to reserve ahead of demand. */
  readonly #share: number;
  /** Aborts when the block that is being reserved is no longer needed. */
  #unwanted = new Cancellation();
  #block: TokenBlock | undefined;
  /** The blocks whose tickets exist, unless `returnUnused` has handed them over. */
  readonly #blocks = new Set<TokenBlock>();
  /** The expected demand during the next block, estimated from the previous block. */
  #expected = 0;
  /** When the estimate expires. An occasional call would otherwise reserve tokens that it never uses. */
  #expectedUntil = 0;
  readonly #waitReason = (wait: Wait): string => {
    const { blockedUntil } = this.#waitQueue;
    const limit = `the rate limit of ${this.#rate.max} per ${this.#rate.perMs} ms`;
    if (blockedUntil === Infinity) return `${limit} is exhausted`;
    if (blockedUntil > wait.startedAt) return `${limit} was exhausted during the call`;
    return observedReason(this.#client)(wait);
  };

  constructor(client: ClientContext, rate: Rate, waitQueue: TokenWaitQueueSpec) {
    this.#client = client;
    this.#rate = rate;
    this.#share = Math.ceil(rate.max / parts);
    this.#waitQueue = new TokenWaitQueue(client, rate, waitQueue);
  }

  /**
   * Waits for tokens. Calls within this process are served in FIFO order. Across processes, blocks are
   * granted in FIFO order.
   *
   * @throws the abort reason of `wait`; AuthError
   */
  async take(count: number, wait: Wait): Promise<void> {
    wait.ended.throwIfAborted();
    if (this.takeReserved(count)) return;
    await this.#enqueue({ count, wait, onRetry: undefined }, () => this.#use(count));
  }

  /** Explains why a call that does not wait got no tokens. @param limit names the rate limit */
  describeShortage(limit: string): string {
    const isExhausted = this.#waiters.isEmpty || this.#waitQueue.blockedUntil === Infinity;
    return isExhausted ? `${limit} is exhausted` : 'earlier calls in this process are waiting for tokens';
  }

  /** Takes tokens if that needs no request and no other call is waiting. */
  takeReserved(count: number): boolean {
    return this.#waiters.isEmpty && this.#use(count);
  }

  /**
   * Waits for one token like `take`, but leaves it to the caller to spend or refund it.
   *
   * @param onRetry called with each transient error
   * @param keep receives the token synchronously. Before a promise delivered it, the caller could reserve another
   */
  async reserve(wait: Wait, onRetry: Waiter['onRetry'], keep: (token: ReservedToken) => void): Promise<void> {
    wait.ended.throwIfAborted();
    await this.#enqueue({ count: 1, wait, onRetry }, () => {
      const token = this.#block?.reserve();
      if (token) keep(token);
      return token !== undefined;
    });
  }

  /** Reserves one token if that needs no request and no other call is waiting. */
  tryReserve(): ReservedToken | undefined {
    return this.#waiters.isEmpty ? this.#block?.reserve() : undefined;
  }

  /** Queues a call until `attempt` returns true. */
  #enqueue(
    { count, wait, onRetry }: Pick<Waiter, 'count' | 'wait' | 'onRetry'>,
    attempt: () => boolean,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        forget();
        this.#waiters.remove(link);
      };
      const link = this.#waiters.add({
        count,
        wait,
        onRetry,
        tryServe: () => {
          if (!attempt()) return false;
          leave();
          resolve();
          return true;
        },
        reject: (error) => {
          leave();
          reject(error);
        },
      });
      const forget = whenAborted(wait.ended, () => {
        // An oversized block may take a long time to reserve, and only the first waiter needs it.
        const isOnlyForThisWaiter = this.#waiters.first === link.value && count > this.#share;
        this.#waiters.remove(link);
        if (this.#waiters.isEmpty || isOnlyForThisWaiter) this.#unwanted.abort(notWanted);
        reject(wait.ended.reason);
      });
      wait.setReason(this.#waitReason);
      if (!this.#isSupplying) void detached(() => this.#supply());
    });
  }

  /**
   * Takes tokens without queuing. If too few are free, it only reads. Calls should not overlap, because they
   * would compete for blocks.
   *
   * @param wanted the tokens that this call and the calls right behind it need
   * @returns false if the rate limit is exhausted or other callers are waiting
   * @throws the abort reason of `wait`, and the same errors as `createTicket`
   */
  tryTake(count: number, wanted: number, wait: Wait): Promise<boolean> {
    return this.#withoutQueuing({ count, wanted, wait }, () => this.#use(count));
  }

  /** Like `tryTake` for one token, but leaves it to the caller to spend or refund it. */
  async reserveIfFree(wait: Wait): Promise<ReservedToken | undefined> {
    let token: ReservedToken | undefined;
    const reserve = (): boolean => {
      token = this.#block?.reserve();
      return token !== undefined;
    };
    await this.#withoutQueuing({ count: 1, wanted: 1, wait }, reserve);
    return token;
  }

  /**
   * Returns the tokens that were reserved ahead of demand, because another rate has replaced this one. Also
   * records the age of the used tokens, so that a shorter window does not wait for those that have left it.
   */
  returnUnused(): void {
    for (const block of this.#blocks) block.handOver();
    this.#blocks.clear();
  }

  /** @param take takes the tokens from the current block, and returns false if it has too few */
  async #withoutQueuing(
    { count, wanted, wait }: Pick<Waiter, 'count' | 'wait'> & { readonly wanted: number },
    take: () => boolean,
  ): Promise<boolean> {
    const waitQueue = this.#waitQueue;
    for (let conflicts = 0; ;) {
      wait.ended.throwIfAborted();
      // Local waiters may only be waiting for etcd, and an outage must not look like an exhausted limit.
      if (!this.#waiters.isEmpty && !this.#isQueued) await wait.race(waitQueue.refresh());
      if (!this.#waiters.isEmpty) return false;
      if (take()) return true;
      if (waitQueue.free < count) await wait.race(waitQueue.refresh());
      if (waitQueue.free + (this.#block?.left ?? 0) < count) return false;
      if (this.#block) {
        await wait.race(this.#block.giveUp());
        continue;
      }
      // The fewer tokens are free, the more likely it is that surplus tokens are missed by another process.
      const ahead = Math.min(this.#expectedDemand(), Math.ceil(waitQueue.free / parts));
      const size = Math.max(count, ahead, Math.min(wanted, waitQueue.free));
      const strategy = conflicts < maxConflicts ? 'if unchanged' : 'regardless';
      const taking = this.#client.store.throttle.run({ signal: wait.ended }, () =>
        waitQueue.tryTake(size, strategy, wait.ended),
      );
      const ticket = await wait.race(taking).catch((error: unknown) => {
        taking.then((late) => late?.remove()).catch(() => {});
        throw error;
      });
      if (ticket) this.#startBlock(ticket);
      else conflicts++;
      if (ticket && take()) return true;
    }
  }

  /** Serves waiters in order until none is left. Never rejects. */
  async #supply(): Promise<void> {
    this.#isSupplying = true;
    const keepAlive = keepAliveWhileWaiting(this.#client.store);
    let failures = 0;
    for (let next = this.#waiters.first; next; next = this.#waiters.first) {
      if (next.tryServe()) continue;
      if (this.#unwanted.aborted) this.#unwanted = new Cancellation();
      try {
        await this.#takeBlock(next.count, this.#unwanted);
        failures = 0;
      } catch (error) {
        if (error === notWanted) continue;
        failures++;
        await this.#onError(error, failures);
      }
    }
    keepAlive.cancel();
    this.#isSupplying = false;
  }

  async #onError(error: unknown, failures: number): Promise<void> {
    const { runtime } = this.#client;
    if (!isTransient(this.#client, error, 'CONFLICT', 'NOT_FOUND')) {
      this.#waiters.forEach(({ reject }) => reject(error));
      return;
    }
    this.#waiters.forEach(({ wait, onRetry }) => {
      wait.setReason(String(error));
      onRetry?.(error);
    });
    const retryDelayMs = backoffMs(runtime, failures, defaultBackoff);
    await sleep(runtime, retryDelayMs, { signal: this.#unwanted }).catch(() => {});
  }

  async #takeBlock(atLeast: number, signal: Cancellation): Promise<void> {
    let wanted = 0;
    this.#waiters.forEach(({ count }) => {
      wanted += count;
    });
    void this.#block?.giveUp();
    const size = Math.max(atLeast, Math.min(this.#share, Math.max(wanted, this.#expectedDemand())));
    const onQueued = (): void => {
      this.#isQueued = true;
      // Replace any earlier transient error.
      this.#waiters.forEach(({ wait }) => wait.setReason(this.#waitReason));
    };
    try {
      this.#startBlock(await this.#waitQueue.take({ weight: size, minWeight: atLeast }, signal, onQueued));
    } finally {
      this.#isQueued = false;
    }
  }

  #startBlock(ticket: KeptTicket): void {
    void this.#block?.giveUp();
    const { perMs } = this.#rate;
    const { isSaturated, blockCount } = this.#waitQueue;
    const useMs = isSaturated ? saturatedUseMs(perMs, blockCount) : perMs / parts;
    const estimateMs = isSaturated ? useMs : Math.max(minEstimateMs, useMs);
    const onEnded = (demand: number): void => {
      this.#block = undefined;
      this.#expected = demand;
      this.#expectedUntil = this.#client.runtime.now() + estimateMs;
    };
    const onRemoved = (block: TokenBlock): void => void this.#blocks.delete(block);
    this.#block = new TokenBlock(this.#client, ticket, { perMs, useMs, onEnded, onRemoved });
    this.#blocks.add(this.#block);
  }

  #use(count: number): boolean {
    return this.#block?.use(count) ?? false;
  }

  #expectedDemand(): number {
    return this.#client.runtime.now() <= this.#expectedUntil ? this.#expected : 0;
  }
}

/**
 * Returns how long a block issues tokens while the limit is saturated. All its tokens return one window after
 * the last was used, so this time is lost from the rate. It is 2% of the window, but long enough for a few
 * requests. Short blocks are small, so it grows with the number of blocks to keep the wait queue short.
 */
function saturatedUseMs(perMs: number, blockCount: number): number {
  const fraction = Math.max(0.02, blockCount / 4_000);
  return Math.min(perMs / parts, Math.max(20, perMs * fraction));
}

const notWanted = new Error('this block of tokens is no longer needed');
