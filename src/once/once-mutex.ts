import type { WaitOptions } from '../base/wait.js';
import type { ClientContext } from '../core/context/client-context.js';
import { Acquirer, type AcquirerOptions } from '../core/hold/acquirer.js';
import { Hold } from '../core/hold/hold.js';
import { lockObservers } from '../core/hold/lock-observer.js';
import { waitQueueOf } from '../core/wait-queue/kinds.js';
import { exclusive } from '../core/wait-queue/ticket-spec.js';
import type { WaitQueue } from '../core/wait-queue/wait-queue.js';
import type { Watch } from '../store/watch/watch.js';

interface RunOptions extends WaitOptions {
  /** Runs under the hold before the callback, which does not start if this rejects. */
  readonly precondition?: (() => Promise<void>) | undefined;
}

/** The mutex under which a result is written and deleted. In etcd, it is an ordinary mutex. */
export class OnceMutex {
  readonly #acquirer: Acquirer;
  readonly #waitQueue: WaitQueue;

  constructor(client: ClientContext, name: string, options: Pick<AcquirerOptions, 'title' | 'onWait'>) {
    this.#waitQueue = waitQueueOf(client.namespace, 'mutex', name);
    this.#acquirer = new Acquirer(client, {
      ...options,
      waitQueues: [this.#waitQueue],
      queuesLocally: 'until released',
      isApplicationLock: true,
    });
  }

  /** Reports a call that would wait for the mutex if it came before the result was stored. */
  static mayWait({ runtime, namespace }: ClientContext, name: string): void {
    lockObservers.get(runtime)?.mayWait([waitQueueOf(namespace, 'mutex', name)], exclusive, runtime);
  }

  /**
   * Like `Mutex.run`, for a callback that ends with a guarded write. That write proves that the hold lasted,
   * so a failed release does not fail the call.
   */
  async run<T>(callback: (hold: Hold) => Promise<T>, { precondition, ...options }: RunOptions): Promise<T> {
    const acquire = (): Promise<Hold> => this.#acquire(options, precondition);
    let running: Promise<T> | undefined;
    try {
      return await this.#acquirer.run(acquire, (hold) => (running = callback(hold)), options);
    } catch (error) {
      if (running) return running;
      throw error;
    }
  }

  /** Reports the current revision, and the revision of each later ticket. Best effort. */
  watchArrivals(onRevision: (revision: bigint) => void): Watch {
    const listener = { created: onRevision, events: onRevision, ended: (): void => {} };
    return this.#acquirer.client.store.listen(this.#waitQueue.range, { exclude: ['delete'] }, listener);
  }

  async #acquire(options: WaitOptions, precondition: RunOptions['precondition']): Promise<Hold> {
    const hold = await this.#acquirer.acquire(exclusive, options, (grant) => new Hold(grant));
    try {
      await precondition?.();
      return hold;
    } catch (error) {
      // The caller may have timed out, so it does not wait for the release.
      void this.#acquirer.client.track(hold[Symbol.asyncDispose]());
      throw error;
    }
  }
}
