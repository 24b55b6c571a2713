import { countWhile } from '../../base/collections.js';

/** The maximum number of names per part. An update copies one part and the list of parts. */
const maxPart = 128;

type Item<T> = readonly [name: string, value: T];
type Part<T> = readonly Item<T>[];

/** An immutable map, sorted by name. `with` returns a new snapshot that shares all unchanged parts. */
export class SettingsSnapshot<T extends object> {
  /** No part is empty. */
  readonly #parts: readonly Part<T>[];

  constructor(parts: readonly Part<T>[] = []) {
    this.#parts = parts;
  }

  get(name: string): T | undefined {
    const part = this.#parts[this.#partIndexOf(name)] ?? [];
    const item = part[countWhile(part, ([each]) => each < name)];
    return item?.[0] === name ? item[1] : undefined;
  }

  /** @param value the new value, or undefined to remove the name */
  with(name: string, value: T | undefined): SettingsSnapshot<T> {
    const partIndex = this.#partIndexOf(name);
    const part = this.#parts[partIndex] ?? [];
    const at = countWhile(part, ([each]) => each < name);
    const deleteCount = part[at]?.[0] === name ? 1 : 0;
    const changed = part.toSpliced(at, deleteCount, ...(value ? [[name, value] as const] : []));
    return new SettingsSnapshot(this.#parts.toSpliced(partIndex, 1, ...split(changed)));
  }

  *[Symbol.iterator](): Iterator<Item<T>> {
    for (const part of this.#parts) yield* part;
  }

  /** Returns all entries in order. */
  toMap<V>(convert: (value: T) => V): Map<string, V> {
    const all = new Map<string, V>();
    for (const part of this.#parts) for (const [name, value] of part) all.set(name, convert(value));
    return all;
  }

  /** Returns the index of the part that contains the name, or would contain it. */
  #partIndexOf(name: string): number {
    return Math.max(0, countWhile(this.#parts, ([first]) => first !== undefined && first[0] <= name) - 1);
  }
}

function split<T>(items: Part<T>): readonly Part<T>[] {
  const parts: Part<T>[] = [];
  const length = items.length > maxPart ? maxPart / 2 : maxPart;
  for (let i = 0; i < items.length; i += length) parts.push(items.slice(i, i + length));
  return parts;
}
