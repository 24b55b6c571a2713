import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';

/**
 * Finds the directory that contains `package.json`, even if this file was compiled into another subdirectory.
 */
function projectRoot(folder = import.meta.dirname): string {
  return existsSync(join(folder, 'package.json')) ? folder : projectRoot(dirname(folder));
}

/**
 * Returns the path of a non-TypeScript program in this folder. Such files are not copied when the tests are
 * compiled.
 */
export function asset(name: string): string {
  return join(projectRoot(), 'test/evidence/chaos/rig', name);
}
