import { join } from 'node:path';
import { expect, it } from 'vitest';
import { programOf } from './compiler.js';
import { root } from './program.js';
import { publicApi, unnameableTypes } from './public-api.js';

/** A diff of public-api.txt shows a reviewer what changes for users. */
it('public-api.txt matches the public API; `npm run api-report` regenerates it', async () => {
  await expect(publicApi()).toMatchFileSnapshot('public-api.txt');
}, 60_000);

it('an application can name every type in a public signature of any entry point', () => {
  // Only the library implements a transport, and no call returns one.
  expect(unnameableTypes(['Transport'])).toEqual([]);
}, 60_000);

// The compiler names a type only through a file that it has loaded.
it.each(['testing', 'nestjs'])('conclave/%s, which creates clients, loads the main entry point', (entry) => {
  using program = programOf(new Map([['main.ts', `import 'conclave/${entry}';`]]));

  expect(program.getSourceFile(join(root, 'dist/index.d.ts'))).toBeDefined();
});
