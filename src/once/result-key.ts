import { type Signal, whenAborted } from '../base/cancellation.js';
import { raceSignal } from '../base/wait.js';
import type { ClientContext } from '../core/context/client-context.js';
import { retry, whileUnavailable } from '../store/request/retry.js';
import type { KeySnapshot } from '../store/watch/key-source.js';
import type { WrittenResult } from './result.js';

interface Waiter {
  /** The revision up to which the waiter has seen the key. */
  since: bigint;
  readonly onResult: (written: WrittenResult) => void;
}

/**
 * The key of one result, as seen by the concurrent callers of one client. They share their reads and one
 * watch, and a result that reaches one of them reaches all.
 */
export class ResultKey {
  readonly #client: ClientContext;
  readonly #key: string;
  readonly #waiters = new Set<Waiter>();
  #lastRead: Promise<unknown> = Promise.resolve();
  /** The read that has not been sent yet. A read in flight is not shared, because it may predate a reset. */
  #nextRead: Promise<KeySnapshot> | undefined;

  constructor(client: ClientContext, key: string) {
    this.#client = client;
    this.#key = key;
  }

  /** Reads the key, and retries while etcd is unreachable. @throws the signal's reason; AuthError */
  read(signal: Signal): Promise<KeySnapshot> {
    return retry(this.#client.runtime, () => raceSignal(this.#shareRead(), signal), whileUnavailable(signal));
  }

  /**
   * Reports each result that is written after `known`, until `signal` aborts. `onResult` is called
   * synchronously, so that all waiters stop before any of them can pass the lock to the next.
   *
   * @throws the signal's reason; AuthError
   */
  async watch(known: KeySnapshot, onResult: Waiter['onResult'], signal: Signal): Promise<void> {
    const waiter = { since: known.revision, onResult };
    this.#waiters.add(waiter);
    whenAborted(signal, () => this.#waiters.delete(waiter));
    const onState = ({ kv }: KeySnapshot): void => {
      if (kv && kv.modRevision > known.revision) this.publish(kv);
    };
    await this.#client.views.keyView(this.#key).subscribe(known, onState, signal);
  }

  /** Passes a result to the callers that were waiting when it was written, even if their watch lags. */
  publish(written: WrittenResult): void {
    for (const waiter of this.#waiters) {
      if (written.modRevision <= waiter.since) continue;
      waiter.since = written.modRevision;
      waiter.onResult(written);
    }
  }

  #shareRead(): Promise<KeySnapshot> {
    this.#nextRead ??= this.#lastRead.then(async () => {
      this.#nextRead = undefined;
      const { header, kvs } = await this.#client.store.get(this.#key);
      return { revision: header.revision, kv: kvs[0] };
    });
    this.#lastRead = this.#nextRead.catch(() => {});
    return this.#nextRead;
  }
}
