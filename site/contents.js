// The structure of the site. It comes from docs/README.md, so the repository and the site list the same pages.
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

export const root = join(import.meta.dirname, '..');
export const contentsFile = 'docs/README.md';

/** The public address of the site, with a final slash. Without `SITE_URL`, it is served from the root of its host. */
export const siteUrl = `${process.env.SITE_URL ?? ''}/`.replace(/\/+$/, '/');

/** Links to source files need this. Without it, they become plain text. */
export const repositoryUrl = process.env.REPOSITORY_URL;

export const read = (file) => readFileSync(join(root, file), 'utf8');

/** Maps a file of the repository to its path in the site. */
export function routeOf(file) {
  if (file === contentsFile) return 'contents.md';
  return file.replace(/^docs\//, '').replace(/README\.md$/, 'index.md');
}

/** Returns the sections, each as `{ text, items }`. An item is a page, `{ text, file }`, or a subsection. */
export function readSections() {
  const sections = [];
  let current;
  for (const line of read(contentsFile).split('\n')) {
    const [, level, heading] = /^(#{2,3}) (.+)/.exec(line) ?? [];
    const [, text, link] = /^- \[(.+)\]\((.+)\)/.exec(line) ?? [];
    if (heading) {
      current = { text: heading, items: [] };
      (level === '##' ? sections : sections.at(-1).items).push(current);
    } else if (link) {
      current.items.push({ text, file: posix.join('docs', link) });
    }
  }
  return sections;
}

/** Returns the pages of a section and its subsections. */
export function pagesOf(item) {
  return item.items ? item.items.flatMap(pagesOf) : [item];
}
