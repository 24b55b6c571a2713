import type { Locator, Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import type { View, ViewRequest } from '../../../../src/dashboard/overview/views.js';
import { dashboard, row } from './fixture.js';
import { changeable, queuePage } from './queue/samples.js';
import * as sample from './sample-views.js';

const ui = dashboard();

const lockNamed = (name: string) => sample.lock(name, [sample.ticket('api-7', 5)]);

function viewOf(request: ViewRequest): View {
  if (request.view === 'home')
    return sample.home({ locks: sample.pageOf(lockNamed(request.search ?? 'all')) });
  if (request.view === 'queue')
    return queuePage({
      state: request.search ? 'all' : 'ready',
      jobs: sample.pageOf(sample.job(request.search ?? 'j1')),
    });
  return { view: 'line', ...changeable, line: lockNamed('orders'), blockedBy: [], circles: [] };
}

/** Types with a live update after every key, and delays on both sides of the search's debounce. */
async function type(field: Locator, text: string): Promise<void> {
  for (const [index, key] of text.split('').entries()) {
    await field.page().keyboard.type(key, { delay: [160, 80, 150, 250, 170][index % 5]! });
    ui.server.show(viewOf);
  }
  expect(await field.inputValue()).toBe(text);
}

const topSearch = (page: Page): Locator => page.getByRole('banner').getByRole('searchbox');

describe('the search of the top bar', () => {
  it('keeps every key, including a space, and follows Back and Forward', async () => {
    ui.server.show(viewOf);
    const page = await ui.open('#/mutex/shop/orders');
    await page.locator('.lead').waitFor();

    await topSearch(page).focus();
    await type(topSearch(page), 'api 7 orders');
    await row(page, 'api 7 orders').waitFor();

    await page.goBack();
    await page.locator('.lead').waitFor();
    expect(await topSearch(page).inputValue()).toBe('');
    await page.goForward();
    await expect.poll(() => topSearch(page).inputValue()).toBe('api 7 orders');
  });

  it('does not undo a navigation that follows the last key', async () => {
    ui.server.show(viewOf);
    const page = await ui.open();
    await row(page, 'all').waitFor();

    await topSearch(page).evaluate((field: HTMLInputElement) => {
      field.value = 'x';
      field.dispatchEvent(new Event('input'));
      location.hash = '#/mutex/shop/orders';
    });
    await page.waitForTimeout(300); // longer than the debounce
    expect([new URL(page.url()).hash, await topSearch(page).inputValue()]).toEqual([
      '#/mutex/shop/orders',
      '',
    ]);
  });

  it('focuses the first result of the typed text after Enter, even if the response is slow', async () => {
    ui.server.show((request) => ('search' in request ? undefined : viewOf(request)));
    const page = await ui.open();
    await row(page, 'all').waitFor();

    await topSearch(page).pressSequentially('42\n', { delay: 80 });
    await page.waitForURL(/search=42/);
    ui.server.show(viewOf);
    await expect.poll(() => page.locator(':focus').innerText()).toBe('42');
  });
});

describe('a field of a queue', () => {
  const openWithSlowResponses = async (): Promise<Page> => {
    ui.server.show(viewOf);
    const page = await ui.open('#/queue/shop/mails?state=ready');
    await row(page, 'j1').waitFor();
    ui.server.show(() => undefined);
    return page;
  };

  it('keeps the keys that are typed before the search responds, and follows Back', async () => {
    const page = await openWithSlowResponses();
    const field = page.locator('.job-filter input').first();

    await field.pressSequentially('ab\ncd', { delay: 80 });
    ui.server.show(viewOf);
    await row(page, 'ab').waitFor();
    expect(await field.inputValue()).toBe('abcd');

    await page.goBack();
    await expect.poll(() => field.inputValue()).toBe('');
  });

  it('keeps the focus and the next group while the page of a group loads', async () => {
    const page = await openWithSlowResponses();
    const field = page.getByRole('searchbox', { name: 'Filter by group' });

    await field.pressSequentially('eu\nu', { delay: 80 });
    ui.server.show(viewOf);
    await page.locator('.selected-group').waitFor();
    await page.keyboard.type('s');
    expect(await field.inputValue()).toBe('us');
  });
});

it('keeps every key of a reason during live updates', async () => {
  ui.server.show(viewOf);
  const page = await ui.open('#/mutex/shop/orders');
  await row(page, 'api-7').getByRole('button').click();
  await page.locator('dialog input').click();
  await type(page.locator('dialog input'), 'a b c');
});
