import type { Scope, StoredLimits } from '../limits/stored-limits.js';
import { pauseLeaseMs, type Timing, withWholeBlocks } from './bounds.js';
import type { ScopeView } from './may-start.js';

interface Conditions extends Timing {
  readonly wallStart: number;
  readonly isListed?: boolean;
}

/** The limits of a queue and its groups during a replay, including the times by which they may end late. */
export class CurrentLimits {
  readonly #stored: StoredLimits;
  readonly #timing: Conditions;
  readonly #starts = new Map<Scope, number[]>();
  readonly #disturbances: { readonly from: number; readonly to: number }[] = [];
  readonly #views = new Map<Scope, ScopeView>();
  #revision = 0;

  constructor(stored: StoredLimits, timing: Conditions) {
    this.#stored = stored;
    this.#timing = timing;
  }

  advanceTo(revision: number): void {
    this.#revision = revision;
    this.#views.clear();
  }

  recordStart(scope: Scope, at: number): void {
    this.#starts.set(scope, [...(this.#starts.get(scope) ?? []), at]);
    this.#views.clear();
  }

  /** Forgets a start of `recordStart`, whose job has not used it. */
  refundStart(scope: Scope, at: number): void {
    const starts = this.#starts.get(scope) ?? [];
    this.#starts.set(scope, starts.toSpliced(starts.indexOf(at), 1));
    this.#views.clear();
  }

  /** A disturbance also delays the watch events that are in flight. */
  recordDisturbance(at: number, recoveredAt: number): void {
    this.#disturbances.push({ from: at - this.#timing.roundTripMs, to: recoveredAt });
    this.#views.clear();
  }

  of(scope: Scope): ScopeView {
    const view = this.#views.get(scope) ?? this.#viewOf(scope);
    this.#views.set(scope, view);
    return view;
  }

  #viewOf(scope: Scope): ScopeView {
    const { concurrency, rate, pause } = this.#stored.at(scope, this.#revision);
    const hasTickets = scope === undefined && !this.#timing.isListed;
    const starts = (rate && this.#starts.get(scope)?.slice(-rate.max)) ?? [];
    return {
      concurrency,
      rate: rate && hasTickets ? withWholeBlocks(rate) : rate,
      pausedUntil: pause && pause.until + (this.#seenBy(pause.at) > pause.at ? pauseLeaseMs : 0),
      starts: starts.map((at) => this.#timing.wallStart + (hasTickets ? at : this.#seenBy(at))),
    };
  }

  /** Returns the time by which the limit keeper or the dispatcher has seen a write. */
  #seenBy(writtenAt: number): number {
    return this.#disturbances.reduce((at, { from, to }) => (from <= at && at < to ? to : at), writtenAt);
  }
}
