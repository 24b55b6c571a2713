/** Returns the first two columns of each table that the benchmark prints, without the headings. */
export function tables(text: string): (readonly (readonly [string, string])[])[] {
  return [...text.matchAll(/^\| .+? \| Conclave \|.*\n\| -.*((?:\n\|.*)+)/gm)].map(([, rows = '']) =>
    [...rows.matchAll(/^\| (.+?) \| (.*?) \|/gm)].map(([, title = '', own = '']) => [title, own]),
  );
}
