import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from './program.js';

const read = (file: string): string => readFileSync(join(root, file), 'utf8');

/** Lists the cells of a table as `row / column: value`. */
function cellsOf(table: string): string[] {
  const [heading = [], , ...rows] = table
    .trim()
    .toLowerCase()
    .split('\n')
    .map((line) => line.split(/ *\| */).slice(1, -1));
  return rows.flatMap(([label = '', ...values]) =>
    values.flatMap((value, i) => (value ? `${label} / ${heading[i + 1]}: ${value}` : [])),
  );
}

function measuredCells(name: string): string[] {
  const [, rest = ''] = read('bench/results.md').split(new RegExp(`<!-- (?:measured|copied): ${name} -->`));
  return cellsOf(rest.slice(0, rest.indexOf('<!-- end -->')));
}

const withoutSpread = (cell: string): string => cell.replace(/ ± \d+ %$/, '');

it.each(['README.md', 'docs/reference/performance.md'])(
  '%s quotes the figures of bench/results.md',
  (file) => {
    const quotes = [...read(file).matchAll(/<!-- quotes: (.+) -->\n((?:\|.*\n)+)/g)];
    expect(quotes).not.toEqual([]);
    for (const [, names = '', table = ''] of quotes) {
      const measured = names.split(', ').flatMap(measuredCells);
      const quotable = [...measured, ...measured.map(withoutSpread)];
      expect(cellsOf(table).filter((cell) => !quotable.includes(cell))).toEqual([]);
    }
  },
);

it('bench/results.md has no figure whose spread exceeds half its value', () => {
  const spreads = [...read('bench/results.md').matchAll(/± ?(\d+) ?%/g)].map(([, text]) => Number(text));

  expect(spreads).not.toEqual([]);
  expect(spreads.filter((spread) => spread > 50)).toEqual([]);
});
