import { detached } from '../base/callback-context.js';
import { Cancellation, whenAborted } from '../base/cancellation.js';
import { raceSignal, type Wait } from '../base/wait.js';
import type { ClientContext } from '../core/context/client-context.js';
import { retry, whileUnavailable } from '../store/request/retry.js';

interface AtRevision {
  readonly revision: bigint;
}

/** A wait for the next state that ends the wait of every caller with the same `id`. */
export interface SharedWait<State> {
  readonly id: string;
  /** The state that the caller has seen. */
  readonly known: State;
  /** Waits for that next state after `known`, and reports the states before it to `onProgress`. */
  readonly watch: (signal: AbortSignal, onProgress: (state: State) => void) => Promise<State>;
  /** Returns the wait reason for a timeout message. */
  readonly describe: (state: State) => string;
}

/**
 * The waiters of one client at one gate or latch. There may be thousands, so they share
 * their reads, and a change costs the same however many of them there are.
 */
export class SharedWaits<State extends AtRevision> {
  readonly #client: ClientContext;
  readonly #key: string;
  readonly #watchers = new Map<string, SharedWatcher<State>>();
  /** A read that is about to be sent. */
  #pendingRead: Promise<State> | undefined;

  /** @param key the key under which the writes are ordered; see `CallOrder` */
  constructor(client: ClientContext, key: string) {
    this.#client = client;
    this.#key = key;
  }

  /**
   * Reads the current state once the earlier exclusive calls have settled. Calls in the same event
   * loop turn share one request. Keeps trying while etcd is unavailable.
   *
   * @throws the abort reason of `wait`; AuthError
   */
  async read(read: () => Promise<State>, { ended: signal }: Wait): Promise<State> {
    const { callOrder, runtime } = this.#client;
    await callOrder.afterExclusive(this.#key, signal);
    return retry(runtime, () => raceSignal(this.#readSoon(read), signal), whileUnavailable(signal));
  }

  /**
   * Resolves with the result of `watch`, which may have been started by another caller.
   *
   * @throws the timeout error of `wait` if it does not allow waiting; its abort reason; any error from
   *   `watch`
   */
  async next(shared: SharedWait<State>, wait: Wait): Promise<State> {
    const { known, describe } = shared;
    wait.setReason(() => describe(known));
    if (wait.immediate) throw wait.timeout();
    while (true) {
      wait.ended.throwIfAborted();
      const watcher = this.#watcherFor(shared);
      wait.setReason(() => describe(watcher.latest.revision > known.revision ? watcher.latest : known));
      const state = await watcher.join(wait.ended);
      // A watcher that started earlier may end with a state that precedes this call.
      if (watcher.since === known.revision || state.revision > known.revision) return state;
    }
  }

  #readSoon(read: () => Promise<State>): Promise<State> {
    const { runtime } = this.#client;
    if (!runtime.afterArrivals) return read();
    this.#pendingRead ??= new Promise<State>((resolve) =>
      runtime.afterArrivals?.(() => {
        this.#pendingRead = undefined;
        resolve(read());
      }),
    );
    return this.#pendingRead;
  }

  #watcherFor(shared: SharedWait<State>): SharedWatcher<State> {
    const { id, known } = shared;
    const running = this.#watchers.get(id);
    // A watcher that started later would miss the revisions in between.
    if (running && running.since <= known.revision) return running;
    const watcher = new SharedWatcher(shared, () => {
      if (this.#watchers.get(id) === watcher) this.#watchers.delete(id);
    });
    this.#watchers.set(id, watcher);
    return watcher;
  }
}

/** One call of `watch`, which runs until it settles or its last waiter leaves. */
class SharedWatcher<State extends AtRevision> {
  readonly since: bigint;
  latest: State;
  readonly #waiters = new Set<(result: Promise<State>) => void>();
  readonly #stop = new Cancellation();
  readonly #onEnd: () => void;

  constructor({ known, watch }: SharedWait<State>, onEnd: () => void) {
    this.since = known.revision;
    this.latest = known;
    this.#onEnd = onEnd;
    const result = detached(() =>
      watch(this.#stop.signal, (state) => {
        this.latest = state;
      }),
    );
    const end = (): void => {
      onEnd();
      for (const resolve of this.#waiters) resolve(result);
    };
    result.then(end, end);
  }

  /** @param signal must belong to this call alone */
  join(signal: Cancellation): Promise<State> {
    return new Promise((resolve, reject) => {
      this.#waiters.add(resolve);
      whenAborted(signal, () => {
        reject(signal.reason);
        this.#waiters.delete(resolve);
        if (this.#waiters.size > 0) return;
        this.#onEnd();
        this.#stop.abort(signal.reason);
      });
    });
  }
}
