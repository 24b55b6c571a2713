import type { Change } from './record.js';

/** One version of a key, from a put until the next put or the deletion. */
export interface KeyVersion {
  readonly value: string;
  readonly from: number;
  /** The first revision at which this version is no longer current. */
  readonly to: number;
}

/** The lifetime of a key, from creation to deletion. A key may have several. */
export interface Lifetime {
  readonly key: string;
  /** The lease that the key was created with. */
  readonly lease: string;
  readonly createRevision: number;
  readonly createdAt: number;
  /** Infinity if the key still exists. */
  readonly deleteRevision: number;
  /** The time at which the deletion was observed, or Infinity if the key still exists. */
  readonly deletedAt: number;
  readonly versions: readonly KeyVersion[];
}

interface MutableLifetime extends Omit<Lifetime, 'versions'> {
  readonly versions: { readonly value: string; readonly from: number; to: number }[];
}

/** Returns the lifetimes of all keys, in creation order. */
export function lifetimesOf(changes: readonly Change[]): Lifetime[] {
  const alive = new Map<string, MutableLifetime>();
  const lifetimes: MutableLifetime[] = [];
  for (const { type, key, revision, at, value, lease } of changes) {
    const lifetime = alive.get(key);
    const version = lifetime?.versions.at(-1);
    if (version) version.to = revision;
    if (type === 'delete') {
      alive.delete(key);
      if (lifetime) Object.assign(lifetime, { deleteRevision: revision, deletedAt: at });
    } else if (lifetime) {
      lifetime.versions.push({ value, from: revision, to: Infinity });
    } else {
      const versions = [{ value, from: revision, to: Infinity }];
      const end = { deleteRevision: Infinity, deletedAt: Infinity };
      const created: MutableLifetime = {
        key,
        lease,
        createRevision: revision,
        createdAt: at,
        ...end,
        versions,
      };
      alive.set(key, created);
      lifetimes.push(created);
    }
  }
  return lifetimes;
}

/** Selects the keys directly under a prefix, such as the tickets of a wait queue or the jobs of a queue. */
export function lifetimesDirectlyUnder(lifetimes: readonly Lifetime[], prefix: string): Lifetime[] {
  return lifetimes.filter(({ key }) => key.startsWith(prefix) && !key.includes('/', prefix.length));
}

export function existsAt({ createRevision, deleteRevision }: Lifetime, revision: number): boolean {
  return createRevision <= revision && revision < deleteRevision;
}

/** Returns the version of a key at a revision, or undefined if the key did not exist. */
export function versionAt({ versions }: Lifetime, revision: number): KeyVersion | undefined {
  return versions.find(({ from, to }) => from <= revision && revision < to);
}

/** Returns the revision of the last change observed by this time, or 0 before the first change. */
export function revisionAt(changes: readonly Change[], time: number): number {
  let [low, high] = [0, changes.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((changes[middle]?.at ?? 0) <= time) low = middle + 1;
    else high = middle;
  }
  return changes[low - 1]?.revision ?? 0;
}
