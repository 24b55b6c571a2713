import { originalOf } from './overlay.js';

/** Splits a list into consecutive lists of at most `size` items. */
export function chunks<T>(items: readonly T[], size: number): readonly (readonly T[])[] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) =>
    items.slice(i * size, (i + 1) * size),
  );
}

/** Counts the items that pass `test` by binary search. They must precede all items that fail it. */
export function countWhile<T>(items: readonly T[], test: (item: T, index: number) => boolean): number {
  let count = 0;
  for (let end = items.length; count < end;) {
    const middle = (count + end) >>> 1;
    const item = items[middle];
    if (item !== undefined && test(item, middle)) count = middle + 1;
    else end = middle;
  }
  return count;
}

/** Like `Array.prototype.flatMap`, which V8 does not optimize and which is several times slower. */
export function flatMap<T, U>(items: readonly T[], map: (item: T, index: number) => readonly U[]): U[] {
  const results: U[] = [];
  items.forEach((item, index) => results.push(...map(item, index)));
  return results;
}

/** Checks for an object or an array. `null` and functions fail the check. */
export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

/** Returns a copy of an object without one property. */
export function without<T extends object, Key extends keyof T>(object: T, key: Key): Omit<T, Key> {
  const copy = { ...object };
  Reflect.deleteProperty(copy, key);
  return copy;
}

/**
 * Returns a function that calls `create` once for each object, and keeps the result as long as that object
 * lives. Modules use it to attach state to a client, store or session, which then need not import them.
 * An `overlay` shares the state of its original.
 */
export function weakMemo<Key extends object, Value>(create: (key: Key) => Value): (key: Key) => Value {
  const values = new WeakMap<Key, Value>();
  return (object) => values.getOrInsertComputed(originalOf(object), create);
}

/** A cache that keeps the entries that were set most recently. */
export class RecentMap<Value> {
  readonly #capacity: number;
  readonly #entries = new Map<string, Value>();

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get(key: string): Value | undefined {
    return this.#entries.get(key);
  }

  /** @param value undefined deletes the entry */
  set(key: string, value: Value | undefined): void {
    this.#entries.delete(key);
    if (value !== undefined) this.#entries.set(key, value);
    if (this.#entries.size > this.#capacity) this.#entries.delete(this.#entries.keys().next().value ?? key);
  }
}

/** Orders strings by code unit, as `sort` does by default. */
export function compareStrings(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
