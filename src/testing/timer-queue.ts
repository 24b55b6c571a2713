import { countWhile } from '../base/collections.js';

export interface QueuedTimer {
  readonly at: number;
  readonly sequence: number;
  readonly callback: () => void;
}

/** A queue of timers in firing order: by due time, then by creation order. */
export class TimerQueue {
  /** Sorted so that the next timer is the last element, which is cheap to remove. */
  readonly #timers: QueuedTimer[] = [];
  #lastSequence = 0;

  get first(): QueuedTimer | undefined {
    return this.#timers.at(-1);
  }

  add(at: number, callback: () => void): QueuedTimer {
    this.#lastSequence++;
    const timer = { at, sequence: this.#lastSequence, callback };
    this.#timers.splice(this.#indexOf(timer), 0, timer);
    return timer;
  }

  /** Removes a timer. Does nothing if it was already removed. */
  remove(timer: QueuedTimer): void {
    const index = this.#indexOf(timer);
    if (this.#timers[index] === timer) this.#timers.splice(index, 1);
  }

  /** Removes and returns the next timer if it is due by `end`. */
  takeDue(end: number): QueuedTimer | undefined {
    return this.first !== undefined && this.first.at <= end ? this.#timers.pop() : undefined;
  }

  /**
   * Returns the timer's index or insertion point, which is the first position whose timer does not fire after
   * it.
   */
  #indexOf(timer: QueuedTimer): number {
    return countWhile(this.#timers, (other) => firesAfter(other, timer));
  }
}

function firesAfter(a: QueuedTimer, b: QueuedTimer): boolean {
  return a.at === b.at ? a.sequence > b.sequence : a.at > b.at;
}
