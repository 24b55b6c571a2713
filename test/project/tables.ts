import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './program.js';

type Row = readonly string[];

/** Returns the cells of the table directly below the line `<!-- id: ID -->`, without its headings. */
export function tableIn(file: string, id: string): readonly Row[] {
  const lines = readFileSync(join(root, file), 'utf8').split('\n');
  const start = lines.indexOf(`<!-- id: ${id} -->`);
  if (start < 0 || !lines[start + 1]?.startsWith('|'))
    throw new Error(`${file} has no table with the id ${id}`);
  const rows = lines.slice(start + 3);
  const end = rows.findIndex((line) => !line.startsWith('|'));
  return rows.slice(0, end < 0 ? undefined : end).map((row) =>
    row
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
}

/** Returns the `<!-- id: ID -->` in the first cell of a row, or the text of that cell if it has none. */
export function idOf([first = '']: Row): string {
  return /<!-- id: (\S+) -->/.exec(first)?.[1] ?? first;
}
