import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Check, countsOf } from './check.js';

const page = 'docs/internals/evidence.md';

/** One complete run of a part. */
export interface Run {
  /** The id of the part's row in the page. */
  readonly part: string;
  readonly checks: readonly Check[];
  readonly commit: string;
  /** The command that repeats the run. */
  readonly command: string;
}

export function recordRun(root: string, run: Run): void {
  updatePage(root, (text) => withRun(text, run));
}

export function updatePage(root: string, update: (text: string) => string): void {
  const path = join(root, page);
  writeFileSync(path, update(readFileSync(path, 'utf8')));
}

/** Replaces the last three cells of the part's row: result, commit and command. */
export function withRun(text: string, { part, checks, commit, command }: Run): string {
  const row = text.split('\n').find((line) => line.includes(`<!-- id: ${part} -->`));
  if (row === undefined) throw new Error(`${page} has no row with the id ${part}; add one`);
  const cells = [...row.split(' | ').slice(0, -3), countsOf(checks), commit, `\`${command}\` |`];
  return text.replace(row, () => cells.join(' | '));
}

/** @throws RangeError if there are uncommitted changes, because such a run could not be reproduced */
export function cleanCommit(root: string): string {
  const git = (...args: string[]): string =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();
  const changes = git('status', '--porcelain', '--', '.', `:!${page}`);
  if (changes !== '')
    throw new RangeError(`a recorded run names its commit, so commit these first:\n${changes}`);
  return git('rev-parse', '--short', 'HEAD');
}
