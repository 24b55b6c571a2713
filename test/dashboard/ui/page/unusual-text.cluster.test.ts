import type { Page } from 'playwright-core';
import { expect, it } from 'vitest';
import type { LockView } from '../../../../src/dashboard/overview/views.js';
import { confirmButton, dashboard } from './fixture.js';
import { changeable, queuePage } from './queue/samples.js';
import * as sample from './sample-views.js';

/** Tests long text and invisible characters outside the tables, which truncate and mark them. */
const ui = dashboard();
const long = 'W'.repeat(2_000);

async function openForceRelease(line: LockView): Promise<Page> {
  ui.server.show(() => ({ view: 'line', ...changeable, line, blockedBy: [], circles: [] }));
  const page = await ui.open('#/mutex/shop/orders', { width: 360, height: 700 });
  await page.getByRole('button', { name: /^Force-release/ }).click();
  return page;
}

async function confirmWith(response: { status?: number; json: object }): Promise<Page> {
  const page = await openForceRelease(sample.lock('orders', [sample.ticket('api-7', 60)]));
  await page.route('**/do', (route) => route.fulfill(response), { times: 1 });
  await page.getByLabel('Reason').fill('hung');
  await page.locator(confirmButton).click();
  return page;
}

it('wraps the error of an action, and keeps a name in it from reversing the rest', async () => {
  const page = await confirmWith({ status: 409, json: { error: `a\u202e${long} is already gone` } });
  expect.soft(await page.locator('dialog [role=alert]').innerText()).toContain('aU+202EW');
  expect(await page.locator('dialog').evaluate((each) => each.scrollWidth - each.clientWidth)).toBe(0);
});

it('keeps a long result from covering the page, or staying for minutes', async () => {
  const page = await confirmWith({ json: { text: `Force-released orders from ${long}.` } });
  const toast = page.locator('.toast p');
  expect.soft((await toast.boundingBox())?.height).toBeLessThan(700 / 3);
  expect(await toast.evaluate((each) => getComputedStyle(each).animationDuration)).toBe('20s');
});

it('truncates a long process name, and marks the space after a lock name, in a dialog', async () => {
  const ticket = sample.ticket('api-7', 60, { holder: { ...sample.holder('api-7'), name: long } });
  const page = await openForceRelease(sample.lock('orders ', [ticket]));
  expect(await page.locator('dialog h2').innerText()).toMatch(/^Force-release ordersU\+0020 from W+…W+ /);
});

it.each([
  ['Name or job id', 'search'],
  ['Job type', 'type'],
])('keeps a right-to-left mark inside the text of the field "%s"', async (field, parameter) => {
  ui.server.show(({ view }) => (view === 'queue' ? queuePage() : sample.home()));
  const page = await ui.open('#/queue/shop/mails?state=dead');
  await page.getByPlaceholder(field).pressSequentially('\u200bא\u200f7 ', { delay: 80 });
  await page.keyboard.press('Enter');
  const query = (): URLSearchParams => new URLSearchParams(page.url().split('?')[1]);
  await expect.poll(() => query().get(parameter)).toBe('א\u200f7');
});

it('does not squeeze the reason for a problem beside a long name', async () => {
  const problem = sample.problem({ cause: 'dead-letters', title: 'Dead letters', text: '1 job' });
  const queue = { ...sample.queue('mails', {}), name: 'W'.repeat(300), problem };
  ui.server.show(() => sample.home({ queues: sample.pageOf(queue) }));
  const page = await ui.open();
  expect(await page.locator('.why .name').evaluate((each) => each.getClientRects().length)).toBeLessThan(3);
});
