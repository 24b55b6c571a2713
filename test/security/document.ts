import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { root } from '../project/program.js';
import { type Snippet, snippetsOf } from '../project/snippets.js';
import { tableIn } from '../project/tables.js';

const file = 'docs/operations/security.md';
const text = readFileSync(join(root, file), 'utf8');

/** The commands that docs/operations/security.md marks with `<!-- commands: NAME -->`. */
export function documentedCommands(name: string): Snippet {
  const [found, ...others] = snippetsOf(file, text).filter(({ comments }) =>
    comments.includes(`commands: ${name}`),
  );
  if (!found || others.length > 0) throw new Error(`${file} has not exactly one block of commands "${name}"`);
  return found;
}

/** Reads a permission table, which maps each feature to the key prefixes that it needs. */
export function documentedNeeds(id: string): ReadonlyMap<string, readonly string[]> {
  return new Map(
    tableIn(file, id).map(([use = '', needs = '']) => [
      use,
      [...needs.matchAll(/`([^`]+)`/g)].map(([, prefix = '']) => prefix),
    ]),
  );
}
