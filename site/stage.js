// Copies the manual into pages/, where VitePress reads it beside the API reference that typedoc writes to pages/api.
// The copy lets the manual stay plain Markdown with links that work in the repository. `--serve` starts the dev server.
import { cpSync, mkdirSync, readdirSync, rmSync, watchFile, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { createServer } from 'vitepress';
import {
  contentsFile,
  pagesOf,
  read,
  readSections,
  repositoryUrl,
  root,
  routeOf,
  siteUrl,
} from './contents.js';

const site = join(root, 'site');
const pages = join(site, 'pages');
const sections = readSections();
const files = [contentsFile, ...sections.flatMap(pagesOf).map(({ file }) => file)];

/** Matches code as well as links, so that `list[0](x)` in code is skipped. */
const codeOrLink = /^ *```[^]*?^ *```|`[^`\n]*`|(!?)\[((?:`[^`]*`|[^\]`])+)\]\(([^)\s#]+)(#[^)\s]*)?\)/gm;

function write(path, text) {
  mkdirSync(dirname(join(pages, path)), { recursive: true });
  writeFileSync(join(pages, path), text);
}

/** Copies a page and its images, and points its links at the site. Returns the plain Markdown that is published beside it. */
function stage(file) {
  const route = routeOf(file);
  const text = read(file).replace(codeOrLink, (match, image, label, path, anchor = '') => {
    if (path === undefined || /^[a-z]+:/.test(path)) return match;
    const target = posix.join(posix.dirname(file), path);
    if (image)
      for (const folder of ['', 'public']) cpSync(join(root, target), join(pages, folder, routeOf(target)));
    if (image || files.includes(target))
      return `${image}[${label}](./${posix.relative(posix.dirname(route), routeOf(target))}${anchor})`;
    return repositoryUrl ? `[${label}](${repositoryUrl}/blob/main/${target}${anchor})` : label;
  });
  write(route, text);
  const plain = text
    .replace(/^ *<!--.*-->\n| ?<!--.*?-->/gm, '')
    .replace(/(?<=\]\()\.\/[^)#]+/g, (path) => siteUrl + posix.join(posix.dirname(route), path));
  write(`public/${route}`, plain);
  return plain;
}

/** The first paragraph below the title, without links. */
function summaryOf(text) {
  const [, paragraph] = text.split(/\n\n+/);
  return paragraph.replace(/\[([^\]]+)\]\([^)]+\)/g, '$1').replaceAll('\n', ' ');
}

/** Writes the index and the full text for language models, in the format of https://llmstxt.org. */
function writeLlmsText(texts) {
  const entry = ({ text, file }) => `- [${text}](${siteUrl}${routeOf(file)}): ${summaryOf(texts.get(file))}`;
  const lists = sections.map(
    (section) => `## ${section.text}\n\n${pagesOf(section).map(entry).join('\n')}\n`,
  );
  write('public/llms.txt', [`# Conclave\n\n> ${summaryOf(read('README.md'))}\n`, ...lists].join('\n'));
  write('public/llms-full.txt', [...texts.values()].join('\n'));
}

/** A mistyped image path or a deleted page must not stop the dev server. */
function restage(file) {
  try {
    stage(file);
  } catch (error) {
    console.error(`cannot update ${file}: ${error.message}`);
  }
}

for (const name of readdirSync(pages)) if (name !== 'api') rmSync(join(pages, name), { recursive: true });
writeLlmsText(new Map(files.map((file) => [file, stage(file)])));
write('index.md', read('site/home.md'));

if (process.argv.includes('--serve')) {
  for (const file of files) watchFile(join(root, file), { interval: 500 }, () => restage(file));
  const server = await createServer(site);
  await server.listen();
  server.printUrls();
}
