import { keyText } from '../model/key-text.js';
import { get } from '../model/operations.js';
import type { KeyValue } from '../model/results.js';
import { readTogether } from './read-together.js';
import type { Store } from '../store.js';

/** A version of a key, as a read without values returns it. */
export type KeyVersion = Pick<KeyValue, 'key' | 'modRevision'>;

/** The number of values per read. It is small because values can be large. */
const valuesPerRead = 16;
/** One `load` stops after this many values or bytes, and leaves the rest to the next one. */
const maxLoadedValues = 256;
const maxLoadedBytes = 4_000_000;

/** Decoded values by key version, so that each version is transferred only once. */
export class VersionCache<T> {
  readonly #decode: (kv: KeyValue) => T;
  #values = new Map<string, T>();

  constructor(decode: (kv: KeyValue) => T) {
    this.#decode = decode;
  }

  get(version: KeyVersion): T | undefined {
    return this.#values.get(versionId(version));
  }

  add(kv: KeyValue): void {
    this.#values.set(versionId(kv), this.#decode(kv));
  }

  /** Evicts all other versions. @returns the versions that are not cached */
  retain(versions: readonly KeyVersion[]): readonly KeyVersion[] {
    const previous = this.#values;
    this.#values = new Map();
    return versions.filter((version) => {
      const id = versionId(version);
      const value = previous.get(id);
      if (value !== undefined) this.#values.set(id, value);
      return value === undefined;
    });
  }

  /** Evicts all other versions, and reads the first missing ones. @throws the same errors as `Store.txn` */
  async load(store: Store, versions: readonly KeyVersion[], signal?: AbortSignal): Promise<void> {
    const missing = this.retain(versions).slice(0, maxLoadedValues);
    let bytes = 0;
    while (missing.length > 0 && bytes < maxLoadedBytes) {
      const reads = missing.splice(0, valuesPerRead).map(({ key }) => get(key));
      const { results } = await readTogether(store, reads, { signal });
      for (const kv of results.flatMap(({ kvs }) => kvs)) {
        this.add(kv);
        bytes += kv.value.length;
      }
    }
  }
}

export function versionId({ key, modRevision }: KeyVersion): string {
  return `${modRevision} ${keyText(key)}`;
}
