import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { manual } from './documents.js';
import { root } from './program.js';

/**
 * A page marks each guarantee with `<!-- id: ID -->`, and a test cites it with `// PAGE: ID` on the line above. Either
 * side can be reworded, and a search for the id finds both.
 */
function citationsIn(source: string): { page: string; id: string; code: string }[] {
  const found = source.matchAll(/^ *\/\/ ([a-z-]+\.md): (.+)(?=\n(?: *\/\/.*\n)* *(.*))/gm);
  return [...found].map(([, page = '', id = '', code = '']) => ({ page, id, code }));
}

/** A guarantee starts with its name in bold, in a list item. */
const guarantee = /^- \*\*.+?\*\*(?: <!-- id: (\S+) -->)?/gm;
/** A table row other than the header has its id at the end of its first cell. */
const row = /^\| [^|]+?(?: <!-- id: (\S+) -->)? \|(?!.*\n\|-)/gm;
const section = /^## .+(?:\n<!-- id: (\S+) -->)?/gm;

/**
 * Returns the id of each match. A match without an id yields its text, which cannot be cited, so the test
 * reports it.
 */
function idsIn(page: string, pattern: RegExp): string[] {
  return [...page.matchAll(pattern)].map(([text, id]) => id ?? text);
}

const pages = manual();

/** Returns the text of the only page in docs/ that has this file name. */
function read(name: string): string {
  const [page, ...others] = pages.filter(({ file }) => file.endsWith(`/${name}`));
  if (!page || others.length > 0) throw new Error(`expected exactly one page named ${name} in docs/`);
  return page.text;
}

const citations = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.ts'))
  .flatMap((file) => citationsIn(readFileSync(join(root, 'test', file), 'utf8')));

const isCited = (page: string, id: string): boolean =>
  citations.some((each) => each.page === page && each.id === id);

it.each([
  ['guarantees.md', guarantee],
  ['migration.md', section],
])('every guarantee of %s has a unique id and a test', (page, pattern) => {
  const ids = idsIn(read(page), pattern);
  expect(ids).toEqual([...new Set(ids)]);
  expect(ids.filter((id) => !isCited(page, id))).toEqual([]);
});

it('every row of failures.md has an id and a test', () => {
  expect(idsIn(read('failures.md'), row).filter((id) => !isCited('guarantees.md', id))).toEqual([]);
});

it('every citation names an id of its page', () => {
  // One guarantee can span an item of guarantees.md and several rows of failures.md, so the pages share their ids.
  const textOf = (page: string): string => read(page) + (page === 'guarantees.md' ? read('failures.md') : '');
  expect(citations.filter(({ page, id }) => !textOf(page).includes(`<!-- id: ${id} -->`))).toEqual([]);
});

it('every citation is directly above a test, a scenario or a workload', () => {
  const test = /^(it|test|describe)\b|^export const \w+: (Scenario|Workload|readonly Workload\[\]) =/;
  expect(citations.filter(({ code }) => !test.test(code))).toEqual([]);
});

it('parses citations and ids', () => {
  const source = ['  // a.md: one', '  // b.md: two', '  // a remark', "  it('x', f);"].join('\n');
  const code = "it('x', f);";
  expect(citationsIn(source)).toEqual([
    { page: 'a.md', id: 'one', code },
    { page: 'b.md', id: 'two', code },
  ]);
  const page = [
    ...['## A', '<!-- id: a -->', '## B', '**Not a guarantee**'],
    ...['- **One.** <!-- id: one --> Text', '- **Two.** Text'],
    ...['| Header | x |', '|---|---|', '| Three <!-- id: three --> | x |', '| Four | x |'],
  ].join('\n');
  expect(idsIn(page, guarantee)).toEqual(['one', '- **Two.**']);
  expect(idsIn(page, row)).toEqual(['three', '| Four |']);
  expect(idsIn(page, section)).toEqual(['a', '## B']);
});
