// Ties the migration guide to the programs that `npm run verify -- migration` runs.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { root } from '../project/program.js';
import { idioms } from './idioms.js';

const guide = readFileSync(join(root, 'docs/getting-started/migration.md'), 'utf8');
const placeholders = ['fn', 'n', 'ms', 'options', 'file', 'job', 'delivery', 'queue', 'worker'];

const capturesIn = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, each]) => each!);
const codeIn = (cell: string): string[] => capturesIn(cell, /`(.+?)`/g);
const namesIn = (code: string): string[] => code.match(/\b[a-z]\w*/gi) ?? [];

function rowsOf(library: string): { key: string; before: string; after: string }[] {
  return guide
    .split('\n\n')
    .filter((block) => block.startsWith(`| ${library} | Conclave |`))
    .flatMap((table) => table.trim().split('\n').slice(2))
    .map((line) => line.split('|'))
    .map(([, before = '', after = '']) => ({ key: codeIn(before)[0] ?? before, before, after }));
}

function unusedNames(cell: string, program: string): string[] {
  const used = [...namesIn(program), ...placeholders];
  return codeIn(cell)
    .flatMap(namesIn)
    .filter((name) => !used.includes(name));
}

describe.each(Object.entries(idioms))('the tables for %s', (library, programs) => {
  const rows = rowsOf(library);

  it('have one row for each pair of programs', () => {
    expect(rows.map(({ key }) => key).sort()).toEqual(Object.keys(programs).sort());
  });

  it.each(rows)('$key names only what its programs use, and has their differences in bold', (row) => {
    const { before, after, same, differences = {} } = programs[row.key]!;
    const pairs = Object.values(differences).flatMap((fields) => Object.values(fields));
    const observed = JSON.stringify([same, pairs.map(([, ours]) => ours)]);

    expect(unusedNames(row.before, String(before))).toEqual([]);
    expect(unusedNames(row.after, String(after) + observed)).toEqual([]);
    expect(capturesIn(row.after, /\*\*(.+?)\*\*/g)).toEqual(Object.keys(differences));
    for (const [theirs, ours] of pairs) expect(ours).not.toEqual(theirs);
  });
});
