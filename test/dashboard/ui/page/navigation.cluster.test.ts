import type { Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import type { LockView, View } from '../../../../src/dashboard/overview/views.js';
import { confirmButton, dashboard, headingButton, nextPage, row } from './fixture.js';
import { changeable, deadJob, queuePage } from './queue/samples.js';
import * as sample from './sample-views.js';

const ui = dashboard();

const orders = sample.lock('orders', [sample.ticket('api-7', 5)]);
const lockPage = (line: LockView = orders): View => ({
  view: 'line',
  ...changeable,
  line,
  blockedBy: [],
  circles: [],
});

async function openOrders(): Promise<Page> {
  ui.server.show(() => lockPage());
  const page = await ui.open('#/mutex/shop/orders');
  await row(page, 'api-7').waitFor();
  return page;
}

const goTo = (page: Page, hash: string) => page.evaluate((to) => (location.hash = to), hash);
const focusedText = (page: Page) => expect.poll(() => page.locator(':focus').allInnerTexts());

describe('the previous address', () => {
  it.each<[string, () => unknown, string]>([
    ['is loading', () => ui.server.show(() => undefined), '.loading'],
    [
      'is rejected',
      () => ui.server.show((to) => (to.view === 'line' ? undefined : { rejection: 'No.' })),
      '.stale',
    ],
    ['cannot be reached', () => ui.server.close(), '.stale'],
  ])('leaves nothing on a page that %s', async (_, fail, sign) => {
    const page = await openOrders();
    await fail();
    await goTo(page, '#/queue/shop/mails');
    await page.locator(sign).waitFor();
    expect(await page.locator('main').innerText()).not.toMatch(/orders|api-7/);
    expect(await page.locator('main button').count()).toBe(0);
  });

  it('leaves no dialog after Back, and Forward does not reopen it', async () => {
    const page = await openOrders();
    await goTo(page, '#/mutex/shop/stock');
    await row(page, 'api-7').getByRole('button').click();
    await page.getByRole('dialog').waitFor();

    await page.goBack();
    await page.locator('dialog').waitFor({ state: 'detached' });
    await page.goForward();
    await row(page, 'api-7').waitFor();
    expect(await page.locator('dialog').count()).toBe(0);
  });

  it('offers no action while another tab of the page loads, and is removed if that fails', async () => {
    ui.server.show((to) => ('state' in to && to.state === 'ready' ? queuePage(changeable) : undefined));
    const page = await ui.open('#/queue/shop/mails?state=ready');
    await page.locator('.states a[href*=dead]').click();
    await expect.poll(() => page.locator(headingButton).first().isDisabled()).toBe(true);
    await row(page, 'j1').waitFor({ state: 'hidden' });

    ui.server.show(() => ({ rejection: 'No.' }));
    await expect.poll(() => page.locator('main').innerText()).toBe('');
  });
});

describe('the result of an action', () => {
  it('covers no row at the end of the page, and disappears unless the pointer is on it', async () => {
    ui.server.show(() => lockPage());
    const page = await ui.open('#/mutex/shop/orders', { width: 360, height: 300 });
    await row(page, 'api-7').getByRole('button').click();
    await page.locator('dialog input').fill('it hangs');
    await page.locator(confirmButton).click();
    const toast = page.locator('.toast p');
    await toast.waitFor();

    await page.evaluate(() => scrollTo(0, document.body.scrollHeight));
    const [content, box] = [await page.locator('main').boundingBox(), await toast.boundingBox()];
    expect(box!.y).toBeGreaterThanOrEqual(content!.y + content!.height);

    // The length of the toast's animation is its lifetime.
    const playState = () => toast.evaluate((element) => element.getAnimations()[0]?.playState);
    await toast.hover();
    await expect.poll(playState).toBe('paused');
    await page.mouse.move(0, 0);
    await expect.poll(playState).toBe('running');
    await toast.evaluate((element) => element.getAnimations()[0]?.finish());
    await toast.waitFor({ state: 'detached' });
  });
});

describe('the focus after a keyboard action', () => {
  const deadLetters = (...ids: string[]): View =>
    queuePage({ ...changeable, state: 'dead', jobs: sample.pageOf(...ids.map((id) => deadJob(id, 'full'))) });

  async function retryWithKeyboard(id: string, before: string[], after: string[]): Promise<Page> {
    ui.server.show(() => deadLetters(...before));
    const page = await ui.open('#/queue/shop/mails?state=dead');
    await page.locator('h1').click(); // the browser now takes the user for a mouse user
    await row(page, id).getByRole('button').first().press('Enter');
    await page.getByRole('dialog').waitFor();
    ui.server.show(() => deadLetters(...after));
    await expect.poll(() => page.locator('tbody tr').count()).toBe(after.length);
    await page.locator(confirmButton).press('Enter');
    await page.locator('dialog').waitFor({ state: 'detached' });
    return page;
  }

  it('returns to the button', async () => {
    const page = await retryWithKeyboard('j2', ['j1', 'j2'], ['j1', 'j2']);
    await expect.poll(() => row(page, 'j2').locator('button:focus').count()).toBe(1);
  });

  it('moves to the next row if the row is gone', async () => {
    const page = await retryWithKeyboard('j2', ['j1', 'j2', 'j3'], ['j1', 'j3']);
    await focusedText(page).toEqual(['j3']);
  });

  it('stays in the list when a later update empties it', async () => {
    const page = await retryWithKeyboard('j1', ['j1'], ['j1']);
    ui.server.show(() => deadLetters());
    await page.locator('.job-list .empty').waitFor();
    await expect.poll(() => page.locator('.job-list :focus').count()).toBe(1);
  });
});

describe('paging', () => {
  async function openPaged(size: number): Promise<Page> {
    ui.server.show((request) => {
      const offset = Number('after' in request ? request.after : 0);
      const rows = Array.from({ length: size }, (_, i) => sample.job(`job-${offset + i + 1}.`));
      return queuePage({ jobs: { rows, count: 601, offset, next: String(offset + size) } });
    });
    return ui.open('#/queue/shop/mails?state=ready', { height: 400 });
  }

  it('keeps the scroll position and the focus if the whole list is in view', async () => {
    const page = await openPaged(3);
    await page.locator(nextPage).focus();
    const before = await page.evaluate(() => scrollY);
    expect(before).toBeGreaterThan(0);

    await page.keyboard.press('Enter');
    await row(page, 'job-4.').waitFor();
    await page.keyboard.press('Enter');
    await row(page, 'job-7.').waitFor();
    expect(await page.evaluate(() => scrollY)).toBe(before);
  });

  it('scrolls to the start of a longer list, below the top bar', async () => {
    const page = await openPaged(20);
    await page.locator(nextPage).click();
    await row(page, 'job-21.').waitFor();
    expect(await page.locator('.pagination span').innerText()).toBe('21–40 of 601');

    const [bar, table] = [
      await page.locator('.top').boundingBox(),
      await page.locator('table:focus').boundingBox(),
    ];
    expect(table!.y - bar!.height).toBeGreaterThanOrEqual(0);
    expect(table!.y - bar!.height).toBeLessThan(20);
  });
});
