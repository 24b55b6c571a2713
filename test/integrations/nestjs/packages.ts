import { fromNpm } from '../../support/rig/packages.js';

/**
 * Installs a major version of Nest with the matching TypeScript version.
 *
 * @returns the directory that contains the `node_modules`
 */
export function installNest(version: 11 | 12): Promise<string> {
  const nest = ['common', 'core', 'platform-express', 'terminus'].map((name) => `@nestjs/${name}@${version}`);
  const others =
    version === 11 ? ['@nestjs/schedule@6', 'typescript@5'] : ['@nestjs/schedule@12', 'typescript@6'];
  return fromNpm(...nest, ...others, 'reflect-metadata@0.2', 'rxjs@7', '@types/node@26');
}
