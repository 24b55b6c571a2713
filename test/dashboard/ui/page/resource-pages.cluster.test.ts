import { describe, expect, it } from 'vitest';
import type {
  BarrierView,
  ProcessDetails,
  RateLimiterView,
  View,
  ViewRequest,
} from '../../../../src/dashboard/overview/views.js';
import { dashboard, lowContrastText, overflow, row, windows } from './fixture.js';
import { deadlock, resource } from './sample-problems.js';
import * as sample from './sample-views.js';

const ui = dashboard();
const { ago, holder, pageOf, ticket } = sample;

const migration: BarrierView = {
  namespace: 'shop',
  kind: 'doubleBarrier',
  name: 'migration',
  phase: 'arriving',
  arrived: 2,
  required: 3,
  since: ago(300),
  parties: [
    { holder: holder('api-7'), since: ago(300) },
    { holder: holder('api-7'), since: ago(200) },
  ],
  problem: sample.problem({
    cause: 'missing-parties',
    about: resource('doubleBarrier', 'migration'),
    title: 'Missing parties',
    text: 'barrier migration lacks 1 party',
  }),
};
const partnerApi: RateLimiterView = {
  namespace: 'shop',
  kind: 'rateLimiter',
  name: 'partner-api',
  rate: { max: 100, perMs: 60_000 },
  used: 100,
  waiters: [ticket('api-3', 20, { permits: 5 })],
  waiterCount: 120,
};
const api7: ProcessDetails = {
  name: 'api-7',
  host: 'node-3',
  pid: 4_711,
  namespaces: ['shop'],
  holdCount: 1,
  waitCount: 2,
  jobCount: 1,
  holds: [{ resource: resource('mutex', 'orders/42'), ticket: ticket('api-7', 192), waiterCount: 2 }],
  waits: [65, 20].map((seconds) => ({
    resource: resource('mutex', 'stock/7'),
    since: ago(seconds),
    holders: [holder('api-70')],
    problem: deadlock,
  })),
  jobs: [{ queue: resource('queue', 'refunds'), id: 'refund/42', since: ago(60) }],
  roles: [
    { ...resource('queue', 'refunds'), role: 'worker' },
    { ...resource('group', 'indexers'), role: 'member', id: 'eu' },
  ],
  roleCount: 2,
  problems: [deadlock],
};

function viewOf(request: ViewRequest): View {
  const summary = sample.summary();
  const { view } = request;
  if (view === 'barrier') return { view, summary, barrier: migration };
  if (view === 'barriers') return { view, summary, page: pageOf(migration) };
  if (view === 'rateLimiter') return { view, summary, rateLimiter: partnerApi };
  if (view === 'rateLimiters') return { view, summary, page: pageOf(partnerApi) };
  if (view === 'process') return { view, summary, process: api7 };
  if (view === 'processes') return { view, summary, page: pageOf(api7) };
  return sample.busyHome();
}

const barrierHash = '#/doubleBarrier/shop/migration';
const rateLimiterHash = '#/rateLimiter/shop/partner-api';
const processHash = '#/process/node-3/4711/api-7';

it('lists a barrier with its progress, and shows its parties', async () => {
  ui.server.show(viewOf);
  const page = await ui.open();
  await page.getByRole('banner').getByRole('link', { name: 'Barriers' }).click();
  await page.getByRole('heading', { level: 1, name: 'Barriers' }).waitFor();
  expect(await row(page, 'migration').innerText()).toMatch(/Missing parties.*2 of 3/s);

  await page.getByRole('link', { name: 'migration' }).click();
  expect(await page.locator('.lead').innerText()).toContain('2 of 3 parties arrived');
  expect(await page.locator('.problem').innerText()).toContain('lacks 1 party');
  expect(await row(page, 'api-7').count()).toBe(2);
});

it('shows the arrival ids of a latch', async () => {
  const barrier = { ...migration, kind: 'latch' as const, parties: [{ id: 'shard-1' }, { id: 'shard-2' }] };
  ui.server.show(() => ({ view: 'barrier', summary: sample.summary(), barrier }));
  const page = await ui.open('#/latch/shop/migration');
  await expect.poll(() => page.getByRole('rowheader').allInnerTexts()).toEqual(['shard-1', 'shard-2']);
});

