import { toText } from '../base/bytes.js';
import { report } from '../base/diagnostics.js';
import type { InvalidValueError } from '../base/errors.js';
import { configKey, type Place, placeText } from '../base/keys.js';
import type { InputOf, OutputOf } from '../base/schema.js';
import type { WaitOptions } from '../base/wait.js';
import type { Connection } from '../hold/client-context.js';
import type { RangeChange } from '../store/read/mirror.js';
import { prefix } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { Broadcast } from './broadcast.js';
import { Codec, type GoodValue, isSame } from './codec.js';
import { Follower } from './follower.js';
import { checkConfigOptions, type ReadOptions, type SettingsOptions } from './options.js';
import { Snapshot } from './snapshot.js';
import { type SetOptions, Writer } from './writer.js';

/** A change that `LiveSettings.changes` reports. */
export interface SettingsChange<Value> {
  /** All settings at that revision. */
  readonly settings: ReadonlyMap<string, Value>;
  /** The names of settings that are new, or have another value than in the last change that this reader got. */
  readonly changed: readonly string[];
  readonly removed: readonly string[];
  readonly revision: bigint;
}

/** The names of settings that are new or have another value, and of those that are gone, sorted. */
interface Difference {
  readonly changed: readonly string[];
  readonly removed: readonly string[];
}

type GoodValues<Value> = Snapshot<GoodValue<Value>>;

/** The valid settings at one revision. */
class TreeState<Value> implements Difference {
  readonly revision: bigint;
  readonly good: GoodValues<Value>;
  /** Since the state with the number before. */
  readonly changed: readonly string[];
  readonly removed: readonly string[];
  readonly number: number;
  #settings: ReadonlyMap<string, Value> | undefined;

  constructor(
    revision: bigint,
    good: GoodValues<Value>,
    from?: Difference & { readonly after: TreeState<Value> },
  ) {
    this.revision = revision;
    this.good = good;
    this.changed = from?.changed ?? [];
    this.removed = from?.removed ?? [];
    this.number = from ? from.after.number + 1 : 0;
  }

  /** Made when somebody looks: for thousands of settings that costs more than the change of one. */
  get settings(): ReadonlyMap<string, Value> {
    this.#settings ??= this.good.toMap(({ value }) => value);
    return this.#settings;
  }
}

/** The state of one key. */
interface Entry<Value> {
  readonly modRevision: bigint;
  /** The last valid value since the key was created. */
  readonly good: GoodValue<Value> | undefined;
  readonly problem: InvalidValueError | undefined;
}

/** The key of a setting as it is; undefined if it is gone. */
type Touched = readonly [name: string, kv: KeyValue | undefined];
type Found<Value> = readonly [name: string, entry: Entry<Value> | undefined];

/** How many changes may wait for one reader. */
const maxWaiting = 64;

/** What `conclave.settings()` gives: `limits: Settings<number>`, or `Settings<typeof schema>`. */
export type Settings<T = unknown> = LiveSettings<OutputOf<T>, InputOf<T>>;

/**
 * A tree of settings, each stored under a key of its own. One watch keeps this object up to date for all its readers.
 *
 * Guarantees, besides those of `LiveValue`:
 * - `current` and each change show the settings at one revision: what one transaction wrote is seen together.
 * - Each setting is checked separately. An invalid one is reported and keeps its last good value until its key is deleted.
 *   It does not hold up the others.
 */
export class LiveSettings<Value, Input = Value> implements AsyncDisposable {
  /** The key of a setting is this prefix, followed by its unchanged name. */
  readonly prefix: string;
  readonly #title: string;
  readonly #codec: Codec<Value>;
  readonly #follower: Follower;
  readonly #writer: Writer;
  readonly #changes = new Broadcast<TreeState<Value>>(maxWaiting);
  readonly #problems = new Broadcast<InvalidValueError>(maxWaiting);
  readonly #entries = new Map<string, Entry<Value>>();
  #invalid = new Snapshot<InvalidValueError>();
  #state = new TreeState<Value>(0n, new Snapshot());

