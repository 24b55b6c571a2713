import { type Batched, Batcher } from '../../base/batcher.js';
import { whenAborted } from '../../base/cancellation.js';
import type { Wait } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { withBacklogTimeout } from '../../core/context/with-store-timeout.js';
import { withWait } from '../../core/context/with-wait.js';
import { type CounterChange, type Result, resultsOf, updateOf } from './change.js';
import type { StoredNumber } from './stored-number.js';

type Calls = readonly Batched<CounterChange, Result>[];

/** Applies the changes of one counter in call order, with one transaction for all that are pending. */
export class CounterWriter {
  readonly stored: StoredNumber;
  readonly #client: ClientContext;
  readonly #batcher = new Batcher<CounterChange, Result>((calls) => this.#serve(calls));

  constructor(client: ClientContext, stored: StoredNumber) {
    this.#client = client;
    this.stored = stored;
  }

  /** @returns the value after the change, or undefined if it would overflow or its comparison failed */
  write(change: CounterChange, signal?: AbortSignal): Promise<Result> {
    const { key, title } = this.stored;
    const call = { key, what: `${title}: ${change.kind}`, signal };
    return withBacklogTimeout(this.#client, call, (wait) => this.#batcher.add(change, wait));
  }

  /** A `set` must succeed even if the stored value is unreadable, so the calls before it commit separately. */
  async #serve(calls: Calls): Promise<void> {
    const firstSet = calls.findIndex(({ input }) => input.kind === 'set');
    if (firstSet <= 0) return this.#commit(calls);
    await this.#commit(calls.slice(0, firstSet));
    await this.#commit(calls.slice(firstSet));
  }

  /** Settles the calls, and never rejects. */
  async #commit(batch: Calls): Promise<void> {
    for (const { wait, reject } of batch) if (wait.ended.aborted) reject(wait.ended.reason);
    const calls = batch.filter(({ wait }) => !wait.ended.aborted);
    if (calls.length === 0) return;
    const { stored } = this;
    const changes = calls.map(({ input }) => input);
    const kind = changes[0]?.kind;
    try {
      const before = await withWait(this.#client, {}, stored.title, async (wait) => {
        share(wait, calls);
        const fromZero = kind === 'set' && updateOf(changes, 0n); // does not depend on the stored value
        if (!fromZero) return stored.update((value) => updateOf(changes, value), wait);
        await stored.overwrite(fromZero.amount, wait);
        return 0n;
      });
      const results = resultsOf(changes, before);
      calls.forEach(({ resolve }, i) => resolve(results[i]));
    } catch (error) {
      for (const { reject, wait } of calls) reject(error === allAborted ? wait.ended.reason : error);
    }
  }
}

const allAborted = new Error('every call in the transaction has timed out or was aborted');

/**
 * Aborts a shared transaction only when no caller wants it anymore. Until then, a call that was aborted gets
 * the outcome of the transaction.
 */
function share(wait: Wait, calls: Calls): void {
  let wanted = calls.length;
  const onAbort = (): void => {
    if (--wanted === 0) wait.ended.abort(allAborted);
  };
  const waitReason = (): string => wait.describe();
  for (const call of calls) {
    call.wait.waitReason = waitReason;
    whenAborted(call.wait.ended, onAbort);
  }
}
