import type { Change } from './record.js';

/** One version of a key, from a put until the next put or the deletion. */
export interface Form {
  readonly value: string;
  readonly from: number;
  /** The first revision at which this version is no longer current. */
  readonly to: number;
}

/** The lifetime of a key, from creation to deletion. A ticket has only one; other keys may have several. */
export interface Life {
  readonly key: string;
  /** The lease that the key was created with. */
  readonly lease: string;
  readonly createRevision: number;
  readonly createdAt: number;
  /** Infinity if the key still exists. */
  readonly deleteRevision: number;
  /** The time at which the deletion was observed, or Infinity if the key still exists. */
  readonly deletedAt: number;
  readonly forms: readonly Form[];
}

interface Growing extends Omit<Life, 'forms'> {
  readonly forms: { readonly value: string; readonly from: number; to: number }[];
}

/** Returns the lifetimes of all keys, in creation order. */
export function livesOf(changes: readonly Change[]): Life[] {
  const alive = new Map<string, Growing>();
  const lives: Growing[] = [];
  for (const { type, key, revision, at, value, lease } of changes) {
    const life = alive.get(key);
    const form = life?.forms.at(-1);
    if (form) form.to = revision;
    if (type === 'delete') {
      alive.delete(key);
      if (life) Object.assign(life, { deleteRevision: revision, deletedAt: at });
    } else if (life) {
      life.forms.push({ value, from: revision, to: Infinity });
    } else {
      const forms = [{ value, from: revision, to: Infinity }];
      const end = { deleteRevision: Infinity, deletedAt: Infinity };
      const born: Growing = { key, lease, createRevision: revision, createdAt: at, ...end, forms };
      alive.set(key, born);
      lives.push(born);
    }
  }
  return lives;
}

/** Selects the keys directly under a prefix, such as the tickets of a wait queue or the jobs of a queue. */
export function livesRightBelow(lives: readonly Life[], prefix: string): Life[] {
  return lives.filter(({ key }) => key.startsWith(prefix) && !key.includes('/', prefix.length));
}

export function isStanding({ createRevision, deleteRevision }: Life, revision: number): boolean {
  return createRevision <= revision && revision < deleteRevision;
}

/** Returns the version of a key at a revision, or undefined if the key did not exist. */
export function formAt({ forms }: Life, revision: number): Form | undefined {
  return forms.find(({ from, to }) => from <= revision && revision < to);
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
