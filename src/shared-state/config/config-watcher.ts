import { equalBytes, toBytes } from '../../base/bytes.js';
import { detached } from '../../base/callback-context.js';
import { allowManyListeners, whenAborted } from '../../base/cancellation.js';
import { ClosedError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { raceSignal, type WaitOptions } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { observedReason } from '../../core/context/observed-reason.js';
import { withWait } from '../../core/context/with-wait.js';
import { type KeyText, keyText } from '../../store/model/key-text.js';
import type { RangeLike } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { mirrorChanges, type RangeChange } from '../../store/read/mirror.js';
import { isAwaitingCredentials } from '../../store/request/rejections.js';
import { Broadcast } from './broadcast.js';
import { checkReadOptions, type ReadOptions } from './options.js';

/** The delay before retrying after a failure, such as a missing permission. */
const retryDelayMs = 5_000;

/** A state that has been processed. */
interface ProcessedState {
  readonly revision: bigint;
}

export interface ConfigWatcherSpec {
  /** The key or range to watch. */
  readonly target: RangeLike;
  /** The key or key prefix, for diagnostics. */
  readonly key: string;
  /** The name used in messages. */
  readonly title: string;
  /** Awaited before the first read. If it rejects, the watch does not start. */
  readonly prepare?: () => Promise<unknown>;
  /** Called with each change, one at a time. Must not reject. */
  readonly onChange: (change: RangeChange) => Promise<void>;
  /**
   * The broadcasts whose readers get the error when etcd cannot be read, and the reason when the watcher
   * closes.
   */
  readonly broadcasts: readonly Broadcast<object>[];
}

/** Watches a key or range from the first `ready` or `read` until `close`. All readers share one watch. */
export class ConfigWatcher {
  /** Aborts when the watcher closes. */
  readonly signal: AbortSignal;
  readonly #client: ClientContext;
  readonly #spec: ConfigWatcherSpec;
  /** Broadcasts each state after `onChange` has processed it. */
  readonly #states = new Broadcast<ProcessedState>(1);
  readonly #controller = new AbortController();
  #running: Promise<void> | undefined;
  #lastState: ProcessedState | undefined;
  /** The keys of the last observed state. */
  #kvs = new Map<KeyText, KeyValue>();
  /**
   * The `store.generation` in which the last state was observed. The generation changes when the etcd cluster
   * is re-created or restored from a snapshot.
   */
  #generation = 0;
  #confirmedAt = -Infinity;
  #isValidating = false;

  /** Performs no I/O. */
  constructor(client: ClientContext, spec: ConfigWatcherSpec) {
    this.#client = client;
    this.#spec = spec;
    this.signal = this.#controller.signal;
    allowManyListeners(this.signal); // every reader adds a listener, so many listeners are not a leak
  }

  /** The state that `onChange` processed last. */
  get lastState(): ProcessedState | undefined {
    return this.#lastState;
  }

  /**
   * Returns the key's mod revision in the last processed state, or 0n if the key did not exist or there is no
   * state yet.
   */
  modRevisionOf(key: string): bigint {
    return (this.#lastState && this.#kvs.get(keyText(toBytes(key)))?.modRevision) ?? 0n;
  }

  /** When the latest read that agreed with the processed state was sent, by the monotonic clock. */
  get confirmedAt(): number {
    return this.#confirmedAt;
  }

  /**
   * An upper bound on how long `lastState` has been out of date, in milliseconds. Infinity before the first state.
   */
  get staleMs(): number {
    return this.#client.runtime.now() - this.#confirmedAt;
  }

  /**
   * Starts the watch if necessary, and resolves once a state has been processed.
   *
   * @throws the error thrown by `prepare`; the error that prevents reading; WaitTimeoutError; the signal's
   *   reason; ClosedError; TypeError, RangeError
   */
  async ready(options: WaitOptions): Promise<void> {
    await withWait(this.#client, options, `${this.#spec.title}: ready`, async (wait) => {
      wait.setReason('the schema has not finished validating the fallback');
      await wait.race(this.#start());
      wait.setReason(() =>
        this.#isValidating ? 'the schema has not finished validating' : observedReason(this.#client)(wait),
      );
      const states = this.#states.read(wait.signal);
      await states.next();
      await states.return();
    });
  }

  /**
   * Starts the watch if necessary, and yields the items of the broadcast.
   *
   * @param verb the operation name used in messages
   * @throws the same errors as `ready`
   */
  async *read<T extends object>(
    broadcast: Broadcast<T>,
    options: ReadOptions,
    verb: string,
  ): AsyncGenerator<T, void, undefined> {
    const signal = checkReadOptions(options, `${this.#spec.title}: ${verb}`);
    const started = this.#start();
    await raceSignal(started, signal);
    yield* broadcast.read(signal);
  }

  /** Resolves once the state at this revision has been processed, or after a timeout. Never rejects. */
  async untilProcessed(revision: bigint): Promise<void> {
    if (!this.#running || this.signal.aborted) return;
    const options = { timeoutMs: this.#client.store.timeoutMs };
    const processed = withWait(this.#client, options, this.#spec.title, async ({ signal }) => {
      for await (const state of this.#states.read(signal)) if (state.revision >= revision) return;
    });
    await processed.catch(() => {}); // The write succeeded even if the watch has not reported it.
  }

  /** Stops the watch. Idempotent, and never rejects. */
  async close(): Promise<void> {
    this.#end(new ClosedError(`${this.#spec.title} has been closed`));
    await this.#running;
  }

  async #start(): Promise<void> {
    const { closing } = this.#client;
    const prepared = this.#spec.prepare?.(); // async validation may never settle
    if (prepared) await raceSignal(raceSignal(prepared, this.signal), closing);
    closing.throwIfAborted();
    this.signal.throwIfAborted();
    this.#running ??= detached(() => this.#client.track(this.#run()));
  }

  async #run(): Promise<void> {
    const { closing, runtime } = this.#client;
    const { key, broadcasts } = this.#spec;
    const monitor = this.#client.failures.monitor(this.#spec.title);
    const forget = whenAborted(closing, () => this.#end(closing.reason));
    while (!this.#hasEnded()) {
      try {
        await this.#watch();
      } catch (error) {
        if (this.#hasEnded()) break;
        this.#client.reporter.report('conclave:config-failed', () => ({ key, error }));
        monitor.retrying(error, retryDelayMs);
        for (const each of [...broadcasts, this.#states]) each.fail(error);
      }
      await sleep(runtime, retryDelayMs, { background: true, signal: this.signal }).catch(() => {});
    }
    forget();
    monitor.recovered();
  }

  async #watch(): Promise<void> {
    const onConfirmed = (readAt: number): void => {
      this.#confirmedAt = readAt;
    };
    const { store } = this.#client;
    const { key, target } = this.#spec;
    const onReadError = (error: unknown): void => {
      if (isAwaitingCredentials(error))
        this.#client.reporter.report('conclave:config-failed', () => ({ key, error }));
    };
    const states = mirrorChanges(store, target, { signal: this.signal, onConfirmed, onReadError });
    for await (const state of states) {
      // After the cluster is replaced, the first state always comes from a read. The new cluster may reuse
      // revision numbers, so forget the last state.
      if (
        state.readAt !== undefined &&
        (this.#generation !== store.generation || this.#reusesRevision(state))
      ) {
        this.#lastState = undefined;
        this.#generation = store.generation;
      }
      this.#isValidating = true;
      await raceSignal(this.#spec.onChange(state), this.signal); // async validation may never settle
      this.#isValidating = false;
      this.#record(state);
      if (state.readAt !== undefined) onConfirmed(state.readAt);
      this.#states.send({ revision: state.revision });
    }
  }

  /** Checks whether a key has another value at the same mod revision, which reveals an undetected restore. */
  #reusesRevision({ kvs }: RangeChange): boolean {
    return [...this.#kvs].some(([key, { modRevision, value }]) => {
      const kv = kvs.get(key);
      return kv?.modRevision === modRevision && !equalBytes(kv.value, value);
    });
  }

  #record({ revision, events, kvs }: RangeChange): void {
    this.#lastState = { revision };
    if (!events) this.#kvs = new Map(kvs);
    for (const { type, kv } of events ?? []) {
      if (type === 'delete') this.#kvs.delete(keyText(kv.key));
      else this.#kvs.set(keyText(kv.key), kv);
    }
  }

  #hasEnded(): boolean {
    return this.signal.aborted;
  }

  #end(reason: unknown): void {
    if (this.#hasEnded()) return;
    this.#controller.abort(reason);
    for (const each of [this.#states, ...this.#spec.broadcasts]) each.end(reason);
  }
}
