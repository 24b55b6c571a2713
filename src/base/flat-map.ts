/** Like `Array.prototype.flatMap`, which V8 does not optimize and which is several times slower. */
export function flatMap<T, U>(items: readonly T[], map: (item: T, index: number) => readonly U[]): U[] {
  const results: U[] = [];
  items.forEach((item, index) => results.push(...map(item, index)));
  return results;
}
