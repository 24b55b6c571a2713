import { expect, it } from 'vitest';
import { documentedSnippets, runSnippet } from '../project/snippet-runner.js';

const testing = 'docs/reference/testing.md';

// A test copied from the manual must catch the bugs that it targets, and must fail if it tested nothing.
it.each([
  ['does not fence', "await worker.store.put('counter', String(next));", 'seed 1: '],
  ['has a bug', "throw new TypeError('a bug');", 'TypeError: a bug'],
  ['is always refused', 'await hold.release(); hold.assertHeld();', 'nothing was ever added'],
])('the documented seed search fails for code that %s', async (_, broken, message) => {
  const commit = "await hold.commit([put('counter', String(next))]);";
  const search = documentedSnippets().find(({ file, code }) => file === testing && code.includes(commit));
  if (!search) throw new Error(`no program with ${commit} in ${testing}`);
  await expect(runSnippet({ ...search, code: search.code.replace(commit, broken) })).rejects.toThrow(message);
});