  /** @internal No I/O. @throws TypeError, RangeError for a bad name, path or option */
  constructor(connection: Connection, place: Place, options: SettingsOptions = {}) {
    this.#title = `settings ${placeText(place)}`;
    this.prefix = `${configKey(connection.namespace, place)}/`;
    checkConfigOptions(options, ['schema'], this.#title);
    this.#codec = new Codec(options.schema, this.#title);
    this.#follower = new Follower(connection, {
      target: prefix(this.prefix),
      key: this.prefix,
      title: this.#title,
      take: (state) => this.#take(state),
      broadcasts: [this.#changes, this.#problems],
    });
    this.#writer = new Writer(connection, this.#follower, this.#title);
  }

  /**
   * The settings by name, sorted. Empty before `ready`. The same object until something changes. No I/O. Each is a map of its own:
   * whoever keeps many of thousands of settings should keep what he needs of them.
   */
  get current(): ReadonlyMap<string, Value> {
    return this.#state.settings;
  }

  /** The revision at which `current` last changed; 0n before `ready`. */
  get revision(): bigint {
    return this.#state.revision;
  }

  /** Like `LiveValue.staleMs`. */
  get staleMs(): number {
    return this.#follower.staleMs;
  }

  /**
   * Resolves once the stored settings are known. From then on `current` is kept up to date. Invalid settings do not delay it.
   *
   * @throws WaitTimeoutError, the signal's reason, ClosedError, AuthError; TypeError, RangeError for bad options
   */
  async ready(options: WaitOptions = {}): Promise<void> {
    await this.#follower.ready(options);
  }

  /** The current settings, then the changes of each revision. @throws as `LiveValue.changes` */
  async *changes(options: ReadOptions = {}): AsyncGenerator<SettingsChange<Value>, void, undefined> {
    let last: TreeState<Value> | undefined;
    for await (const state of this.#follower.read(this.#changes, options, 'changes')) {
      const isNext = state.number - 1 === last?.number;
      const { changed, removed } = isNext ? state : differenceBetween(last?.good, state.good);
      const { revision } = state;
      const change: SettingsChange<Value> = {
        get settings() {
          return state.settings;
        },
        changed,
        removed,
        revision,
      };
      // A slow reader may have missed some changes, and the others may cancel each other out.
      if (!last || changed.length + removed.length > 0) yield change;
      last = state;
    }
  }

  /** The error of each invalid setting, now and later. @throws as `changes` */
  errors(options: ReadOptions = {}): AsyncGenerator<InvalidValueError, void, undefined> {
    return this.#follower.read(this.#problems, options, 'errors');
  }

  /**
   * Stores a setting, provided that the stored one is still the one that this object last saw or stored.
   *
   * @returns the revision of the new value
   * @throws as `LiveValue.set`
   */
  async set(name: string, value: Input, options: SetOptions = {}): Promise<bigint> {
    const key = this.#keyOf(name);
    return this.#writer.put(key, () => this.#codec.encode(value), options);
  }

