/**
 * Returns a suggestion to append to a message, or an empty string if no name is within two edits of `typed`.
 */
export function didYouMean(typed: string, names: readonly string[]): string {
  const near = names
    .map((name) => ({ name, typos: typosBetween(typed, name) }))
    .filter(({ name, typos }) => typos <= Math.min(2, name.length / 3))
    .sort((a, b) => a.typos - b.typos)[0];
  return near ? `. Did you mean ${near.name}?` : '';
}

/** Returns the edit distance between two strings. Swapping two adjacent letters counts as one edit. */
function typosBetween(a: string, b: string): number {
  let beforeLast: readonly number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const isSwap = a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      row.push(
        Math.min(
          (last[j] ?? 0) + 1,
          (row[j - 1] ?? 0) + 1,
          (last[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1),
          isSwap ? (beforeLast[j - 2] ?? Infinity) + 1 : Infinity,
        ),
      );
    }
    [beforeLast, last] = [last, row];
  }
  return last[b.length] ?? 0;
}
