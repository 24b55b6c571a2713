/** An event with a duration and a rank in some order. */
export interface Ranked {
  readonly from: number;
  readonly to: number;
  readonly rank: number;
}

/**
 * Finds pairs in which one item ended before the other started, but does not have a lower rank. Returns at
 * most one pair per later item. Sweeps over the start times in O(n log n).
 */
export function outOfOrder<Item extends Ranked>(
  items: readonly Item[],
): { readonly earlier: Item; readonly later: Item }[] {
  const byBegin = [...items].sort((a, b) => a.from - b.from);
  const byEnd = [...items].sort((a, b) => a.to - b.to);
  const found: { readonly earlier: Item; readonly later: Item }[] = [];
  let ended = 0;
  let highest: Item | undefined;
  for (const later of byBegin) {
    for (let each = byEnd[ended]; each && each.to < later.from; each = byEnd[++ended])
      if (!highest || each.rank > highest.rank) highest = each;
    if (highest && highest.rank >= later.rank) found.push({ earlier: highest, later });
  }
  return found;
}
