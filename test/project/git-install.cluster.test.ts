import { cpSync, existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Consumer } from './consumer.js';
import { root, run } from './program.js';

/**
 * Installs the package from git, which has no `dist`: npm clones it, installs the devDependencies and builds
 * it. This uses a full core for 30 seconds, so it is not part of `npm test`.
 */
const consumer = new Consumer();
const clone = join(consumer.folder, 'clone');

beforeAll(async () => {
  await commitWorkingTree();
  await consumer.install(`git+file://${clone}`);
}, 300_000);

afterAll(() => consumer.remove());

/** Commits a copy of the working tree, without ignored files, to a new repository. */
async function commitWorkingTree(): Promise<void> {
  const listed = await run('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
    cwd: root,
  });
  const paths = listed.split('\0').filter((path) => path !== '' && existsSync(join(root, path)));
  mkdirSync(clone);
  for (const path of paths) cpSync(join(root, path), join(clone, path));
  const git = (...args: string[]): Promise<string> => run('git', args, { cwd: clone });
  await git('init', '--quiet');
  await git('add', '--all');
  const author = ['-c', 'user.name=Conclave', '-c', 'user.email=conclave@example.org'];
  await git(...author, '-c', 'commit.gpgSign=false', 'commit', '--quiet', '--message', 'The working tree');
}

describe('the package installed from a git URL', () => {
  it("runs the README's first program", async () => consumer.runFirstProgram());

  it('provides a CLI that prints its help', async () => {
    expect(await consumer.npx('conclave', '--help')).toContain('lock');
  });
});
