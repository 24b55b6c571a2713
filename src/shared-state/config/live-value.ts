import type { Reporter } from '../../base/reporter.js';
import { type InvalidValueError, NotFoundError } from '../../base/errors.js';
import { configKey, type NameOrPath, placeText } from '../../base/keys.js';
import type { InputOf, OutputOf } from '../../base/schema.js';
import type { WaitOptions } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { RangeChange } from '../../store/read/mirror.js';
import type { KeyValue } from '../../store/model/results.js';
import { Broadcast } from './broadcast.js';
import { Codec, type ValidValue, isSameValue } from './codec.js';
import { Fallback } from './fallback.js';
import { ConfigWatcher } from './config-watcher.js';
import { checkConfigOptions, type ConfigOptions, type ReadOptions } from './options.js';
import { type SetOptions, ConfigWriter } from './writer.js';

/** A problem with the stored value: it is invalid, or it is missing and there is no fallback. */
export type ConfigProblem = InvalidValueError | NotFoundError;

/** The maximum number of changes buffered per reader. */
const maxBuffered = 64;

/**
 * The type returned by `conclave.config()`. Use it to declare a field, as in `flags: Config<Flags>` or
 * `Config<typeof schema>`.
 */
export type Config<T = unknown> = LiveValue<OutputOf<T>, InputOf<T>>;

/**
 * A configuration value stored under one key. One watch keeps this object up to date for all its readers.
 *
 * Guarantees:
 * - `current` is the last valid value. An invalid value (not JSON, or rejected by the schema) is reported and
 *   ignored. If the key is deleted, the fallback applies. Without a fallback, the deletion is reported and
 *   the last valid value is kept.
 * - Once `ready` has resolved, `current` never throws. It keeps its value while etcd is unreachable, and
 *   `staleMs` reports for how long.
 * - `changes` yields values in order, without duplicates, and always includes the latest. It may skip values
 *   after a compaction, or if a reader falls more than 64 values behind.
 * - By default, `set` never overwrites a change that this object has not seen. `set` and `update` write at
 *   most once, even if responses are lost.
 * - The writes of one Conclave to one key are applied in call order, even if they are not awaited or use
 *   different objects. A write that rejected with `OutcomeUnknownError` may be applied later, and the writes
 *   inside an `update` callback are ordered only among themselves.
 *
 * Not guaranteed: that all processes switch to a new value at the same time. Each process learns of a change
 * through its own watch.
 *
 * Values are stored as plain JSON, so any application can write them. They are frozen because all readers
 * share them. The watch starts with `ready` or with the first iteration of `changes` or `errors`. It runs
 * until `close` is called or the Conclave closes.
 */
export class LiveValue<Value, Input = Value> implements AsyncDisposable {
  /** The key under which the value is stored. */
  readonly key: string;
  readonly #title: string;
  readonly #codec: Codec<Value>;
  readonly #fallback: Fallback<Value>;
  readonly #reporter: Reporter;
  readonly #watcher: ConfigWatcher;
  readonly #writer: ConfigWriter;
  readonly #changes = new Broadcast<ValidValue<Value>>(maxBuffered);
  readonly #problems = new Broadcast<ConfigProblem>(maxBuffered);
  #lastValid: ValidValue<Value> | undefined;

  /**
   * @internal Performs no I/O.
   * @throws TypeError, RangeError for an invalid name, path or option
   */
  constructor(client: ClientContext, place: NameOrPath, options: ConfigOptions = {}) {
    this.#title = `config ${placeText(place)}`;
    this.key = configKey(client.namespace, place);
    checkConfigOptions(options, ['schema', 'fallback'], this.#title);
    this.#codec = new Codec(options.schema, this.#title);
    this.#fallback = new Fallback(this.#codec, options.fallback);
    this.#reporter = client.reporter;
    this.#watcher = new ConfigWatcher(client, {
      target: this.key,
      key: this.key,
      title: this.#title,
      prepare: () => this.#fallback.settled(),
      onChange: (state) => this.#applyChange(state),
      broadcasts: [this.#changes, this.#problems],
    });
    this.#writer = new ConfigWriter(client, this.#watcher, this.#title);
  }

  /**
   * The last valid value, or the fallback if there is none yet. Performs no I/O, and returns the same object
   * until the value changes.
   *
   * @throws NotFoundError before `ready` if there is no fallback; InvalidValueError if the schema rejects the
   *   fallback
   */
  get current(): Value {
    const valid = this.#lastValid ?? this.#fallback.now;
    if (valid) return valid.value;
    throw new NotFoundError(`${this.#title} has no value and no fallback. Await ready() before reading it`);
  }

  /** The revision at which `current` was stored, or 0n for the fallback. */
  get revision(): bigint {
    return this.#lastValid?.revision ?? 0n;
  }

  /**
   * An upper bound on how long `current` has been out of date, in milliseconds. Infinity before `ready`. The
   * value stays below 30 s while etcd is reachable, because the client checks every 15 s that the watch has
   * reported all changes.
   */
  get staleMs(): number {
    return this.#watcher.staleMs;
  }

