// npm runs this script when installing in a clone, and before packing a git dependency. Neither has `dist`,
// which is not checked in. An existing `dist` is left alone, because the scripts that use it rebuild it
// first.
import { execSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

process.chdir(fileURLToPath(new URL('..', import.meta.url)));
if (!existsSync('dist/index.js')) {
  if (isInstalled('typescript')) execSync('npm run --silent build', { stdio: 'inherit' });
  else
    console.log(
      'conclave was not built because its devDependencies are missing. Run `npm ci --include=dev`.',
    );
}

/** @param {string} name */
function isInstalled(name) {
  try {
    return import.meta.resolve(name) !== '';
  } catch {
    return false;
  }
}
