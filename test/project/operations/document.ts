import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../program.js';
import { type Snippet, snippetsOf } from '../snippets.js';
import { tableIn } from '../tables.js';

const file = 'docs/reference/operations.md';
const text = readFileSync(join(root, file), 'utf8');

export function documentedTable(id: string): readonly (readonly string[])[] {
  return tableIn(file, id);
}

/** The snippet beside which a comment says just this. */
export function documentedSnippet(comment: string): Snippet {
  const [found, ...others] = snippetsOf(file, text).filter(({ comments }) => comments.includes(comment));
  if (!found || others.length > 0) throw new Error(`${file} has not exactly one block "${comment}"`);
  return found;
}
