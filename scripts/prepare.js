// npm runs this script when installing in a clone, when another project installs the clone by its path, and
// before packing a git dependency. A fresh clone has no `dist`, which is not checked in. An existing `dist` is
// left alone, because the scripts that use it rebuild it first.
//
// `prepack` removes this script from package.json, and `postpack` restores it. A tarball needs no build, but npm would
// ask whoever installs it to approve the script.
import { execSync } from 'node:child_process';
import { existsSync, realpathSync } from 'node:fs';
import { join } from 'node:path';

const buildTools = ['typescript', 'rolldown', 'esbuild'];

process.chdir(join(import.meta.dirname, '..'));
if (!existsSync('dist/index.js')) await build();

async function build() {
  if (!buildTools.every(isInstalled)) {
    if (!isInstalledByPath())
      return console.log(
        'conclave was not built because its devDependencies are missing. Run `npm ci --include=dev`.',
      );
    // npm only links to the clone, and installs none of its dependencies.
    npm('ci --include=dev --ignore-scripts --no-audit --no-fund');
  }
  await import('./build.js');
}

/** Returns whether npm is installing the clone into another project, or globally. */
function isInstalledByPath() {
  const { npm_config_local_prefix: project = '.', npm_config_global: isGlobal } = process.env;
  return isGlobal === 'true' || realpathSync(project) !== realpathSync('.');
}

/**
 * Runs npm in the clone. The flags override the destination that it inherits from the outer npm.
 *
 * @param {string} command
 */
function npm(command) {
  execSync(`npm ${command} --prefix . --no-global`, { stdio: 'inherit' });
}

/** @param {string} name */
function isInstalled(name) {
  try {
    return import.meta.resolve(name) !== '';
  } catch {
    return false;
  }
}
