import { whenAborted } from '../../base/cancellation.js';
import { invariant } from '../../base/invariant.js';
import type { Timer } from '../../base/runtime.js';
import type { ClientContext } from '../context/client-context.js';
import type { KeptTicket, Usage } from './kept-ticket.js';
import { Stopwatch } from './stopwatch.js';

/** A token that is set aside. It expires after at least a fifth of the window, normally a second more. */
export interface ReservedToken {
  /** Checks whether the token can still be spent. */
  isValid(): boolean;
  /** Uses the token, whose window starts now. Call it only if `isValid()` has just returned true. */
  spend(): void;
  /** Returns the token, unless it was spent. Idempotent. */
  refund(): void;
}

export interface BlockOptions {
  readonly perMs: number;
  /** How long the block issues tokens. At most a fifth of the window. */
  readonly useMs: number;
  /** Called when the block stops issuing tokens, with the expected demand for the next block. */
  readonly onEnded: (demand: number) => void;
  /** Called when the block's tokens have left the window. */
  readonly onRemoved: (block: TokenBlock) => void;
}

/**
 * The tokens that this process has reserved with one ticket. A block passes through three phases:
 *
 * 1. `issuing`, for at most a fifth of the window.
 * 2. `ended`, while reserved tokens are neither spent nor refunded.
 * 3. `retired`. The unused tokens are returned, and the ticket is removed one window after the last use.
 */
export class TokenBlock {
  readonly #client: ClientContext;
  readonly #ticket: KeptTicket;
  readonly #options: BlockOptions;
  readonly #age: Stopwatch;
  /** How long the tokens may be issued. */
  readonly #useMs: number;
  /** How long a reserved token may be spent, so that the ticket lasts for `perMs` afterward. */
  readonly #validMs: number;
  #phase: 'issuing' | 'ended' | 'retired' = 'issuing';
  /** The number of tokens that are reserved, and neither spent nor refunded. */
  #reserved = 0;
  #used = 0;
  #usedAt = -Infinity;
  /** Starts the next phase. */
  #timer: Timer | undefined;
  #shrinking: Promise<void> | undefined;
  #forgetClosing: (() => void) | undefined;

  constructor(client: ClientContext, ticket: KeptTicket, options: BlockOptions) {
    this.#client = client;
    this.#ticket = ticket;
    this.#options = options;
    this.#age = new Stopwatch(client.runtime);
    this.#validMs = ticket.remainingMs() - options.perMs;
    this.#useMs = Math.min(options.useMs, this.#validMs);
    this.#after(this.#useMs, () => this.#end(this.#issued));
    this.#forgetClosing = whenAborted(client.closing, () => this.#close());
  }

  /** The number of tokens that the block can issue now. */
  get left(): number {
    const isIssuing = this.#phase === 'issuing' && this.#age.elapsedMs() <= this.#useMs;
    return isIssuing ? this.#ticket.weight - this.#issued : 0;
  }

  get #issued(): number {
    return this.#used + this.#reserved;
  }

  /** @returns false if too few tokens are left */
  use(count: number): boolean {
    if (this.left < count) return false;
    this.#recordUse(count);
    this.#endIfExhausted();
    return true;
  }

  /** @returns undefined if no token is left */
  reserve(): ReservedToken | undefined {
    if (this.left < 1) return undefined;
    this.#reserved++;
    this.#endIfExhausted();
    let isOpen = true;
    const close = (isSpent: boolean): void => {
      if (!isOpen) return;
      isOpen = false;
      if (isSpent) this.#recordUse(1);
      this.#reserved--;
      if (this.#reserved > 0) return;
      if (this.#phase === 'ended') this.#retire();
      else if (this.#used === 0) this.#end(0); // other processes may need the whole block
    };
    return {
      isValid: () => isOpen && this.#phase !== 'retired' && this.#age.elapsedMs() <= this.#validMs,
      spend: () => {
        invariant?.(isOpen && this.#phase !== 'retired', 'a token is spent once, before its block retires');
        close(true);
      },
      refund: () => close(false),
    };
  }

  /**
   * Stops issuing tokens, because a call needs more than are left. Reserved tokens stay valid.
   *
   * @returns a promise that resolves when the unused tokens have been returned, if no token is reserved
   */
  async giveUp(): Promise<void> {
    this.#end(this.left > 0 ? 2 * this.#issued : this.#issued);
    await this.#shrinking;
  }

  /** Stops issuing tokens, and records in the ticket how long ago the last one was used. */
  handOver(): void {
    if (this.#phase !== 'retired') return this.#end(0);
    const usage = this.#usage();
    if (usage) void this.#ticket.shrink(usage);
  }

  #recordUse(count: number): void {
    this.#used += count;
    this.#usedAt = this.#client.runtime.now();
  }

  #endIfExhausted(): void {
    invariant?.(this.#issued <= this.#ticket.weight, 'a block issues only the tokens of its ticket');
    if (this.#issued === this.#ticket.weight) this.#end(2 * this.#issued);
  }

  #end(demand: number): void {
    if (this.#phase !== 'issuing') return;
    this.#phase = 'ended';
    this.#options.onEnded(demand);
    if (this.#reserved === 0) this.#retire();
    else this.#after(this.#validMs - this.#age.elapsedMs(), () => this.#retire());
  }

  #retire(): void {
    this.#phase = 'retired';
    const usage = this.#usage();
    if (!usage) return this.#remove();
    if (usage.weight < this.#ticket.weight) this.#shrinking = this.#ticket.shrink(usage);
    this.#after(usage.keepMs, () => this.#remove());
  }

  #remove(): void {
    this.#timer?.cancel();
    this.#forgetClosing?.();
    this.#ticket.remove();
    this.#options.onRemoved(this);
  }

  #close(): void {
    this.#phase = 'retired';
    this.#timer?.cancel();
    const usage = this.#usage();
    if (!usage) return this.#remove();
    // Without a session, etcd is probably unreachable, and `close` should not wait for it.
    if (this.#client.openSession) void this.#client.track(this.#ticket.leaveBehind(usage));
  }

  /** @returns undefined if no token was used within the last window */
  #usage(): Usage | undefined {
    const keepMs = this.#usedAt + this.#options.perMs - this.#client.runtime.now();
    return keepMs > 0 ? { weight: this.#used, keepMs } : undefined;
  }

  #after(delayMs: number, act: () => void): void {
    this.#timer?.cancel();
    this.#timer = this.#client.runtime.setTimer(Math.max(0, delayMs), act, { background: true });
  }
}
