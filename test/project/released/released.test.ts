import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { current, releasesSince } from './released.js';

it.each(releasesSince())('%s finds the dependency versions that it was built with', (_, release) => {
  const missing = Object.entries(release.dependencies).filter(
    ([name, range]) =>
      current.dependencies[name] !== range && !existsSync(join(release.folder, 'node_modules', name)),
  );
  expect(missing, 'bundle them: see test/support/fixtures/released/README.md').toEqual([]);
});
