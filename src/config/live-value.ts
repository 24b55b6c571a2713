import { report } from '../base/diagnostics.js';
import { type InvalidValueError, NotFoundError } from '../base/errors.js';
import { configKey, type Place, placeText } from '../base/keys.js';
import type { InputOf, OutputOf } from '../base/schema.js';
import type { WaitOptions } from '../base/wait.js';
import type { Connection } from '../hold/client-context.js';
import type { RangeChange } from '../store/read/mirror.js';
import type { KeyValue } from '../store/model/results.js';
import { Broadcast } from './broadcast.js';
import { Codec, type GoodValue, isSame } from './codec.js';
import { Fallback } from './fallback.js';
import { Follower } from './follower.js';
import { checkConfigOptions, type ConfigOptions, type ReadOptions } from './options.js';
import { type SetOptions, Writer } from './writer.js';

/** What is wrong with the stored value: it is invalid, or it is missing and there is no fallback. */
export type ConfigProblem = InvalidValueError | NotFoundError;

/** How many changes may wait for one reader. */
const maxWaiting = 64;

/**
 * What `conclave.config()` gives, by the name under which a field can be declared: `flags: Config<Flags>`, or
 * `Config<typeof schema>`.
 */
export type Config<T = unknown> = LiveValue<OutputOf<T>, InputOf<T>>;

/**
 * A configuration value, stored under one key. One watch keeps this object up to date for all its readers.
 *
 * Guarantees:
 * - `current` is the last good value. An invalid one (not JSON, or refused by the schema) is reported and changes nothing. When
 *   the key is deleted, the fallback counts; without a fallback, that is reported, too, and the last good value stays.
 * - Once `ready` has resolved, `current` never throws. It stays as it is while the store is unreachable; `staleMs` tells for how
 *   long that has been.
 * - `changes` reports values in order, none twice, and always the latest. After a compaction, or if a reader is more than 64
 *   values behind, some may be skipped.
 * - `set` never overwrites a change that this object has not seen, unless told to. `set` and `update` write once or not at all,
 *   even if answers are lost.
 *
 * Not guaranteed: that all processes switch to a new value at the same time. Each learns of a change through its own watch.
 *
 * Values are stored as plain JSON, so any program may write them. They are frozen, since all readers share them. Nothing is sent
 * before `ready`, or before the first step of `changes` or `errors`. Then the key is watched until `close`, or until the Conclave
 * closes.
 */
export class LiveValue<Value, Input = Value> implements AsyncDisposable {
  /** The key under which the value is stored. */
  readonly key: string;
  readonly #title: string;
  readonly #codec: Codec<Value>;
  readonly #fallback: Fallback<Value>;
  readonly #follower: Follower;
  readonly #writer: Writer;
  readonly #changes = new Broadcast<GoodValue<Value>>(maxWaiting);
  readonly #problems = new Broadcast<ConfigProblem>(maxWaiting);
  #good: GoodValue<Value> | undefined;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name, path or option */
  constructor(connection: Connection, place: Place, options: ConfigOptions = {}) {
    this.#title = `config ${placeText(place)}`;
    this.key = configKey(connection.namespace, place);
    checkConfigOptions(options, ['schema', 'fallback'], this.#title);
    this.#codec = new Codec(options.schema, this.#title);
    this.#fallback = new Fallback(this.#codec, options.fallback);
    this.#follower = new Follower(connection, {
      target: this.key,
      key: this.key,
      title: this.#title,
      prepare: () => this.#fallback.settled(),
      take: (state) => this.#take(state),
      broadcasts: [this.#changes, this.#problems],
    });
    this.#writer = new Writer(connection, this.#follower, this.#title);
  }

  /**
   * The last good value, or the fallback if there is none yet. No I/O. The same object until the value changes.
   *
   * @throws NotFoundError before `ready`, if there is no fallback; InvalidValueError if the schema refuses the fallback
   */
  get current(): Value {
    const good = this.#good ?? this.#fallback.now;
    if (good) return good.value;
    throw new NotFoundError(`${this.#title} has no value, and no fallback: await ready() before using it`);
  }

  /** The revision at which `current` was stored; 0n for the fallback. */
  get revision(): bigint {
    return this.#good?.revision ?? 0n;
  }

  /**
   * For how many milliseconds, at most, `current` has been out of date; Infinity before `ready`. Below half a minute while the
   * store answers: every 15 s it is asked whether the watch has reported everything.
   */
  get staleMs(): number {
    return this.#follower.staleMs;
  }

