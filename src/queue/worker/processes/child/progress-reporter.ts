import type { Runtime } from '../../../../base/runtime.js';

const maxInFlight = 100;
/** The minimum interval between reports once `maxInFlight` is reached. */
const intervalMs = 100;

interface Report<T> {
  value: T;
  readonly done: Promise<void>;
  readonly resolveWith: (sent: Promise<void>) => void;
}

/**
 * Coalesces the reports that a child sends faster than its parent responds, because each takes memory in both
 * processes until then.
 *
 * Alternative not chosen: one report at a time. A CPU-bound loop never sees a response, so it would report once.
 */
export class ProgressReporter<T> {
  readonly #clock: Pick<Runtime, 'now'>;
  readonly #send: (value: T) => Promise<void>;
  #inFlight = 0;
  #sentAt = -Infinity;
  #next: Report<T> | undefined;

  constructor(clock: Pick<Runtime, 'now'>, send: (value: T) => Promise<void>) {
    this.#clock = clock;
    this.#send = send;
  }

  /** Resolves when this value or a later one is stored. */
  report(value: T): Promise<void> {
    this.#next ??= reportOf(value);
    const next = this.#next;
    next.value = value;
    this.#sendIfDue();
    return next.done;
  }

  #sendIfDue(): void {
    if (this.#inFlight < maxInFlight || this.#clock.now() - this.#sentAt >= intervalMs) this.flush();
  }

  /** Sends the report that is held back, if any. */
  flush(): void {
    const next = this.#next;
    if (!next) return;
    this.#next = undefined;
    this.#sentAt = this.#clock.now();
    this.#inFlight++;
    next.resolveWith(
      this.#send(next.value).finally(() => {
        this.#inFlight--;
        this.#sendIfDue();
      }),
    );
  }
}

function reportOf<T>(value: T): Report<T> {
  const { promise: done, resolve: resolveWith }: PromiseWithResolvers<void> = Promise.withResolvers();
  done.catch(() => {}); // a CPU-bound loop does not await it, and it may reject during the next job
  return { value, done, resolveWith };
}
