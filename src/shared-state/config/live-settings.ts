import { toText } from '../../base/bytes.js';
import type { Reporter } from '../../base/reporter.js';
import type { InvalidValueError } from '../../base/errors.js';
import { allInTurns, mapInTurns } from '../../base/in-turns.js';
import type { Runtime } from '../../base/runtime.js';
import { configKey, type NameOrPath, placeText } from '../../base/keys.js';
import type { InputOf, OutputOf } from '../../base/schema.js';
import { serializable, serializableMap } from '../../base/serializable.js';
import type { WaitOptions } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { RangeChange } from '../../store/read/mirror.js';
import { prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { Broadcast } from './broadcast.js';
import { Codec, type ValidValue, isSameValue } from './codec.js';
import { ConfigWatcher } from './config-watcher.js';
import { checkConfigOptions, type ReadOptions, type SettingsOptions } from './options.js';
import { SettingsSnapshot } from './snapshot.js';
import { type SetOptions, ConfigWriter } from './writer.js';

/** A change reported by `LiveSettings.changes`. */
export interface SettingsChange<Value> {
  /** All settings at this revision. */
  readonly settings: ReadonlyMap<string, Value>;
  /** The names of settings that were added or changed since the previous change that this reader received. */
  readonly changed: readonly string[];
  readonly removed: readonly string[];
  readonly revision: bigint;
}

/** The sorted names of settings that were added or changed, and of settings that were removed. */
interface Difference {
  readonly changed: readonly string[];
  readonly removed: readonly string[];
}

type ValidValues<Value> = SettingsSnapshot<ValidValue<Value>>;

/** The valid settings at one revision. */
class TreeState<Value> implements Difference {
  readonly revision: bigint;
  readonly valid: ValidValues<Value>;
  /** The names that changed since the previous state. */
  readonly changed: readonly string[];
  readonly removed: readonly string[];
  readonly sequence: number;
  #settings: ReadonlyMap<string, Value> | undefined;

  constructor(
    revision: bigint,
    valid: ValidValues<Value>,
    from?: Difference & { readonly previousState: TreeState<Value> },
  ) {
    this.revision = revision;
    this.valid = valid;
    this.changed = from?.changed ?? [];
    this.removed = from?.removed ?? [];
    this.sequence = from ? from.previousState.sequence + 1 : 0;
  }

  /**
   * The settings as a map. The map is built on first access, because with thousands of settings, building it
   * costs more than applying a change.
   */
  get settings(): ReadonlyMap<string, Value> {
    this.#settings ??= serializableMap(this.valid.toMap(({ value }) => value));
    return this.#settings;
  }
}

/** The state of one key. */
interface Entry<Value> {
  readonly modRevision: bigint;
  /** The last valid value since the key was created. */
  readonly valid: ValidValue<Value> | undefined;
  readonly problem: InvalidValueError | undefined;
}

/** A setting's name and current key-value pair. The pair is undefined if the key was deleted. */
type Touched = readonly [name: string, kv: KeyValue | undefined];
type ValidatedSetting<Value> = readonly [name: string, entry: Entry<Value> | undefined];

/** The maximum number of changes buffered per reader. */
const maxBuffered = 64;

/** The type returned by `conclave.settings()`. Use it as `Settings<number>` or `Settings<typeof schema>`. */
export type Settings<T = unknown> = LiveSettings<OutputOf<T>, InputOf<T>>;

/**
 * A tree of settings, each stored under its own key. One watch keeps this object up to date for all its
 * readers.
 *
 * Guarantees, in addition to those of `LiveValue`:
 * - `current` and each change show the settings at a single revision, so the writes of one transaction appear
 *   together.
 * - Each setting is validated separately. An invalid setting is reported and keeps its last valid value until
 *   its key is deleted. It does not block the other settings.
 */
export class LiveSettings<Value, Input = Value> implements AsyncDisposable {
  /** The key prefix. The key of a setting is this prefix followed by the unescaped name. */
  readonly prefix: string;
  readonly #title: string;
  readonly #codec: Codec<Value>;
  readonly #reporter: Reporter;
  readonly #runtime: Runtime;
  readonly #watcher: ConfigWatcher;
  readonly #writer: ConfigWriter;
  readonly #changes = new Broadcast<TreeState<Value>>(maxBuffered);
  readonly #problems = new Broadcast<InvalidValueError>(maxBuffered);
  readonly #entries = new Map<string, Entry<Value>>();
  #invalid = new SettingsSnapshot<InvalidValueError>();
  #state = new TreeState<Value>(0n, new SettingsSnapshot());

  /**
   * @internal Performs no I/O.
   * @throws TypeError, RangeError for an invalid name, path or option
   */
  constructor(client: ClientContext, place: NameOrPath, options: SettingsOptions = {}) {
    this.#title = `settings ${placeText(place)}`;
    this.prefix = `${configKey(client.namespace, place)}/`;
    checkConfigOptions(options, ['schema'], this.#title);
    this.#codec = new Codec(options.schema, this.#title);
    this.#reporter = client.reporter;
    this.#runtime = client.runtime;
    this.#watcher = new ConfigWatcher(client, {
      target: prefix(this.prefix),
      key: this.prefix,
      title: this.#title,
      onChange: (state) => this.#applyChange(state),
      broadcasts: [this.#changes, this.#problems],
    });
    this.#writer = new ConfigWriter(client, this.#watcher, this.#title);
  }

  /**
   * The settings, sorted by name. Empty before `ready`. Performs no I/O, and returns the same map until a
   * setting changes. Every change produces a new, complete map. With thousands of settings, keeping many old
   * maps therefore uses a lot of memory, so keep only the values that you need.
   */
  get current(): ReadonlyMap<string, Value> {
    return this.#state.settings;
  }

  /** The revision at which `current` last changed, or 0n before `ready`. */
  get revision(): bigint {
    return this.#state.revision;
  }

  /** An upper bound on how long `current` has been out of date, in milliseconds. See `LiveValue.staleMs`. */
  get staleMs(): number {
    return this.#watcher.staleMs;
  }

  /**
   * Resolves once the stored settings are loaded, even if some of them are invalid. From then on, `current`
   * is kept up to date.
   *
   * @throws WaitTimeoutError; the signal's reason; ClosedError; AuthError; TypeError, RangeError for invalid
   *   options
   */
  async ready(options: WaitOptions = {}): Promise<void> {
    await this.#watcher.ready(options);
  }

  /**
   * Yields the current settings, and then the changes of each revision.
   *
   * @example
   * for await (const { changed, removed } of settings.changes({ signal })) console.log(changed, removed);
   * @throws the same errors as `LiveValue.changes`
   */
  async *changes(options: ReadOptions = {}): AsyncGenerator<SettingsChange<Value>, void, undefined> {
    let last: TreeState<Value> | undefined;
    for await (const state of this.#watcher.read(this.#changes, options, 'changes')) {
      const isNext = state.sequence - 1 === last?.sequence;
      const { changed, removed } = isNext
        ? state
        : await differenceBetween(this.#runtime, last?.valid, state.valid);
      const { revision } = state;
      const change: SettingsChange<Value> = {
        get settings() {
          return state.settings;
        },
        changed,
        removed,
        revision,
      };
      // A slow reader may have missed changes that cancel each other out.
      if (!last || changed.length + removed.length > 0) yield serializable(change);
      last = state;
    }
  }

  /**
   * Yields an error for each setting that is invalid or later becomes invalid.
   *
   * @throws the same errors as `changes`
   */
  errors(options: ReadOptions = {}): AsyncGenerator<InvalidValueError, void, undefined> {
    return this.#watcher.read(this.#problems, options, 'errors');
  }

  /**
   * Stores a setting, provided that it has not changed since this object last read or wrote it.
   *
   * @example
   * await settings.ready();
   * await settings.set('new-checkout', true);
   * @returns the revision of the new value
   * @throws the same errors as `LiveValue.set`
   */
  async set(name: string, value: Input, options: SetOptions = {}): Promise<bigint> {
    const key = this.#keyOf(name);
    return this.#writer.put(key, () => this.#codec.encode(value), options);
  }

  /**
   * Reads a setting and replaces it with the result of `change`, like `LiveValue.update`. `change` receives
   * undefined if the setting does not exist.
   *
   * @returns the revision of the new value
   * @throws the same errors as `LiveValue.update`
   */
  async update(
    name: string,
    change: (value: Value | undefined) => Input | Promise<Input>,
    options: WaitOptions = {},
  ): Promise<bigint> {
    return this.#writer.update(this.#keyOf(name), options, async (kv) => {
      const valid = kv && (await this.#codec.read(kv));
      return this.#codec.encode(await change(valid?.value));
    });
  }

  /**
   * Deletes a setting, under the same condition as `set`. Does nothing if the setting does not exist.
   *
   * @throws the same errors as `set`
   */
  async delete(name: string, options: SetOptions = {}): Promise<void> {
    await this.#writer.remove(this.#keyOf(name), options);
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

  #keyOf(name: string): string {
    if (typeof name !== 'string' || name === '')
      throw new TypeError(`${this.#title}: the name of a setting must be a non-empty string`);
    if (!name.isWellFormed()) throw new TypeError(`${this.#title}: name contains a lone surrogate`);
    return this.prefix + name;
  }

  async #applyChange(change: RangeChange): Promise<void> {
    const touched = [...(await this.#touchedBy(change))].sort(([one], [other]) => (one < other ? -1 : 1));
    const validated = await allInTurns(this.#runtime, touched, (setting) => this.#validate(setting));
    let { valid } = this.#state;
    let invalid = this.#invalid;
    const changed: string[] = [];
    const removed: string[] = [];
    const problems: InvalidValueError[] = [];
    await mapInTurns(this.#runtime, validated, ([name, entry]) => {
      if (entry?.problem !== this.#entries.get(name)?.problem) {
        invalid = invalid.with(name, entry?.problem);
        if (entry?.problem) problems.push(entry.problem);
      }
      if (!isSame(valid.get(name), entry?.valid)) {
        valid = valid.with(name, entry?.valid);
        (entry?.valid ? changed : removed).push(name);
      }
      if (entry) this.#entries.set(name, entry);
      else this.#entries.delete(name);
    });
    if (this.#watcher.signal.aborted) return;
    if (invalid !== this.#invalid) this.#publishProblems(invalid, problems);
    this.#publishState(change.revision, valid, { changed, removed });
  }

  /** Returns the settings that may have changed. */
  async #touchedBy({ events, kvs }: RangeChange): Promise<Iterable<Touched>> {
    const nameOf = ({ key }: KeyValue): string => toText(key).slice(this.prefix.length);
    if (events)
      return mapInTurns(this.#runtime, events, ({ type, kv }): Touched => [
        nameOf(kv),
        type === 'put' ? kv : undefined,
      ]);
    const touched = new Map<string, KeyValue | undefined>();
    await mapInTurns(this.#runtime, kvs.values(), (kv) => touched.set(nameOf(kv), kv));
    for (const name of this.#entries.keys()) if (!touched.has(name)) touched.set(name, undefined);
    return touched;
  }

  async #validate([name, kv]: Touched): Promise<ValidatedSetting<Value>> {
    if (!kv) return [name, undefined];
    const { modRevision } = kv;
    const existing = this.#entries.get(name);
    if (this.#watcher.lastState && existing?.modRevision === modRevision) return [name, existing];
    // If the key was deleted and re-created, the old value does not apply.
    const last = existing && existing.modRevision >= kv.createRevision ? existing.valid : undefined;
    try {
      const valid = await this.#codec.read(kv);
      // An unchanged value keeps its object identity.
      const value = last && isSameValue(last, valid) ? last.value : valid.value;
      return [name, { modRevision, valid: { ...valid, value }, problem: undefined }];
    } catch (error) {
      return [name, { modRevision, valid: last, problem: error as InvalidValueError }];
    }
  }

  #publishProblems(invalid: SettingsSnapshot<InvalidValueError>, added: readonly InvalidValueError[]): void {
    this.#invalid = invalid;
    const latest = Array.from(invalid, ([, problem]) => problem);
    this.#problems.initialItems = latest;
    for (const error of added) {
      this.#problems.send(error, latest);
      this.#reporter.report('conclave:config-failed', () => ({
        key: error.storedAt?.key ?? this.prefix,
        error,
      }));
    }
  }

  #publishState(revision: bigint, valid: ValidValues<Value>, { changed, removed }: Difference): void {
    const isFirst = this.#changes.initialItems.length === 0;
    if (!isFirst && changed.length + removed.length === 0) return;
    this.#state = new TreeState(revision, valid, { changed, removed, previousState: this.#state });
    this.#changes.send(this.#state);
    for (const name of changed.concat(removed))
      this.#reporter.report('conclave:config-changed', () => ({ key: this.prefix + name, revision }));
  }
}

/** Computes the difference for a reader that missed intermediate states or has not seen any state. */
async function differenceBetween<Value>(
  runtime: Runtime,
  before: ValidValues<Value> | undefined,
  now: ValidValues<Value>,
): Promise<Difference> {
  const changed: string[] = [];
  const removed: string[] = [];
  await mapInTurns(runtime, now, ([name, valid]) => {
    if (!isSame(before?.get(name), valid)) changed.push(name);
  });
  await mapInTurns(runtime, before ?? [], ([name]) => {
    if (!now.get(name)) removed.push(name);
  });
  return { changed, removed };
}

function isSame(one: ValidValue<unknown> | undefined, other: ValidValue<unknown> | undefined): boolean {
  return one && other ? isSameValue(one, other) : one === other;
}
