import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from './program.js';

const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const readme = read('README.md');

/** The README's table row with this id. */
function row(id: string): string {
  return readme.split('\n').find((line) => line.includes(`<!-- id: ${id} -->`)) ?? '';
}

function numbersIn(text: string): string[] {
  return text.match(/\d+(?:,\d{3})*/g) ?? [];
}

/** The rows of a table that the benchmark writes into performance.md, with the median of the first contender, Conclave. */
function measured(table: string): { scenario: string; median: string }[] {
  const [, rest = ''] = read('docs/reference/performance.md').split(`<!-- measured: ${table} -->`);
  const rows = rest.slice(0, rest.indexOf('<!-- end -->')).matchAll(/^\| ([^|]+) \| ([\d,]+) ±/gm);
  return [...rows].map(([, scenario = '', median = '']) => ({ scenario, median }));
}

it.each([
  ['lock-rate', 'rates'],
  ['job-rate', 'queue rates'],
])('the README row %s quotes medians of performance.md', (id, table) => {
  const quoted = numbersIn(row(id));
  const matching = measured(table).filter(({ median }) => quoted.includes(median));
  // Any other number must be a parameter of a quoted scenario, such as its concurrency.
  const known = matching.flatMap(({ scenario, median }) => [median, ...numbersIn(scenario)]);
  expect(matching).not.toEqual([]);
  expect(quoted.filter((number) => !known.includes(number))).toEqual([]);
});
