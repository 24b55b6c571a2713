import { decodeName, isValidName } from '../../../base/keys.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { CacheEntry, Folder, NamespaceCache } from '../cache/namespace-cache.js';

const decoded = new WeakMap<CacheEntry, unknown>();

/**
 * Decodes the resources of a folder, each state of each resource only once.
 *
 * @param decode must be the same for every call with this folder. It returns undefined to omit a resource
 */
export function decodeEntries<T>(
  { folders }: NamespaceCache,
  folder: Folder,
  decode: (name: string, kvs: readonly KeyValue[]) => T | undefined,
): readonly T[] {
  const resources: T[] = [];
  for (const [name, entry] of folders[folder]) {
    if (!decoded.has(entry))
      decoded.set(entry, isValidName(name) ? decode(decodeName(name), [...entry.kvs.values()]) : undefined);
    const resource = decoded.get(entry) as T | undefined;
    if (resource !== undefined) resources.push(resource);
  }
  return resources;
}
