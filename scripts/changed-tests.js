// Which test folders `npm run test:fast` runs.
import { execFileSync } from 'node:child_process';

/**
 * Folders of `src` that are also tested outside the folder of `test` with the same name.
 * @type {Record<string, string[]>}
 */
const alsoTestedIn = { core: ['lock', 'shared-state/rate'] };

/** Uncommitted changes, or the files of the last commit if there are none. */
export function changedFiles() {
  const uncommitted = [
    ...git('diff', '--name-only', '--no-renames', '-z', 'HEAD'),
    ...git('ls-files', '--others', '--exclude-standard', '-z'),
  ];
  return uncommitted.length > 0 ? uncommitted : git('log', '-1', '--format=', '--name-only', '-m', '-z');
}

/**
 * @param {string[]} files paths relative to the root of the project
 * @returns {string[]} test folders, each with a final slash
 */
export function testFoldersOf(files) {
  const folders = new Set(files.flatMap(foldersOf).map((folder) => `test/${folder}/`));
  return folders.has('test/support/') ? ['test/'] : [...folders].sort();
}

/** @param {string} file */
function foldersOf(file) {
  if (file === 'vitest.config.ts') return ['support'];
  const [top = '', folder = '', ...rest] = file.split('/');
  if (top === 'src') return rest.length > 0 ? [folder, ...(alsoTestedIn[folder] ?? [])] : ['project'];
  // Every test of the recipes and of security needs etcd, and those of the site need its build.
  if (top === 'test' && rest.length > 0 && !['recipes', 'security', 'site'].includes(folder)) return [folder];
  if (top === 'docs' && folder === 'operations') return ['operations', 'project'];
  return ['bench', 'deploy', 'examples'].includes(top) ? [top] : ['project'];
}

/** @param {string[]} args */
function git(...args) {
  return execFileSync('git', args, { encoding: 'utf8' }).split('\0').filter(Boolean);
}
