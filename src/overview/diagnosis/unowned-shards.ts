import { idOf } from '../resource-id.js';
import type { GroupView } from '../views.js';

/** Of a group that has shards without an owner. */
export interface Orphaned {
  /** For how long that was seen of one and the same shard. */
  readonly forMs: number;
  /** It was so at the first look, and may have been for months. */
  readonly wasFoundSo: boolean;
}

/** The store does not say since when a shard has no owner: this remembers it from look to look. */
export class Orphans {
  /** By shard and group: one shard after the other may be found while it is handed over. */
  #since = new Map<string, number>();
  #firstLookAt: number | undefined;

  /** @param groups all that there are @returns those with shards that nobody owns */
  see(groups: readonly GroupView[], now: number): readonly (readonly [GroupView, Orphaned])[] {
    this.#firstLookAt ??= now;
    const before = this.#since;
    this.#since = new Map();
    return groups.flatMap((group) => {
      let earliest = Infinity;
      for (const shard of group.orphanShards ?? []) {
        const id = `${shard} ${idOf(group)}`;
        const since = before.get(id) ?? now;
        this.#since.set(id, since);
        earliest = Math.min(earliest, since);
      }
      if (earliest === Infinity) return [];
      return [[group, { forMs: now - earliest, wasFoundSo: earliest === this.#firstLookAt }] as const];
    });
  }
}
