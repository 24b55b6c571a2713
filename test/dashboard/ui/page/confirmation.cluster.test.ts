import type { Page, Route } from 'playwright-core';
import { afterEach, expect, it } from 'vitest';
import { confirmButton, dashboard } from './fixture.js';
import { changeable, queuePage } from './queue/samples.js';
import * as sample from './sample-views.js';

const ui = dashboard();
let page: Page;
afterEach(() => page.unrouteAll({ behavior: 'ignoreErrors' }));

async function openDeadLetters(): Promise<void> {
  ui.server.show(() => queuePage({ ...changeable, state: 'dead' }));
  page = await ui.open('#/queue/shop/mails?state=dead');
}

/** Confirms the open dialog. @returns its request, which has no response yet */
async function confirmSlowly(): Promise<Route> {
  const { promise, resolve } = Promise.withResolvers<Route>();
  await page.route('**/do', resolve);
  await page.locator(confirmButton).click();
  return promise;
}

it.each([
  [{ json: { text: 'Resumed mails.' } }, 'Resumed mails.'],
  [{ status: 503, json: { error: 'etcd is unavailable' } }, 'Resume: etcd is unavailable'],
])(
  'offers no Cancel for a change that was sent, and reports %j without closing another dialog',
  async (response, text) => {
    await openDeadLetters();
    await page.getByRole('button', { name: 'Resume' }).click();
    const request = await confirmSlowly();
    await page.getByRole('progressbar', { name: 'does not cancel the change' }).waitFor();
    expect(await page.locator('dialog button:enabled').allInnerTexts()).toEqual(['Close']);
    await page.getByRole('button', { name: 'Close' }).click();
    await page.getByRole('button', { name: 'Resume' }).click();

    await request.fulfill(response);

    await page.locator('.toast').getByText(text).waitFor();
    expect(await page.locator('dialog button:enabled').allInnerTexts()).toEqual(['Cancel', 'Resume']);
  },
);

it.each([
  [{ json: { revision: '7', jobs: 0, records: 0 } }, 'This applies to 0 dead-letter jobs.'],
  [{ status: 503, json: { error: 'etcd is unavailable' } }, 'could not be counted'],
])('does not let the user confirm a bulk action whose count is %j', async (response, text) => {
  await openDeadLetters();
  await page.route('**/count', (route) => route.fulfill(response));
  await page.getByRole('button', { name: 'Drop all' }).click();
  await page.getByText(text).waitFor();
  expect(await page.locator(confirmButton).isDisabled()).toBe(true);
});

it('disconnects if no server confirms the stop, and claims no result', async () => {
  await openDeadLetters();
  await page.route('**/count', (route) => route.fulfill({ json: { revision: '7', jobs: 2, records: 0 } }));
  await page.getByRole('button', { name: 'Drop all' }).click();
  const request = await confirmSlowly();
  expect(request.request().postDataJSON()).toMatchObject({ scope: 'all', revision: '7' });

  await Promise.all([page.waitForEvent('requestfailed'), page.getByRole('button', { name: 'Stop' }).click()]);

  expect(await page.locator('dialog [role=alert]').innerText()).toContain('may have been made');
});

it('asks again for a reason that is only spaces, and sends nothing', async () => {
  const line = sample.lock('orders/42', [sample.ticket('api-7', 60)]);
  ui.server.show(() => ({ view: 'line', ...changeable, line, blockedBy: [], circles: [] }));
  page = await ui.open('#/mutex/shop/orders%2F42');
  await page
    .getByRole('button', { name: /^Force-release/ })
    .first()
    .click();
  await page.getByLabel('Reason').pressSequentially('  ', { delay: 80 });
  await page.keyboard.press('Enter');

  expect(await page.locator('dialog [role=alert]').innerText()).toBe('Enter a reason.');
  expect(ui.server.actions).toEqual([]);
});
