import { ClosedError, isConclaveError } from '../../../base/errors.js';
import { sessionKey } from '../../../base/keys.js';
import { isoTime, type Runtime, sleep, type Timer } from '../../../base/runtime.js';
import { raceSignal, settledWithin } from '../../../base/wait.js';
import { isAwaitingCredentials, isDenied } from '../../../store/request/rejections.js';
import type { Store } from '../../../store/store.js';
import { FirstSeen } from '../../../base/first-seen.js';
import { readEtcdState, unconfirmed, unknownEtcd } from '../etcd-members.js';
import type { Histories } from '../history.js';
import { type Snapshot, snapshotOf } from '../snapshot.js';
import { predecodeMembers } from '../resources/groups.js';
import { predecodeWaitQueues } from '../resources/wait-queues.js';
import { Namespaces, type NamespaceScope } from './namespaces.js';

/** The polling intervals for the data that is not watched. */
const countEveryMs = 1_000;
const indexEveryMs = 2_000;
const discoverEveryMs = 5_000;
const membersEveryMs = 10_000;
/** A slow etcd is polled less often, so that each kind of poll takes at most this share of the time. */
export const maxDutyCycle = 0.05;
const healthCheckEveryMs = 1_000;
const healthCheckTimeoutMs = 3_000;
/** Readers wait this long for the initial load. They then get partial data, and a problem that says so. */
const initialLoadMs = 20_000;
/** The minimum interval between snapshots. */
const notifyEveryMs = 250;

/** The contents of etcd, kept current until `close`. All readers share one cache. */
export class Cache {
  readonly #store: Store;
  readonly #runtime: Runtime;
  readonly #closing = new AbortController();
  readonly #namespaces: Namespaces;
  readonly #histories: Histories;
  /** A key that never exists. */
  readonly #healthCheckKey: string;
  readonly #listeners = new Set<() => void>();
  readonly #firstSeen = new FirstSeen();
  #isLoaded = false;
  #etcd = unknownEtcd;
  /** Aborts when etcd stops or resumes responding, which outdates the status of the members. */
  #etcdOutdated = new AbortController();
  #revision = 0n;
  #respondedAt: number;
  /** The reason why the latest health check failed. */
  #error: Error | undefined;
  #snapshot: Snapshot | undefined;
  #notifiedAt = -Infinity;
  #notification: Timer | undefined;

  /** @param histories receives the job counts, and outlives the cache */
  static open(store: Store, scope: NamespaceScope, histories: Histories): Cache {
    const cache = new Cache(store, scope, histories);
    void cache.#start();
    return cache;
  }