  /**
   * Reads a setting and replaces it by the result of `change`, as `LiveValue.update` does. `change` gets undefined if there is no
   * such setting.
   *
   * @returns the revision of the new value
   * @throws as `LiveValue.update`
   */
  async update(
    name: string,
    change: (value: Value | undefined) => Input | Promise<Input>,
    options: WaitOptions = {},
  ): Promise<bigint> {
    return this.#writer.update(this.#keyOf(name), options, async (kv) => {
      const good = kv && (await this.#codec.read(kv));
      return this.#codec.encode(await change(good?.value));
    });
  }

  /** Deletes a setting, under the same condition as `set`. If there is none, nothing happens. @throws as `set` */
  async delete(name: string, options: SetOptions = {}): Promise<void> {
    await this.#writer.remove(this.#keyOf(name), options);
  }

  /** Ends the watch, and all readers with `ClosedError`. `current` stays as it is. Idempotent; never rejects. */
  async close(): Promise<void> {
    await this.#follower.close();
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

  async #take(change: RangeChange): Promise<void> {
    const found = await Promise.all(this.#touchedBy(change).map((touched) => this.#look(touched)));
    if (this.#follower.signal.aborted) return; // closed while the schema was checking
    found.sort(([one], [other]) => (one < other ? -1 : 1));
    this.#tellProblems(found);
    this.#adopt(change.revision, found);
    for (const [name, entry] of found) {
      if (entry) this.#entries.set(name, entry);
      else this.#entries.delete(name);
    }
  }

  /** The settings that may be different, each once. */
  #touchedBy({ events, kvs }: RangeChange): readonly Touched[] {
    const nameOf = ({ key }: KeyValue): string => toText(key).slice(this.prefix.length);
    if (events) return events.map(({ type, kv }) => [nameOf(kv), type === 'put' ? kv : undefined]);
    const present = new Map([...kvs.values()].map((kv) => [nameOf(kv), kv]));
    const gone = [...this.#entries.keys()].filter((name) => !present.has(name));
    return [...present, ...gone.map((name) => [name, undefined] as const)];
  }

  async #look([name, kv]: Touched): Promise<Found<Value>> {
    if (!kv) return [name, undefined];
    const { modRevision } = kv;
    const known = this.#entries.get(name);
    if (this.#follower.seen && known?.modRevision === modRevision) return [name, known];
    // If the key was deleted and created again, the old value does not count.
    const last = known && known.modRevision >= kv.createRevision ? known.good : undefined;
    try {
      const good = await this.#codec.read(kv);
      // An unchanged value keeps its object.
      const value = last && isSame(last, good) ? last.value : good.value;
      return [name, { modRevision, good: { ...good, value }, problem: undefined }];
    } catch (error) {
      return [name, { modRevision, good: last, problem: error as InvalidValueError }];
    }
  }

  #tellProblems(found: readonly Found<Value>[]): void {
    const affected = found.filter(([name, entry]) => entry?.problem !== this.#entries.get(name)?.problem);
    if (affected.length === 0) return;
    for (const [name, entry] of affected) this.#invalid = this.#invalid.with(name, entry?.problem);
    const present = [...this.#invalid.toMap((problem) => problem).values()];
    this.#problems.present = present;
    for (const [, entry] of affected) {
      const problem = entry?.problem;
      if (!problem?.storedAt) continue;
      this.#problems.send(problem, present);
      report('conclave:config-failed', () => ({ key: problem.storedAt?.key ?? this.prefix, error: problem }));
    }
  }

  #adopt(revision: bigint, found: readonly Found<Value>[]): void {
    let { good } = this.#state;
    const changed: string[] = [];
    const removed: string[] = [];
    for (const [name, entry] of found) {
      const [last, now] = [good.get(name), entry?.good];
      if (last === now || (last && now && isSame(last, now))) continue;
      good = good.with(name, now);
      (now ? changed : removed).push(name);
    }
    const isFirst = this.#changes.present.length === 0;
    if (!isFirst && changed.length + removed.length === 0) return;
    this.#state = new TreeState(revision, good, { changed, removed, after: this.#state });
    this.#changes.send(this.#state);
    for (const name of [...changed, ...removed])
      report('conclave:config-changed', () => ({ key: this.prefix + name, revision }));
  }
}

/** For a reader that has missed what was between, or has seen nothing. */
function differenceBetween<Value>(before: GoodValues<Value> | undefined, now: GoodValues<Value>): Difference {
  const last = before?.toMap((good) => good) ?? new Map<string, GoodValue<Value>>();
  const present = now.toMap((good) => good);
  const isChanged = (name: string): boolean => {
    const [known, good] = [last.get(name), present.get(name)];
    return !known || !good || !isSame(known, good);
  };
  return {
    changed: [...present.keys()].filter(isChanged),
    removed: [...last.keys()].filter((name) => !present.has(name)),
  };
}
