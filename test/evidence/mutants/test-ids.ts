import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Matches an id at the end of a title, followed by the next argument of `it` or `describe`. */
const idInTitle = / #([a-z]+(?:-[a-z0-9]+)+)['"`],/g;
const relativeImport = /^(?:import (?!type )[^;]*? from|import) '(\.[^']*)\.js';/gm;

/** Matches the full name of each test that has one of these ids, or whose enclosing `describe` has one. */
export function titlePattern(ids: readonly string[]): RegExp {
  return new RegExp(` #(?:${ids.join('|')})(?: |$)`);
}

/**
 * Maps each id to the test files that run its test without etcd, relative to `root`. A test in a contract is run by the
 * files that import the contract.
 *
 * @throws Error if two tests have the same id
 */
export function testFilesById(root: string): Map<string, string[]> {
  const definedIn = new Map<string, string>();
  const modules = new Map<string, { ids: string[]; imports: string[] }>();
  const parse = (file: string): { ids: string[]; imports: string[] } => {
    const known = modules.get(file);
    if (known) return known;
    const source = readFileSync(join(root, file), 'utf8');
    const ids = [...source.matchAll(idInTitle)].map(([, id = '']) => id);
    for (const id of ids) {
      if (definedIn.has(id))
        throw new Error(`#${id} is in both ${definedIn.get(id)} and ${file}: rename one`);
      definedIn.set(id, file);
    }
    const imports = [...source.matchAll(relativeImport)]
      .map(([, path = '']) => join(dirname(file), `${path}.ts`))
      .filter((path) => path.startsWith('test') && existsSync(join(root, path)));
    modules.set(file, { ids, imports });
    return { ids, imports };
  };

  const filesById = new Map<string, string[]>();
  for (const name of readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' }).sort()) {
    if (!name.endsWith('.test.ts') || name.endsWith('.cluster.test.ts')) continue;
    const file = join('test', name);
    const reached = new Set([file]);
    for (const module of reached) {
      const { ids, imports } = parse(module);
      for (const id of ids) filesById.set(id, [...(filesById.get(id) ?? []), file]);
      for (const path of imports) reached.add(path);
    }
  }
  return filesById;
}
