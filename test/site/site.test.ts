import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { root } from '../project/program.js';
import { Chromium } from '../dashboard/ui/page/browser.js';

const built = join(root, 'site/dist');
if (!existsSync(built)) throw new Error('The site is not built. Run npm run docs first.');

/** `SITE_URL` must be the same as for the build. The browser's requests are served from the built files. */
const home = new URL(`${process.env['SITE_URL'] ?? 'http://localhost'}/`);
const { origin } = home;
const read = (path: string): string => readFileSync(join(built, path), 'utf8');
const fileOf = ({ pathname }: URL): string =>
  decodeURI(pathname)
    .replace(home.pathname, '')
    .replace(/(^|\/)$/, '$1index.html');
const pages = readdirSync(built, { recursive: true, encoding: 'utf8' }).filter((file) =>
  file.endsWith('.html'),
);

let browser: Chromium;
/** Requests for anything but a file of the site. */
const strayRequests: string[] = [];

beforeAll(async () => {
  browser = await Chromium.launch();
  const page = await browser.open('about:blank');
  await page.route('**/*', (route) => {
    const url = new URL(route.request().url());
    const path = join(built, fileOf(url));
    if (url.origin === origin && existsSync(path)) return route.fulfill({ path });
    strayRequests.push(url.href);
    return route.abort();
  });
});
afterEach(() => expect([...browser.errors.splice(0), ...strayRequests.splice(0)]).toEqual([]));
afterAll(() => browser[Symbol.asyncDispose]());

async function firstResult(page: Page, query: string): Promise<string> {
  const input = page.locator('#localsearch-input');
  // The button does nothing until the page is hydrated.
  await page.waitForFunction('document.querySelector("#app").__vue_app__ !== undefined');
  await page.getByRole('button', { name: 'Search' }).click();
  await input.fill(query);
  const href = await page.locator('.VPLocalSearchBox a.result').first().getAttribute('href');
  return fileOf(new URL(href!, origin));
}

it.each([
  ['distributed lock', 'guide/locks'],
  ['retry', 'guide/queues/retries'],
  ['exponential backoff', 'guide/queues/retries'],
  ['dead letter', 'guide/queues/retries'],
  ['debounce', 'guide/queues/enqueueing'],
  ['graceful shutdown', 'guide/shutdown'],
  ['deadlock', 'guide/locks'],
  ['throughput', 'reference/performance'],
  ['cron', 'guide/queues/schedules'],
  ['fencing token', 'guide/fencing'],
  ['mutex', 'guide/locks'],
  ['reentrant', 'guide/locks'],
  ['split brain', 'guide/elections'],
  ['leader election', 'guide/elections'],
  ['rate limit', 'guide/semaphores'],
  ['sharding', 'guide/groups'],
  ['DLQ', 'guide/queues/retries'],
  ['deduplication', 'guide/queues/enqueueing'],
  ['delayed job', 'guide/queues/enqueueing'],
  ['cancel job', 'guide/queues/managing'],
  ['repeatable jobs', 'guide/queues/schedules'],
  ['sandboxed', 'guide/queues/worker-processes'],
  ['SIGTERM', 'guide/shutdown'],
  ['ECONNREFUSED', 'guide/connecting'],
  ['health check', 'guide/connecting'],
  ['multi-tenant', 'guide/connecting'],
  ['tracing', 'guide/opentelemetry'],
  ['mock', 'guide/testing'],
  ['webpack', 'guide/tooling'],
  ['Redlock', 'getting-started/migration'],
  ['exactly once', 'getting-started/faq'],
  ['service discovery', 'recipes/services'],
  ['mTLS', 'operations/security'],
  ['RBAC', 'operations/security'],
  ['Prometheus', 'operations/monitoring'],
  ['high availability', 'operations/etcd-setup'],
  ['disaster recovery', 'operations/etcd-setup'],
  ['GC pause', 'operations/ttl'],
  ['Lambda', 'operations/versions'],
  ['troubleshooting', 'operations/runbooks'],
  ['NOSPACE', 'operations/runbooks'],
  ['database space exceeded', 'operations/runbooks'],
  ['Helm', 'deploy/index'],
  ['environment variables', 'reference/command-line'],
  ['breaking changes', 'operations/upgrades'],
])('a search for "%s" finds %s first', async (query, expected) => {
  expect(await firstResult(await browser.open(home.href), query)).toBe(`${expected}.html`);
});

it('every link, anchor and image of the site resolves', () => {
  const texts = new Map(pages.map((file) => [file, read(file)]));
  const resolves = (url: URL): boolean =>
    url.hash === ''
      ? existsSync(join(built, fileOf(url)))
      : (texts.get(fileOf(url))?.includes(` id="${decodeURI(url.hash.slice(1))}"`) ?? false);
  const links = [...texts].flatMap(([file, text]) =>
    [...text.matchAll(/<(?:a|img) [^>]*?(?:href|src)="([^"]+)"/g)]
      .map(([, target]) => ({ file, url: new URL(target!, home.href + file) }))
      .filter(({ url }) => url.origin === origin),
  );
  expect(links.length).toBeGreaterThan(pages.length);
  expect(links.filter(({ url }) => !resolves(url)).map(({ file, url }) => `${file}: ${url.href}`)).toEqual(
    [],
  );
});

it.each([
  '',
  'concepts/how-it-works.html',
  'reference/performance.html',
  'api/conclave/interfaces/Queue.html',
])('/%s fits the width of a phone, a tablet and a laptop', async (path) => {
  for (const width of [375, 768, 960, 1280]) {
    const page = await browser.open(home.href + path, { width });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
  }
});

it.each([375, 960, 1280])('the home page shows its example in full at a width of %i', async (width) => {
  const page = await browser.open(home.href, { width });
  const example = page.locator('.VPHero pre');
  expect(await example.innerText()).toContain("from 'conclave'");
  const [frame, code] = await Promise.all([example.boundingBox(), example.locator('code').boundingBox()]);
  expect(code!.width).toBeLessThanOrEqual(frame!.width);
});

it('diagrams are drawn', async () => {
  const page = await browser.open(`${home.href}concepts/how-it-works.html`);
  expect(await page.locator('.diagram svg').first().textContent()).toContain('Database');
});

it('llms.txt links to the Markdown of every page, with a summary', () => {
  const entries = [...read('llms.txt').matchAll(/^- \[.+?\]\((.+?)\.md\): [^#|<-]/gm)].map(([, url]) =>
    fileOf(new URL(url!, home)),
  );
  const manual = pages.filter((file) => !/^(api\/|(index|contents|404)\.html)/.test(file));
  expect(entries.map((path) => `${path}.html`).sort()).toEqual(manual.sort());
  for (const path of entries) expect(read(`${path}.md`)).toMatch(/^# /);
});
