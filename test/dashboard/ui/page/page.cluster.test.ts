import type { Locator, Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import type { View } from '../../../../src/dashboard/overview/views.js';
import { mentioning } from '../../../support/mentioning.js';
import {
  confirmButton,
  dashboard,
  effectsHaveRun,
  lowContrastText,
  overflow,
  row,
  windows,
} from './fixture.js';
import * as sample from './sample-views.js';

const ui = dashboard();

const { ticket, lock, pageOf } = sample;
const orders = lock('orders/42', [ticket('api-7', 192)], [ticket('api-3', 120), ticket('api-9', 70)]);
const stock = lock('stock/7', [ticket('api-3', 200)], [ticket('api-7', 65)]);

function orderPage(more: Partial<Extract<View, { readonly view: 'line' }>> = {}): View {
  return { view: 'line', summary: sample.summary(), line: orders, blockedBy: [], circles: [], ...more };
}

const changeable = { summary: sample.summary({ allowsChanges: true }) };

/** Reads the first age in an element, such as `3 m 12 s`. */
async function secondsIn(element: Locator): Promise<number> {
  const [, minutes = 0, seconds] = /(?:(\d+) m )?(\d+) s\b/.exec(await element.first().innerText()) ?? [];
  return 60 * Number(minutes) + Number(seconds);
}

function ageIn(page: Page, name: string): Promise<number> {
  return secondsIn(row(page, name).locator('time'));
}

const emptyHint = '.empty code';

describe('the home page', () => {
  it('shows the holder of a lock and why a queue is stuck', async () => {
    ui.server.show(() => sample.busyHome());
    const page = await ui.open();

    const problems = page.locator('.problems li');
    await expect.poll(() => problems.first().innerText()).toContain('mails is paused by ops');
    expect(await row(page, 'orders/42').innerText()).toMatch(/api-7.*\d m \d+ s\s+3\b.*\d m \d+ s/s);
    expect(await ageIn(page, 'orders/42')).toBeGreaterThanOrEqual(192);
    expect(await row(page, 'mails').locator('.paused').innerText()).toContain('ops');
    expect(await row(page, 'mails').innerText()).toContain('1,204');
    await expect.poll(() => page.title()).toBe('(3) Conclave');
  });

  it.each([1400, 700, 360])(
    'shows the time left, and a whole name beside a long owner, at %d px',
    async (width) => {
      const inDays = (days: number) => new Date(Date.now() + days * 86_400_000 + 1_800_000).toISOString();
      const owner = 'workflow/run/'.repeat(30);
      const reserved = { key: 'k', fencingToken: '7', owner, reservedUntil: inDays(30) };
      const limited = { ...ticket('api-7', 10), maxHoldUntil: inDays(1) };
      const locks = pageOf(lock('datasets/orders-2026', [reserved]), lock('report', [limited]));
      ui.server.show(() => sample.home({ locks, processes: sample.busyHome().first.processes }));
      const page = await ui.open('', { width, height: 800 });

      await expect.poll(() => row(page, 'datasets').innerText()).toContain('≥ 30 d 0 h');
      expect(await row(page, 'report').innerText()).toContain('≤ 1 d 0 h');
      const name = row(page, 'datasets').locator('.resource .name');
      expect(await name.evaluate((element) => element.getClientRects().length)).toBe(1);
      expect(await overflow(page)).toBeLessThanOrEqual(0);
    },
  );

  it('shows the processes and locks of a deadlock', async () => {
    ui.server.show(() => sample.busyHome());
    const page = await ui.open();

    const cycle = page.locator('.chain.closed').getByRole('listitem');
    await expect.poll(() => cycle.allInnerTexts()).toHaveLength(2);
    await page.getByRole('heading', { name: 'Deadlock' }).waitFor();
    expect(await cycle.locator('.process').allInnerTexts()).toEqual(['api-7', 'api-3']);
    expect(await cycle.locator('.holds a').allInnerTexts()).toEqual(['orders/42', 'stock/7']);
    expect(await cycle.locator('.waits a').allInnerTexts()).toEqual(['stock/7', 'orders/42']);
  });

  it('shows a hint for an empty etcd', async () => {
    ui.server.show(() => sample.home());
    const page = await ui.open();
    expect(await page.locator(emptyHint).innerText()).toContain('conclave lock');
  });
});

describe('a live update', () => {
  it('appears immediately, and ages keep advancing', async () => {
    ui.server.show(() => sample.home({ locks: pageOf(lock('orders/42', [ticket('api-7', 58)])) }));
    const page = await ui.open();
    const age = await ageIn(page, 'orders/42');
    expect(age).toBeGreaterThanOrEqual(58);
    await expect.poll(() => ageIn(page, 'orders/42')).toBeGreaterThan(age);

    ui.server.show(() => sample.home({ locks: pageOf(lock('orders/42', [ticket('api-9', 0)])) }));
    await expect.poll(() => row(page, 'orders/42').innerText()).toContain('api-9');
    expect(await ageIn(page, 'orders/42')).toBeLessThan(age);
  });

  it('keeps the rows in place while the pointer is over them', async () => {
    const locks = (...names: string[]): View =>
      sample.home({ locks: pageOf(...names.map((name) => lock(name, [ticket('api-7', 10)]))) });
    ui.server.show(() => locks('a', 'b', 'c'));
    const page = await ui.open();
    const names = (): Promise<string[]> => page.getByRole('rowheader').allInnerTexts();
    await row(page, 'c').waitFor();
    await effectsHaveRun(page); // the table listens for pointer events only after this
    await row(page, 'c').hover();

    ui.server.show(() => locks('new', 'c', 'a'));
    await expect.poll(names).toEqual(['a', 'b', 'c', 'new']);
    expect(await row(page, 'b').getAttribute('class')).toBe('removed');

    await page.mouse.move(1, 1);
    await expect.poll(names).toEqual(['new', 'c', 'a']);
  });

  it('preserves the focus', async () => {
    const locks = (...names: string[]): View =>
      sample.home({ locks: pageOf(...names.map((name) => lock(name, [ticket('api-7', 10)]))) });
    ui.server.show(() => locks('a', 'b', 'c'));
    const page = await ui.open();
    await page.getByRole('link', { name: 'b', exact: true }).focus();

    ui.server.show(() => locks('new', 'c', 'b'));
    await row(page, 'new').waitFor();
    expect(await page.locator(':focus').innerText()).toBe('b');
  });

  it('is announced to screen readers', async () => {
    ui.server.show(() => sample.home());
    const page = await ui.open();
    await page.locator(emptyHint).waitFor();

    ui.server.show(() => sample.busyHome());
    await expect.poll(() => page.getByRole('log').textContent()).toContain('mails is paused by ops');
  });
});

describe('keyboard navigation', () => {
  it('finds a lock, opens it and focuses its heading', async () => {
    ui.server.show((request) =>
      request.view === 'home'
        ? sample.home({ locks: pageOf(request.search === '42' ? orders : stock) })
        : orderPage(),
    );
    const page = await ui.open();
    await row(page, 'stock/7').waitFor();

    await page.keyboard.press('/');
    await page.keyboard.type('42');
    await page.getByRole('heading', { name: mentioning(1, 42) }).waitFor();
    expect(page.url()).toContain('#/?search=42');
    await page.keyboard.press('Enter');
    await page.keyboard.press('Enter');

    await page.locator('.lead').waitFor();
    await effectsHaveRun(page);
    expect(await page.locator(':focus').innerText()).toContain('orders/42');
    expect(page.url()).toContain('#/mutex/shop/orders%2F42');
  });
});

describe('an action', () => {
  it('is not offered unless changes are allowed', async () => {
    ui.server.show(() => orderPage());
    const page = await ui.open('#/mutex/shop/orders%2F42');
    await page.getByRole('heading', { name: 'orders/42' }).waitFor();
    expect(await page.getByRole('button').count()).toBe(0);
  });

  it('asks for confirmation and defaults to cancel', async () => {
    ui.server.show(() => orderPage(changeable));
    const page = await ui.open('#/mutex/shop/orders%2F42');

    await row(page, 'api-7').getByRole('button').click();
    const dialog = page.getByRole('dialog', { name: mentioning('orders/42', 'api-7') });
    expect(await dialog.locator('#consequence').innerText()).toContain('api-3'); // the next holder
    await page.keyboard.press('Enter');
    await page.locator('dialog').waitFor({ state: 'detached' });

    await row(page, 'api-7').getByRole('button').click();
    await dialog.waitFor(); // the dialog opens one frame after the click
    await page.keyboard.press('Escape');
    await page.locator('dialog').waitFor({ state: 'detached' });
    expect(ui.server.actions).toEqual([]);
  });

  it('targets the exact ticket and shows the response', async () => {
    ui.server.show(() => orderPage(changeable));
    ui.server.respondToAction = () => ({
      status: 200,
      body: { text: 'orders/42 was force-released from api-7.' },
    });
    const page = await ui.open('#/mutex/shop/orders%2F42');

    await row(page, 'api-7').getByRole('button').click();
    await page.getByRole('dialog').getByRole('textbox').fill('it hangs');
    await page.locator(confirmButton).click();

    await page.getByRole('status').getByText('orders/42 was force-released from api-7.').waitFor();
    const { key, fencingToken } = orders.holders[0]!;
    const thing = { namespace: 'shop', kind: 'mutex', name: 'orders/42' };
    expect(ui.server.actions).toEqual([{ do: 'force', thing, reason: 'it hangs', key, fencingToken }]);
  });
});

describe('the dashboard', () => {
  it('shows the duration of an etcd outage, freezes the ages and recovers automatically', async () => {
    const locks = { locks: pageOf(lock('orders/42', [ticket('api-7', 100)])) };
    const store = { ...sample.summary().store, isAnswering: false, asOf: sample.ago(70), error: 'refused' };
    // The dashboard sets its clock from each view, so create both views now, however long the browser takes
    // to open.
    const [stale, current] = [sample.home(locks, { summary: sample.summary({ store }) }), sample.home(locks)];
    ui.server.show(() => stale);
    const page = await ui.open();
    const notice = page.locator('.stale');
    const downtime = await secondsIn(notice);
    expect(downtime).toBeGreaterThanOrEqual(70);
    expect(await row(page, 'orders/42').innerText()).toContain('30 s');
    await expect.poll(() => secondsIn(notice)).toBeGreaterThan(downtime + 1);
    expect(await row(page, 'orders/42').innerText()).toContain('30 s');

    ui.server.show(() => current);
    await expect.poll(() => ageIn(page, 'orders/42')).toBeGreaterThanOrEqual(100);
    expect(await notice.count()).toBe(0);
  });

  it.each(['#/', '#/mutex/shop/orders%2F42'])(
    'shows at %s that it has no data if it started during an etcd outage',
    async (hash) => {
      const store = {
        ...sample.summary().store,
        isAnswering: false,
        members: [],
        error: 'connection refused',
      };
      const summary = sample.summary({ store, revision: '0', namespaces: [] });
      ui.server.show(({ view }) =>
        view === 'home' ? sample.home({}, { summary }) : orderPage({ summary, line: lock('orders/42', []) }),
      );
      const page = await ui.open(hash);

      await page.getByRole('heading', { name: 'Waiting for etcd' }).waitFor();
      const text = await page.locator('body').innerText();
      expect(text).toContain('http://127.0.0.1:2379');
      expect(text).toContain('connection refused');
      expect(text).not.toMatch(/No resources|No problems|No holders|data as of/);

      ui.server.show(({ view }) => (view === 'home' ? sample.busyHome() : orderPage()));
      await page.getByText('api-7').first().waitFor();
    },
  );

  it('keeps its data while the server is down and reconnects automatically', async () => {
    ui.server.show(() => sample.home({ locks: pageOf(orders) }));
    const page = await ui.open();
    await row(page, 'orders/42').waitFor();

    await ui.server.close();
    await page.locator('.stale').waitFor();
    expect(await row(page, 'orders/42').innerText()).toContain('api-7');

    await ui.server.open();
    await page.locator('.stale').waitFor({ state: 'hidden' });
  });

  it('closes its stream while the tab is hidden', async () => {
    ui.server.show(() => sample.home());
    const page = await ui.open();
    await expect.poll(() => ui.server.streams).toBe(1);
    const hide = (hidden: boolean): Promise<void> =>
      page.evaluate((value) => {
        Object.defineProperty(document, 'hidden', { value, configurable: true });
        document.dispatchEvent(new Event('visibilitychange'));
      }, hidden);

    await hide(true);
    await expect.poll(() => ui.server.streams).toBe(0);
    await hide(false);
    await expect.poll(() => ui.server.streams).toBe(1);
  });
});

it('shows why the server rejected a request', async () => {
  ui.server.show(() => ({ rejection: 'This user may not read the namespace shop.' }));
  const page = await ui.open('#/mutex/shop/orders%2F42');
  await expect.poll(() => page.getByRole('alert').innerText()).toContain('may not read the namespace shop');
});

describe('untrusted names', () => {
  it('are rendered as text', async () => {
    const name = '<img src=x onerror=alert(1)><script>alert(1)</script>';
    ui.server.show(() => sample.home({ locks: pageOf(lock(name, [ticket('"><b>api', 3)])) }));
    const page = await ui.open();
    await page.getByRole('link', { name }).waitFor();
    expect(await page.locator('main img, main script').count()).toBe(0);
    expect(await page.getByRole('cell').first().innerText()).toContain('"><b>api');
  });

  it('cannot reverse the surrounding text and are shortened to fit', async () => {
    const backwards = 'pay\u202Egpj.exe';
    const long = `${'x'.repeat(480)}-the-end`;
    const found = pageOf(lock(backwards, [ticket(long, 3)]), lock(long, []));
    ui.server.show(() => sample.home({ locks: found }));
    const page = await ui.open('', { width: 360, height: 700 });
    await page.getByText('payU+202Egpj.exe').waitFor();
    expect(await page.getByRole('rowheader').nth(1).innerText()).toMatch(/^x{90}….*-the-end$/);
    expect(await overflow(page)).toBe(0);
  });
});

const pages: readonly (readonly [string, string, () => View])[] = [
  ['the overview', '#/', () => sample.busyHome()],
  [
    'a lock',
    '#/mutex/shop/orders%2F42',
    () => orderPage({ ...changeable, blockedBy: [stock], circles: sample.busyHome().circles }),
  ],
  ['etcd', '#/etcd', () => sample.busyHome()],
];

describe.each(pages)('%s', (_, address, view) => {
  it.each(windows)('is readable in %s', async (__, options) => {
    ui.server.show(view);
    const page = await ui.open(address, options);
    await page.getByRole('heading', { level: 1 }).waitFor();
    expect(await overflow(page)).toBe(0);
    expect(await lowContrastText(page)).toEqual([]);
  });
});

it('has accessible names for all landmarks, tables and controls', async () => {
  ui.server.show(() => sample.busyHome());
  const page = await ui.open();
  await row(page, 'orders/42').waitFor();
  const tree = await page.locator('body').ariaSnapshot();
  for (const part of [
    /- banner:/,
    /- searchbox ".+"/,
    /- navigation ".+"/,
    /- main:/,
    /- heading "2\D+1\D+" \[level=1\]/,
    /- heading "\D+ 4" \[level=2\]/,
    /- table ".+"/,
    /- columnheader ".+"/,
    /- rowheader "orders\/42"/,
  ])
    expect(tree).toMatch(part);
  expect(tree).not.toMatch(/- (searchbox|navigation|table|link|button):?$/m);
});

it('shows the number of held permits, and that not all etcd members were queried', async () => {
  const members = [{ name: 'one', address: 'one:2379', isLeader: true }];
  const summary = sample.summary({ store: { ...sample.summary().store, members, memberCount: 3 } });
  ui.server.show(() => orderPage({ summary, line: { ...orders, kind: 'semaphore', limit: 5, used: 4 } }));
  const page = await ui.open('#/semaphore/shop/orders%2F42');

  expect(await page.locator('.lead').innerText()).toMatch(/\b4\D+5\b/);

  await page.getByRole('link', { name: 'etcd' }).click();
  await expect.poll(() => page.locator('.lead').innerText()).toMatch(mentioning(1, 2, 'members'));
});

it('works in a browser that blocks site data, with and without a token', async () => {
  ui.server.show(() => orderPage());
  const page = await ui.browser.open('about:blank');
  await page.addInitScript(() => {
    if (location.search !== '?blocked') return; // other tests share this window
    Object.defineProperty(navigator, 'language', { value: 'en-US@posix' }); // as in some containers
    Object.defineProperty(window, 'localStorage', {
      get: () => {
        throw new DOMException('Access is denied for this document.', 'SecurityError');
      },
    });
  });
  await page.goto(`${ui.server.url}?blocked#/mutex/shop/orders%2F42`);
  await page.getByText('api-7').first().waitFor();

  const authorized = page.waitForRequest((request) => 'authorization' in request.headers());
  await page.evaluate(() => (location.hash += '#token=secret'));
  expect((await authorized).headers()['authorization']).toBe('Bearer secret');
});
