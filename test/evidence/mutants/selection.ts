import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import { root } from '../../project/program.js';
import { editsOf, type Mutant } from './mutant.js';

/**
 * Returns the mutants that match any filter, or all of them if there is none. A filter is a folder or file of `src`,
 * or part of a name. The first meaning that matches applies, so `lock` selects only that folder.
 *
 * @throws RangeError if a filter matches no mutant
 */
export function select(mutants: readonly Mutant[], filters: readonly string[]): readonly Mutant[] {
  if (filters.length === 0) return mutants;
  return [...new Set(filters.flatMap((filter) => matching(mutants, filter)))];
}

function matching(mutants: readonly Mutant[], filter: string): Mutant[] {
  const path = posix.join(filter, '/').replace(/^(?:src\/)?/, 'src/');
  const isFolder = existsSync(join(root, path));
  const found = [
    mutants.filter((mutant) => editsOf(mutant).some(({ file }) => `${file}/`.startsWith(path))),
    mutants.filter(({ name }) => !isFolder && name.includes(filter)),
  ].find(({ length }) => length > 0);
  if (found) return found;
  throw new RangeError(
    `no mutant matches ${JSON.stringify(filter)}; pass a folder or file (src/lock) or part of a name`,
  );
}
