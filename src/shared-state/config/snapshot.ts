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
    return this.#parts[this.#partIndexOf(name)]?.find(([each]) => each === name)?.[1];
  }

  /** @param value the new value, or undefined to remove the name */
  with(name: string, value: T | undefined): SettingsSnapshot<T> {
    const partIndex = this.#partIndexOf(name);
    const part = this.#parts[partIndex] ?? [];
    const next = part.findIndex(([each]) => each >= name);
    const at = next < 0 ? part.length : next;
    const deleteCount = part[at]?.[0] === name ? 1 : 0;
    const changed = part.toSpliced(at, deleteCount, ...(value ? [[name, value] as const] : []));
    return new SettingsSnapshot(this.#parts.toSpliced(partIndex, 1, ...split(changed)));
  }

  /** Returns all entries in order. */
  toMap<V>(convert: (value: T) => V): Map<string, V> {
    const all = new Map<string, V>();
    for (const part of this.#parts) for (const [name, value] of part) all.set(name, convert(value));
    return all;
  }

  /** Returns the index of the part that contains the name, or would contain it. */
  #partIndexOf(name: string): number {
    const next = this.#parts.findIndex(([first]) => first !== undefined && first[0] > name);
    return Math.max(0, (next < 0 ? this.#parts.length : next) - 1);
  }
}

function split<T>(items: Part<T>): readonly Part<T>[] {
  const parts: Part<T>[] = [];
  const length = items.length > maxPart ? maxPart / 2 : maxPart;
  for (let i = 0; i < items.length; i += length) parts.push(items.slice(i, i + length));
  return parts;
}
