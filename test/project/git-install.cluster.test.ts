// Installs the package from a fresh clone, which has neither `dist` nor `node_modules`. Each installation builds
// it after installing all devDependencies, so this is part of `verify`.
import { cpSync, existsSync, mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Consumer } from './consumer.js';
import { root, run } from './program.js';

const timeoutMs = 300_000;

/** Commits a copy of the working tree, without ignored files, to a new repository in `clone`. */
async function commitWorkingTree(clone: string): Promise<void> {
  const listed = await run('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
    cwd: root,
  });
  const paths = listed.split('\0').filter((path) => path !== '' && existsSync(join(root, path)));
  mkdirSync(clone, { recursive: true });
  for (const path of paths) cpSync(join(root, path), join(clone, path));
  const git = (...args: string[]): Promise<string> => run('git', args, { cwd: clone });
  await git('init', '--quiet');
  await git('add', '--all');
  const author = ['-c', 'user.name=Conclave', '-c', 'user.email=conclave@example.org'];
  await git(...author, '-c', 'commit.gpgSign=false', 'commit', '--quiet', '--message', 'The working tree');
}

/** Installs a package into an empty project, and returns npm's warnings. */
async function warningsOfInstalling(spec: string): Promise<string[]> {
  using project = new Consumer();
  const install = 'npm install --prefix . --prefer-offline --no-audit --no-fund "$0" 2>&1';
  const output = await project.run('sh', ['-c', install, spec], timeoutMs);
  return output.split('\n').filter((line) => line.startsWith('npm warn'));
}

function installForProduction(cwd: string): Promise<string> {
  return run('npm', ['ci', '--omit=dev', '--prefer-offline', '--no-audit', '--no-fund'], { cwd, timeoutMs });
}

describe.each([
  { source: 'a git URL', scheme: 'git+file://' },
  { source: 'the path of a clone', scheme: '' },
])('the package installed from $source', ({ scheme }) => {
  let consumer: Consumer;
  // Outside the project, because npm installs the dependencies of a folder inside it.
  let elsewhere: Consumer;

  beforeAll(async () => {
    [consumer, elsewhere] = [new Consumer(), new Consumer()];
    await commitWorkingTree(elsewhere.folder);
    await consumer.install(scheme + elsewhere.folder);
  }, timeoutMs);

  afterAll(() => [consumer, elsewhere].forEach((each) => each.remove()));

  it("runs the README's first program", async () => consumer.runFirstProgram());

  it('provides a CLI that prints its help', async () => {
    expect(await consumer.npx('conclave', '--help')).toContain('lock');
  });

  if (scheme === '')
    it('works after production installs in the clone and in the project', async () => {
      await installForProduction(elsewhere.folder);
      await installForProduction(consumer.folder);

      await consumer.runFirstProgram();
      expect(existsSync(join(elsewhere.folder, 'node_modules/typescript'))).toBe(false);
    });
});

it('a production install in a fresh clone succeeds, and explains how to build', async () => {
  using clone = new Consumer();
  await commitWorkingTree(clone.folder);

  expect(await installForProduction(clone.folder)).toContain('npm ci --include=dev');
  expect(existsSync(join(clone.folder, 'node_modules/typescript'))).toBe(false);
});

it('npm pack leaves the clone unchanged, and its tarball causes no warning of its own', async () => {
  using clone = new Consumer();
  await commitWorkingTree(clone.folder);
  symlinkSync(join(root, 'node_modules'), join(clone.folder, 'node_modules'));

  await clone.run('npm', ['pack'], timeoutMs);
  const tarball = readdirSync(clone.folder).find((name) => name.endsWith('.tgz'))!;
  const warnings = await warningsOfInstalling(join(clone.folder, tarball));

  expect(await clone.run('git', ['diff'])).toBe('');
  // etcd3 depends on protobufjs, which has an install script.
  expect(warnings.flatMap((line) => /[\w-]+(?=@\d)/.exec(line) ?? [])).toEqual(['protobufjs']);
});
