import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from '../../project/program.js';

// The page imports types from the library, so the type checker allows it everything that Node has.
it('the page uses none of the newest built-ins, which the browsers that it targets lack', () => {
  const page = readFileSync(join(root, 'dist/chunks/page-files.js'), 'utf8');
  expect(page).toContain('createElement');
  expect(page.match(/getOrInsert|Temporal\.|Error\.isError|DisposableStack|toBase64|fromAsync/g)).toBeNull();
});
