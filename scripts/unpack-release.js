// Unpacks a released package from the fixtures, for the tests and the benchmark.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';

const aliasPrefix = 'released-';

/**
 * Unpacks a release inside the project, so that it finds its dependencies. Where the project has moved on to another
 * version, it installs the old one as `released-NAME`, and the release gets a copy of that.
 *
 * @param {string} root the folder of the project
 * @param {string} commit
 * @returns {string} the folder of the package
 */
export function unpackRelease(root, commit) {
  const archive = join(root, `test/support/fixtures/released/conclave-${commit}.tar.gz`);
  /** @type {{ devDependencies: Record<string, string> }} */
  const { devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const aliases = Object.entries(devDependencies).filter(([name]) => name.startsWith(aliasPrefix));
  const digest = createHash('sha256').update(readFileSync(archive)).update(aliases.join()).digest('hex');
  const folder = join(root, '.cache', `released-${digest.slice(0, 12)}`);
  if (existsSync(folder)) return join(folder, 'package');
  mkdirSync(join(root, '.cache'), { recursive: true });
  const fresh = mkdtempSync(join(root, '.cache/unpacking-'));
  // GNU tar, which Git for Windows installs, takes the drive letter of an absolute path for a host name.
  execFileSync('tar', ['-xzf', relative(fresh, archive)], { cwd: fresh });
  const modules = join(fresh, 'package/node_modules');
  for (const [alias] of aliases)
    cpSync(join(root, 'node_modules', alias), join(modules, alias.slice(aliasPrefix.length)), {
      recursive: true,
    });
  try {
    renameSync(fresh, folder);
  } catch (error) {
    // Another process unpacked it first.
    rmSync(fresh, { recursive: true });
    if (!existsSync(folder)) throw error;
  }
  return join(folder, 'package');
}
