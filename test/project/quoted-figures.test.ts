import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from './program.js';

const read = (file: string): string => readFileSync(join(root, file), 'utf8');

/** Lists the cells of a table as `row / column: value`. A row's label may have a prefix, such as `Jobs: `. */
function cellsOf(table: string): string[] {
  const [heading = [], , ...rows] = table
    .trim()
    .toLowerCase()
    .split('\n')
    .map((line) => line.split(/ *\| */).slice(1, -1));
  return rows.flatMap(([label = '', ...values]) =>
    values.flatMap((value, i) =>
      value ? `${label.replace(/^\w+: /, '')} / ${heading[i + 1]}: ${value}` : [],
    ),
  );
}

function measuredCells(name: string): string[] {
  const [, rest = ''] = read('bench/results.md').split(new RegExp(`<!-- (?:measured|copied): ${name} -->`));
  return cellsOf(rest.slice(0, rest.indexOf('<!-- end -->')));
}

const isRatio = (cell: string): boolean => cell.includes(' / ratio: ');
const numberIn = (cell = ''): number => parseFloat(cell.replace(/.*: /, '').replaceAll(',', ''));

it.each(['README.md', 'docs/reference/performance.md'])(
  '%s quotes the figures of bench/results.md',
  (file) => {
    const quotes = [...read(file).matchAll(/<!-- quotes: (.+) -->\n((?:\|.*\n)+)/g)];
    expect(quotes).not.toEqual([]);
    for (const [, names = '', table = ''] of quotes) {
      const measured = names.split(', ').flatMap(measuredCells);
      const cells = cellsOf(table);
      expect(cells.filter((cell) => !isRatio(cell) && !measured.includes(cell))).toEqual([]);
      // A ratio divides the two figures before it.
      for (const [i, cell] of cells.entries()) {
        const ratio = numberIn(cells[i - 2]) / numberIn(cells[i - 1]);
        if (isRatio(cell)) expect(numberIn(cell), cell).toBe(Number(ratio.toPrecision(2)));
      }
    }
  },
);
