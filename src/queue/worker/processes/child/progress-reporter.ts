import type { Runtime } from '../../../../base/runtime.js';

const maxUnanswered = 100;
/** Between two reports beyond those. */
const intervalMs = 100;

interface Report<T> {
  value: T;
  readonly done: Promise<void>;
  readonly settleAs: (sent: Promise<void>) => void;
}

/**
 * Merges reports of progress that come faster than they are answered: each is a write, and takes memory in both processes until then.
 *
 * Rejected: one at a time. A loop that computes sees no answer, so it would report only once.
 */
export class ProgressReporter<T> {
  readonly #clock: Pick<Runtime, 'now'>;
  readonly #send: (value: T) => Promise<void>;
  #unanswered = 0;
  #sentAt = -Infinity;
  #next: Report<T> | undefined;

  constructor(clock: Pick<Runtime, 'now'>, send: (value: T) => Promise<void>) {
    this.#clock = clock;
    this.#send = send;
  }

  /** Resolves when this value or a later one is stored. */
  report(value: T): Promise<void> {
    const next = (this.#next ??= reportOf(value));
    next.value = value;
    this.#sendIfDue();
    return next.done;
  }

  #sendIfDue(): void {
    const next = this.#next;
    const now = this.#clock.now();
    if (!next || (this.#unanswered >= maxUnanswered && now - this.#sentAt < intervalMs)) return;
    this.#next = undefined;
    this.#sentAt = now;
    this.#unanswered++;
    next.settleAs(
      this.#send(next.value).finally(() => {
        this.#unanswered--;
        this.#sendIfDue();
      }),
    );
  }
}

function reportOf<T>(value: T): Report<T> {
  let settleAs: Report<T>['settleAs'] = () => {};
  const done = new Promise<void>((resolve) => (settleAs = resolve));
  done.catch(() => {}); // a loop that computes does not await it, and the refusal may come during the next job
  return { value, done, settleAs };
}
