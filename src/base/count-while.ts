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