  private constructor(store: Store, scope: NamespaceScope, histories: Histories) {
    this.#store = store;
    this.#runtime = store.runtime;
    this.#histories = histories;
    this.#namespaces = new Namespaces(store, scope, {
      onChange: () => this.#changed(),
      signal: this.#closing.signal,
    });
    this.#healthCheckKey = sessionKey(scope.namespaces?.[0] ?? scope.own, 0n);
    this.#respondedAt = this.#runtime.wallNow();
  }

  /**
   * Waits for the initial load unless etcd is unavailable, because partial data would show held locks as free.
   *
   * @throws AuthError if the user may read nothing, or fixed credentials are rejected; ClosedError
   */
  async snapshot(): Promise<Snapshot> {
    const { signal } = this.#closing;
    while (!this.#isLoaded && this.#error === undefined) await this.#nextChange(signal);
    signal.throwIfAborted();
    this.#namespaces.throwIfDenied();
    const error = this.#error;
    if (isConclaveError(error, 'AUTH') && !isDenied(error) && !isAwaitingCredentials(error)) throw error;
    if (this.#snapshot) return this.#snapshot;
    // The first call starts the turn's clock. The second yields if creating the snapshot used up the turn, so
    // that the caller builds its view in a separate block.
    void this.#runtime.untilLoopTurns?.();
    const snapshot = this.#createSnapshot();
    this.#snapshot = snapshot;
    await this.#runtime.untilLoopTurns?.();
    return snapshot;
  }

  /** Resolves when a newer snapshot is available or the cache is closed. @throws the signal's reason */
  async outdated(snapshot: Snapshot, signal: AbortSignal): Promise<void> {
    if (snapshot === this.#snapshot) await this.#nextChange(signal);
  }

  close(reason: Error = new ClosedError('the overview is closed')): void {
    this.#closing.abort(reason);
    this.#etcdOutdated.abort();
    this.#notify();
  }

  /** Never rejects. */
  async #start(): Promise<void> {
    const { signal } = this.#closing;
    const members = this.#readMembers();
    void members.then(() => this.#pollMembers());
    await this.#repeat(() => this.#checkHealth().then(() => healthCheckEveryMs));
    while (this.#error !== undefined && !signal.aborted) await this.#nextChange(signal).catch(() => {});
    const all = Promise.all([members, this.#startPolling()]);
    await settledWithin(this.#runtime, raceSignal(all, signal), initialLoadMs);
    this.#isLoaded = true;
    this.#notify();
  }

  async #readMembers(): Promise<void> {
    this.#etcdOutdated = new AbortController();
    const state = await readEtcdState(this.#store, this.#etcd);
    this.#etcd = this.#etcdOutdated.signal.aborted ? unconfirmed(state, this.#error) : state;
    this.#changed();
  }

  async #pollMembers(): Promise<void> {
    for (;;) {
      const { signal } = this.#etcdOutdated;
      await sleep(this.#runtime, membersEveryMs, { background: true, signal }).catch(() => {});
      if (this.#closing.signal.aborted) return;
      await this.#readMembers();
    }
  }

  /** Resolves when everything has been read once. */
  async #startPolling(): Promise<void> {
    await this.#repeat(this.#paced(discoverEveryMs, () => this.#namespaces.discover()));
    await this.#repeat(this.#paced(countEveryMs, () => this.#countJobs()));
    await this.#repeat(this.#paced(indexEveryMs, () => this.#namespaces.index()));
    await this.#namespaces.ready();
    // A key that cannot be decoded fails the snapshot instead, where the error reaches the caller.
    for (const { cache } of this.#namespaces.shown)
      await Promise.allSettled([
        predecodeWaitQueues(cache, this.#runtime),
        predecodeMembers(cache, this.#runtime),
      ]);
  }

  async #countJobs(): Promise<void> {
    await this.#namespaces.countJobs();
    const queues = this.#namespaces.shown.flatMap((namespace) => namespace.queues);
    this.#histories.record(queues, this.#runtime.wallNow());
  }

  /**
   * Runs `work` until the cache closes, and resolves after the first run.
   *
   * @param work returns the delay before its next run, and never rejects
   */
  #repeat(work: () => Promise<number>): Promise<void> {
    const { signal } = this.#closing;
    return new Promise((resolve) => {
      const run = async (): Promise<void> => {
        while (!signal.aborted) {
          const delayMs = await work();
          this.#changed();
          resolve();
          await sleep(this.#runtime, delayMs, { background: true, signal }).catch(() => {});
        }
        resolve();
      };
      void run();
    });
  }

  /**
   * Skips `work` while etcd is unavailable, but not while it denies access, because only polling shows what a
   * changed role may read. `work` counts as slow only after two slow runs, so that no long delay follows an outage.
   */
  #paced(everyMs: number, work: () => Promise<void>): () => Promise<number> {
    let tookMs = 0;
    return async () => {
      const previousMs = tookMs;
      const startedAt = this.#runtime.now();
      if (this.#error === undefined || isDenied(this.#error)) await work();
      tookMs = this.#runtime.now() - startedAt;
      return Math.max(everyMs, Math.min(previousMs, tookMs) / maxDutyCycle);
    };
  }

  async #checkHealth(): Promise<void> {
    const options = { countOnly: true, timeoutMs: healthCheckTimeoutMs, signal: this.#closing.signal };
    try {
      this.#revision = (await this.#store.get(this.#healthCheckKey, options)).header.revision;
    } catch (error) {
      if (isConclaveError(error, 'CLOSED')) {
        this.close(error);
        return;
      }
      // A narrow role may never have covered this key. Open watches outlive a revoked role, so only the
      // polled data shows whether anything else is still readable.
      if (!isDenied(error) || (this.#revision > 0n && this.#namespaces.isPollingDenied)) {
        this.#setError(error instanceof Error ? error : new Error(String(error)));
        return;
      }
    }
    this.#setError(undefined);
    this.#respondedAt = this.#runtime.wallNow();
  }

  #setError(error: Error | undefined): void {
    if (!error !== !this.#error) {
      this.#etcd = unconfirmed(this.#etcd, error);
      this.#etcdOutdated.abort();
    }
    this.#error = error;
  }

  async #nextChange(signal: AbortSignal): Promise<void> {
    const { promise: change, resolve: listener }: PromiseWithResolvers<void> = Promise.withResolvers();
    this.#listeners.add(listener);
    await raceSignal(change, signal).finally(() => this.#listeners.delete(listener));
  }

  #changed(): void {
    if (this.#closing.signal.aborted || this.#notification) return;
    const waitMs = this.#notifiedAt + notifyEveryMs - this.#runtime.now();
    // A caller that waits for the first snapshot may have nothing else that keeps the process alive.
    const background = this.#isLoaded;
    if (waitMs <= 0) this.#notify();
    else this.#notification = this.#runtime.setTimer(waitMs, () => this.#notify(), { background });
  }

  #notify(): void {
    this.#notification?.cancel();
    this.#notification = undefined;
    this.#snapshot = undefined;
    this.#notifiedAt = this.#runtime.now();
    for (const listener of this.#listeners) listener();
  }

  #createSnapshot(): Snapshot {
    return snapshotOf({
      now: this.#runtime.wallNow(),
      revision: this.#revision,
      store: {
        isAnswering: this.#error === undefined,
        asOf: isoTime(this.#respondedAt),
        ...(this.#error !== undefined && { error: this.#error.message }),
        ...(isConclaveError(this.#error, 'AUTH') && { isRejected: true }),
        endpoints: this.#store.endpoints,
        ...this.#etcd,
      },
      namespaces: this.#namespaces.shown,
      unread: this.#namespaces.unread,
      firstSeen: this.#firstSeen,
    });
  }
}
