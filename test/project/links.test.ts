import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { allDocuments, document, manual } from './documents.js';
import { deadLinks, relativeLinks } from './links.js';
import { root } from './program.js';

it('every relative link points to an existing file and heading', () => {
  const documents = allDocuments();
  expect(documents.flatMap(relativeLinks).length).toBeGreaterThan(30);
  expect(deadLinks(documents, (path) => existsSync(join(root, path)))).toEqual([]);
});

// The test of the tarball checks this too, but only after a build and an installation.
it('the manual links only to files that package.json publishes', () => {
  const { files } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { files: string[] };
  const isPublished = (path: string): boolean => files.some((each) => `${path}/`.startsWith(`${each}/`));
  const pages = [...manual(), document('CHANGELOG.md'), document('deploy/README.md')];
  expect(deadLinks(pages, isPublished)).toEqual([]);
});

it('docs/README.md, from which the site is built, lists every page of docs/', () => {
  const pages = manual().filter(({ file }) => file.startsWith('docs/'));
  const listed = relativeLinks(pages.find(({ file }) => file === 'docs/README.md')!);
  const unlisted = pages
    .map(({ file }) => file.replace('docs/', ''))
    .filter((file) => !listed.includes(file));
  expect(unlisted).toEqual(['README.md']);
});

it('every page of docs/ that a source file mentions exists', () => {
  const folders = ['src', 'test', 'scripts', 'bench', 'examples'];
  const sources = folders.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile() && /\.(ts|js|json)$/.test(entry.name))
      .map((entry) => join(entry.parentPath, entry.name)),
  );
  const named = sources.flatMap((file) =>
    [...readFileSync(file, 'utf8').matchAll(/\bdocs\/[\w/-]+\.md/g)].map(([page]) => `${page} in ${file}`),
  );
  expect(named.length).toBeGreaterThan(10);
  expect(named.filter((each) => !existsSync(join(root, each.split(' ')[0] ?? '')))).toEqual([]);
});

it('every file that a page mentions exists', () => {
  const named = allDocuments()
    .filter(({ file }) => file !== 'CHANGELOG.md') // may mention removed files
    .flatMap(({ file, text }) =>
      [...text.matchAll(/`((?:src|test|docs|scripts|bench|examples)\/[\w./-]+\.\w+)`/g)].map(
        ([, path = '']) => ({ file, path }),
      ),
    );
  expect(named.length).toBeGreaterThan(30);
  expect(named.filter(({ path }) => !existsSync(join(root, path)))).toEqual([]);
});

it('finds dead links, and ignores code', () => {
  const a = [
    '# One `thing`, and [another](b.md)',
    '[this](#one-thing-and-another) [that](b.md#two-1) [file](../c.ts) [web](https://example.org/x)',
    '[no anchor](b.md#three) [no page](d.md) [nor here](#two)',
    '`x[0](y)`',
    '```js',
    'list[0](z);',
    '```',
    '[label]: e.md',
  ];
  const documents = [
    { file: 'manual/a.md', text: a.join('\n') },
    { file: 'manual/b.md', text: '## Two\n\n## Two\n' },
  ];
  const exists = (path: string): boolean => ['manual/a.md', 'manual/b.md', 'c.ts'].includes(path);
  expect(deadLinks(documents, exists)).toEqual([
    'manual/a.md: b.md#three',
    'manual/a.md: d.md',
    'manual/a.md: #two',
    'manual/a.md: e.md',
  ]);
});