  /**
   * Resolves once the stored value is known. From then on `current` is kept up to date. One read and one watch, however often it
   * is called. Goes on while the store is unreachable.
   *
   * @throws without a fallback: NotFoundError if nothing is stored, InvalidValueError if the stored value is invalid. The key is
   * still watched, so `ready` may be called again
   * @throws InvalidValueError if the schema refuses the fallback
   * @throws WaitTimeoutError, the signal's reason, ClosedError, AuthError; TypeError, RangeError for bad options
   */
  async ready(options: WaitOptions = {}): Promise<void> {
    await this.#follower.ready(options);
    const [problem] = this.#problems.present;
    if (!this.#good && problem) throw problem;
  }

  /**
   * The current value, as soon as there is one, and then each new one. Storing the same value again is not a change.
   *
   * @throws the signal's reason; ClosedError; AuthError if this process may not read the key: `current` stays as it is, reading
   * is tried again every 5 s, and another call of `changes` goes on from there
   */
  async *changes(options: ReadOptions = {}): AsyncGenerator<Value, void, undefined> {
    let last: GoodValue<Value> | undefined;
    for await (const good of this.#follower.read(this.#changes, options, 'changes')) {
      // A slow reader may have missed the value between two equal ones.
      if (!last || !isSame(last, good)) yield good.value;
      last = good;
    }
  }

  /**
   * What is wrong with the stored value, now and later. `InvalidValueError`: it is not JSON, or the schema refuses it; the error
   * says where and why. `NotFoundError`: it is missing, and there is no fallback. The diagnostics channel
   * `conclave:config-failed` reports the same.
   *
   * @throws as `changes`
   */
  errors(options: ReadOptions = {}): AsyncGenerator<ConfigProblem, void, undefined> {
    return this.#follower.read(this.#problems, options, 'errors');
  }

  /**
   * Stores a value, provided that the stored one is still the one that this object last saw or stored, valid or not. Before
   * `ready`, it has seen none: then it stores the value only if there is none yet. Resolves once the value is stored; after
   * `ready`, once it is `current`.
   *
   * @returns the revision of the new value
   * @throws ConflictError if another value is stored: nothing was done; InvalidValueError, TypeError, RangeError before any I/O;
   * UnavailableError, AuthError, ResourceExhaustedError: nothing was done; OutcomeUnknownError: the value may be stored, or not
   */
  async set(value: Input, options: SetOptions = {}): Promise<bigint> {
    return this.#writer.put(this.key, () => this.#codec.encode(value), options);
  }

  /**
   * Reads the stored value and replaces it by the result of `change`. If the value has changed meanwhile, it starts over, so
   * `change` may be called several times. `change` gets the fallback if nothing is stored. Does not need `ready`.
   *
   * @returns the revision of the new value
   * @throws the error of `change`; InvalidValueError if the stored value or the result of `change` is invalid; NotFoundError if
   * nothing is stored and there is no fallback; WaitTimeoutError, the signal's reason; otherwise as `set`
   */
  async update(change: (value: Value) => Input | Promise<Input>, options: WaitOptions = {}): Promise<bigint> {
    return this.#writer.update(this.key, options, async (kv) => {
      const good = kv ? await this.#codec.read(kv) : await this.#fallback.settled();
      if (!good) throw this.#nothing();
      return this.#codec.encode(await change(good.value));
    });
  }

  /**
   * Deletes the stored value, under the same condition as `set`. Then the fallback counts; without one, processes keep the last
   * good value that they know. If nothing is stored, nothing happens.
   *
   * @throws as `set`
   */
  async clear(options: SetOptions = {}): Promise<void> {
    await this.#writer.remove(this.key, options);
  }

  /** Ends the watch, and all readers with `ClosedError`. `current` stays as it is. Idempotent; never rejects. */
  async close(): Promise<void> {
    await this.#follower.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #take({ kvs, revision }: RangeChange): Promise<void> {
    const [kv] = kvs.values();
    // The same value was read again, for example after a compaction.
    if (this.#follower.seen && this.#follower.seenAt(this.key) === (kv?.modRevision ?? 0n)) return;
    const found = await this.#look(kv, revision);
    if (this.#follower.signal.aborted) return; // closed while the schema was checking
    if (found instanceof Error) this.#refuse(found);
    else this.#adopt(found, []);
  }

  async #look(kv: KeyValue | undefined, revision: bigint): Promise<GoodValue<Value> | ConfigProblem> {
    if (!kv) return (await this.#fallback.settled()) ?? this.#nothing(revision);
    try {
      return await this.#codec.read(kv);
    } catch (error) {
      return error as InvalidValueError;
    }
  }

  #refuse(problem: ConfigProblem): void {
    report('conclave:config-failed', () => ({ key: this.key, error: problem }));
    this.#problems.send(problem);
    // Without a good value so far, the fallback counts.
    const fallback = this.#good ? undefined : this.#fallback.now;
    if (fallback) this.#adopt(fallback, [problem]);
  }

  #adopt(good: GoodValue<Value>, problems: readonly ConfigProblem[]): void {
    this.#problems.present = problems;
    const last = this.#good;
    if (last && isSame(last, good)) {
      this.#good = { ...last, revision: good.revision };
      return;
    }
    this.#good = good;
    this.#changes.send(good);
    report('conclave:config-changed', () => ({ key: this.key, revision: good.revision }));
  }

  #nothing(revision?: bigint): NotFoundError {
    const when = revision === undefined ? '' : ` at revision ${revision}`;
    return new NotFoundError(
      `${this.#title}: nothing is stored at ${this.key}${when}, and there is no fallback`,
    );
  }
}
