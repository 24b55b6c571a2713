import { afterEach, expect, it, vi } from 'vitest';
import { ageOf, formatHolder, escapeControls, printTable } from '../../../src/cli/io/printing.js';

afterEach(() => {
  vi.restoreAllMocks();
});

it('shows a holder by name, and adds its host and pid if the name differs from them', () => {
  const holder = { name: 'h:7', host: 'h', pid: 7, ns: 'n' };
  expect(formatHolder(holder)).toBe('h:7');
  expect(formatHolder({ ...holder, name: 'nightly' })).toBe('nightly (h:7)');
  expect(formatHolder(undefined)).toMatch(/^[a-z][a-z ]+$/);
});

it.each([
  [-5_000, '0 s'],
  [900, '0 s'],
  [59_999, '59 s'],
  [192_000, '3 m 12 s'],
  [7_200_000, '2 h 0 m'],
  [266_400_000, '3 d 2 h'],
])('formats an age of %d ms as %s', (ms, text) => {
  const since = '2026-01-01T00:00:00.000Z';
  expect(ageOf(since, Date.parse(since) + ms)).toBe(text);
});

it('escapes terminal control characters in a name', () => {
  expect(escapeControls('x\u001b[2J\u202ey')).toBe('x\\u{1b}[2J\\u{202e}y');
});

it('prints a table with any number of rows', () => {
  const printed: string[] = [];
  vi.spyOn(process.stdout, 'write').mockImplementation((text) => printed.push(String(text)) > 0);
  printTable(
    ['NAME', 'HOLDER'],
    Array.from({ length: 200_000 }, (_, i) => [`lock ${i}`, 'a']),
  );
  expect(printed).toHaveLength(200_001);
  expect(printed[0]).toBe('NAME         HOLDER\n');
});