  /**
   * Resolves once the stored value is loaded. From then on, `current` is kept up to date. Costs one read and
   * one watch, regardless of how often it is called. Keeps waiting while etcd is unreachable.
   *
   * @throws NotFoundError if nothing is stored, or InvalidValueError if the stored value is invalid. Neither
   *   is thrown if there is a fallback. The key is still watched afterward, so you can call `ready` again
   * @throws InvalidValueError if the schema rejects the fallback
   * @throws WaitTimeoutError; the signal's reason; ClosedError; AuthError; TypeError, RangeError for invalid
   *   options
   */
  async ready(options: WaitOptions = {}): Promise<void> {
    await this.#watcher.ready(options);
    const [problem] = this.#problems.initialItems;
    if (!this.#lastValid && problem) throw problem;
  }

  /**
   * Yields the current value as soon as there is one, and then each new value. Storing the same value again
   * is not a change.
   *
   * @example
   * for await (const value of config.changes({ signal })) console.log(value);
   * @throws the signal's reason; ClosedError; AuthError if this process lacks permission to read the key.
   *   After an AuthError, `current` keeps its value and the read is retried every 5 s. Call `changes` again
   *   to continue from the current value
   */
  async *changes(options: ReadOptions = {}): AsyncGenerator<Value, void, undefined> {
    let last: ValidValue<Value> | undefined;
    for await (const valid of this.#watcher.read(this.#changes, options, 'changes')) {
      // A slow reader may have missed the value between two equal values.
      if (!last || !isSameValue(last, valid)) yield valid.value;
      last = valid;
    }
  }

  /**
   * Yields the current problem with the stored value, if any, and then each new one. An `InvalidValueError`
   * means that the value is not JSON or that the schema rejects it, and includes the location and reason. A
   * `NotFoundError` means that the value is missing and there is no fallback. The diagnostics channel
   * `conclave:config-failed` reports the same errors.
   *
   * @throws the same errors as `changes`
   */
  errors(options: ReadOptions = {}): AsyncGenerator<ConfigProblem, void, undefined> {
    return this.#watcher.read(this.#problems, options, 'errors');
  }

  /**
   * Stores a value, provided that the stored value (valid or not) has not changed since this object last read
   * or wrote it. Before `ready`, the object has not read a value, so the write succeeds only if none is
   * stored. Resolves once the value is stored. After `ready`, it also waits until the value is `current`.
   *
   * @returns the revision of the new value
   * @throws ConflictError if a different value is stored (nothing was changed); InvalidValueError, TypeError,
   *   RangeError before any I/O; UnavailableError, AuthError, ResourceExhaustedError (nothing was changed);
   *   OutcomeUnknownError (the value may or may not have been stored)
   */
  async set(value: Input, options: SetOptions = {}): Promise<bigint> {
    return this.#writer.put(this.key, () => this.#codec.encode(value), options);
  }

  /**
   * Reads the stored value and replaces it with the result of `change`. Retries if the value was changed
   * concurrently, so `change` may be called more than once. `change` receives the fallback if nothing is
   * stored. Does not require `ready`.
   *
   * @example
   * await config.update((limit) => limit + 10);
   * @returns the revision of the new value
   * @throws the error thrown by `change`; InvalidValueError if the stored value or the result of `change` is
   *   invalid; NotFoundError if nothing is stored and there is no fallback; WaitTimeoutError; the signal's
   *   reason; otherwise the same errors as `set`
   */
  async update(change: (value: Value) => Input | Promise<Input>, options: WaitOptions = {}): Promise<bigint> {
    return this.#writer.update(this.key, options, async (kv) => {
      const valid = kv ? await this.#codec.read(kv) : await this.#fallback.settled();
      if (!valid) throw this.#notFoundError();
      return this.#codec.encode(await change(valid.value));
    });
  }

  /**
   * Deletes the stored value, under the same condition as `set`. The fallback then applies. Without a
   * fallback, each process keeps its last valid value. Does nothing if no value is stored.
   *
   * @throws the same errors as `set`
   */
  async clear(options: SetOptions = {}): Promise<void> {
    await this.#writer.remove(this.key, options);
  }

  /**
   * Stops the watch. Active `changes` and `errors` iterators throw `ClosedError`, and `current` keeps its
   * value. This method is idempotent and never rejects.
   */
  async close(): Promise<void> {
    await this.#watcher.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #applyChange({ kvs, revision }: RangeChange): Promise<void> {
    const [kv] = kvs.values();
    // The same value was read again, for example after a compaction.
    if (this.#watcher.lastState && this.#watcher.modRevisionOf(this.key) === (kv?.modRevision ?? 0n)) return;
    const found = await this.#validate(kv, revision);
    if (this.#watcher.signal.aborted) return; // closed during validation
    if (found instanceof Error) this.#reportProblem(found);
    else this.#setCurrent(found, []);
  }

  async #validate(kv: KeyValue | undefined, revision: bigint): Promise<ValidValue<Value> | ConfigProblem> {
    if (!kv) return (await this.#fallback.settled()) ?? this.#notFoundError(revision);
    try {
      return await this.#codec.read(kv);
    } catch (error) {
      return error as InvalidValueError;
    }
  }

  #reportProblem(problem: ConfigProblem): void {
    this.#reporter.report('conclave:config-failed', () => ({ key: this.key, error: problem }));
    this.#problems.send(problem);
    // If there has been no valid value yet, the fallback applies.
    const fallback = this.#lastValid ? undefined : this.#fallback.now;
    if (fallback) this.#setCurrent(fallback, [problem]);
  }

  #setCurrent(valid: ValidValue<Value>, problems: readonly ConfigProblem[]): void {
    this.#problems.initialItems = problems;
    const last = this.#lastValid;
    if (last && isSameValue(last, valid)) {
      this.#lastValid = { ...last, revision: valid.revision };
      return;
    }
    this.#lastValid = valid;
    this.#changes.send(valid);
    this.#reporter.report('conclave:config-changed', () => ({ key: this.key, revision: valid.revision }));
  }

  #notFoundError(revision?: bigint): NotFoundError {
    const when = revision === undefined ? '' : ` at revision ${revision}`;
    return new NotFoundError(
      `${this.#title}: no value is stored at ${this.key}${when}, and there is no fallback`,
    );
  }
}
