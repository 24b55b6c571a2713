import { countWhile } from '../../base/collections.js';

interface Entry<Key> {
  readonly key: Key;
  readonly at: number;
}

/** One due time for each key, so that any number of keys needs only one timer. */
export class DueTimes<Key> {
  readonly #byKey = new Map<Key, Entry<Key>>();
  /** Ordered by time. */
  readonly #entries: Entry<Key>[] = [];

  /** The earliest time, or Infinity. */
  get next(): number {
    return this.#entries[0]?.at ?? Infinity;
  }

  /** Replaces the time of a key. Infinity removes the key. */
  set(key: Key, at: number): void {
    const entries = this.#entries;
    const old = this.#byKey.get(key);
    if (old) {
      const earlier = countWhile(entries, (each) => each.at < old.at);
      entries.splice(entries.indexOf(old, earlier), 1);
      this.#byKey.delete(key);
    }
    if (at === Infinity) return;
    const entry = { key, at };
    const index = countWhile(entries, (each) => each.at <= at);
    entries.splice(index, 0, entry);
    this.#byKey.set(key, entry);
  }

  /** Removes and returns the keys that are due by this time. */
  takeUntil(time: number): readonly Key[] {
    const count = countWhile(this.#entries, ({ at }) => at <= time);
    const keys = this.#entries.splice(0, count).map(({ key }) => key);
    for (const key of keys) this.#byKey.delete(key);
    return keys;
  }
}
