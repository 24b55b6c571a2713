import { expect, it } from 'vitest';
import { current, releasesSince } from './released.js';

it.each(releasesSince())('%s finds the dependency versions that it was built with', (_, release) => {
  for (const [name, range] of Object.entries(release.dependencies)) {
    const alias = current.devDependencies[`released-${name}`];
    expect(
      alias ?? `npm:${name}@${current.dependencies[name]}`,
      'see test/support/fixtures/released/README.md',
    ).toBe(`npm:${name}@${range}`);
  }
});
