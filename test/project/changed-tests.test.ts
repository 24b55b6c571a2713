import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { testFoldersOf } from '../../scripts/changed-tests.js';
import { root } from './program.js';

it.each([
  [['src/lock/mutex.ts', 'test/lock/order.test.ts'], ['test/lock/']],
  [
    ['src/queue/maintenance/a.ts', 'src/core/wait-queue/rules.ts'],
    ['test/core/', 'test/lock/', 'test/queue/', 'test/shared-state/rate/'],
  ],
  [['docs/guide/locks.md', 'test/README.md'], ['test/project/']],
  [['src/lock/mutex.ts', 'test/support/eventually.ts'], ['test/']],
])('test:fast maps %j to %j', (files, folders) => {
  expect(testFoldersOf(files)).toEqual(folders);
});

it('test:fast finds a test folder for every source file', () => {
  const sources = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .map((file) => `src/${file}`);
  expect(testFoldersOf(sources).filter((folder) => !existsSync(join(root, folder)))).toEqual([]);
});
