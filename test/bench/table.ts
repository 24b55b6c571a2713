/** Returns the cells of each table that the benchmark prints, without the headings. */
export function tables(text: string): string[][][] {
  return [...text.matchAll(/^\| .+? \| Conclave \|.*\n\| -.*((?:\n\|.*)+)/gm)].map(([, rows = '']) =>
    rows
      .trim()
      .split('\n')
      .map((row) => row.slice(2, -2).split(' | ')),
  );
}