it('lists a rate limiter with its usage, and shows its waiters', async () => {
  ui.server.show(viewOf);
  const page = await ui.open();
  await page.getByRole('banner').getByRole('link', { name: 'Rate limiters' }).click();
  expect(await row(page, 'partner-api').innerText()).toMatch(/100 of 100 per 1 m.*120/s);

  await page.getByRole('link', { name: 'partner-api' }).click();
  await page.getByRole('heading', { name: 'Wait queue first 1 of 120' }).waitFor();
  expect(await row(page, 'api-3').locator('[data-title=Tokens]').innerText()).toBe('5');
});

it('leads from a holder to its process, which links to its waits, holds, jobs and roles', async () => {
  ui.server.show(viewOf);
  const page = await ui.open();
  await row(page, 'orders/42').getByRole('link', { name: 'api-7' }).click();
  await page.getByRole('heading', { level: 1, name: 'api-7' }).waitFor();

  const hrefs = (name: string): Promise<(string | null)[]> =>
    page
      .getByRole('table', { name })
      .getByRole('link')
      .evaluateAll((all) => all.map((link) => link.getAttribute('href')));
  const wait = ['#/mutex/shop/stock%2F7', '#/process/node-3/4711/api-70'];
  expect(await hrefs('Waits')).toEqual([...wait, ...wait]);
  expect(await hrefs('Holds')).toEqual(['#/mutex/shop/orders%2F42']);
  expect(await hrefs('Running jobs')).toEqual([
    '#/queue/shop/refunds/job/refund%2F42',
    '#/queue/shop/refunds',
  ]);
  expect(await hrefs('Roles')).toEqual(['#/queue/shop/refunds', '#/group/shop/indexers']);
  expect(await page.locator('.problem').innerText()).toContain('Deadlock');
  await expect.poll(() => page.title()).toBe('api-7 – Conclave');
});

it('does not keep the rows under the pointer when it navigates to another process', async () => {
  const other = { ...api7, name: 'api-70', waits: [{ resource: resource('mutex', 'carts/1'), holders: [] }] };
  ui.server.show((request) => ({
    ...{ view: 'process', summary: sample.summary() },
    process: request.view === 'process' && request.process.name === other.name ? other : api7,
  }));
  const page = await ui.open(processHash);
  const waits = page.getByRole('table', { name: 'Waits' });
  await waits.getByRole('link', { name: 'api-70' }).first().click();
  await waits.getByRole('link', { name: 'carts/1' }).waitFor();
  expect(await waits.innerText()).not.toContain('stock/7');
});

it.each<[string, string, View]>([
  [barrierHash, 'Not in use', { view: 'barrier', summary: sample.summary() }],
  [rateLimiterHash, 'Not in use', { view: 'rateLimiter', summary: sample.summary() }],
  [
    processHash,
    'no session',
    { view: 'process', summary: sample.summary(), process: { ...api7, namespaces: [] } },
  ],
])('%s shows "%s" if etcd has nothing for it', async (hash, text, view) => {
  ui.server.show(() => view);
  const page = await ui.open(hash);
  expect(await page.locator('.lead').innerText()).toContain(text);
});

it('finds a job by its id', async () => {
  ui.server.show((request) =>
    sample.home(
      {},
      'search' in request ? { jobs: [{ queue: sample.mails, id: request.search, state: 'dead' }] } : {},
    ),
  );
  const page = await ui.open();
  await page.getByRole('searchbox').fill('mail/17');

  await page.getByRole('heading', { name: '1 result for mail/17' }).waitFor();
  expect(await row(page, 'mail/17').innerText()).toContain('Dead');
  expect(await page.getByRole('link', { name: 'mail/17' }).getAttribute('href')).toBe(
    '#/queue/shop/mails/job/mail%2F17',
  );
});

describe.each([barrierHash, rateLimiterHash, processHash, '#/processes'])('%s', (hash) => {
  it.each(windows)('is readable in %s', async (_, options) => {
    ui.server.show(viewOf);
    const page = await ui.open(hash, options);
    await page.getByRole('heading', { level: 1 }).waitFor();
    expect(await overflow(page)).toBe(0);
    expect(await lowContrastText(page)).toEqual([]);
  });
});
