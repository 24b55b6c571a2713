import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from 'vitest';
import { type Conclave, connect } from '../../../../src/index.js';
import { type ConclaveProgram, until } from '../../../cli/conclave-program.js';
import { commandLine } from '../../../cli/fixture.js';
import { guardMs } from '../../../support/rig/timeouts.js';
import { Chromium } from './browser.js';
import { confirmButton, headingButton, overflow, row } from './fixture.js';

/** Locks and elections with a real browser, `conclave ui` and a real etcd. */
const cli = commandLine();
let browser: Chromium;
let ui: ConclaveProgram;
let url: string;

beforeAll(async () => {
  browser = await Chromium.launch();
  ui = cli.start('ui', '--port', '0', '--json', '--allow-changes');
  await ui.printed('}');
  ({ url } = JSON.parse(ui.stdout) as { url: string });
});
afterAll(async () => {
  await browser[Symbol.asyncDispose]();
  await ui[Symbol.asyncDispose]();
});
afterEach(() => expect(browser.errors.splice(0)).toEqual([]));

async function client(holder: string): Promise<Conclave> {
  const conclave = await connect({ endpoints: cli.cluster.endpoints, holder, sessionTtlMs: 60_000 });
  onTestFinished(() => conclave.close({ drainTimeoutMs: 0 }));
  return conclave;
}

function text(page: Page, selector: string) {
  return expect.poll(async () => (await page.locator(selector).allInnerTexts()).join(), { timeout: guardMs });
}

async function confirm(page: Page): Promise<void> {
  await page.getByRole('dialog').getByRole('textbox').pressSequentially('deploy', { delay: 80 });
  await page.locator(confirmButton).click();
}

it('does not ask a leader that took over while the dialog was open', async () => {
  const first = await (await client('ann')).election('cron').campaign('eu');
  const campaign = (await client('ben')).election('cron').campaign('us', { priority: 2 });
  const page = await browser.open(`${url}#/election/conclave/cron`);
  await text(page, '[aria-label=Waiters]').toMatch(/priority/i);
  await page.locator(headingButton).click();
  await text(page, 'dialog').toContain('to ann');

  await first.release();
  const second = await campaign;
  await text(page, '.lead').toContain('Led by ben');
  await confirm(page);

  await text(page, 'dialog [role=alert]').toContain('no longer holds cron. Nothing was changed.');
  expect(await cli.keys('conclave/session/')).not.toContainEqual(expect.stringContaining('/ask/'));
  expect(second.releaseRequested.aborted).toBe(false);
});

it('names the other locks of a multi-lock, which a force-release frees too', async () => {
  const hold = await (await client('ann')).multiLock(['debit', '<b>credit</b>']).acquire();
  const page = await browser.open(`${url}#/mutex/conclave/debit`, { width: 360 });
  await text(page, '.lead').toContain('in a multi-lock with <b>credit</b>');
  expect(await overflow(page)).toBeLessThanOrEqual(0);
  await page.locator(headingButton).click();
  await text(page, 'dialog').toContain('would also release <b>credit</b>');
  await page.keyboard.press('Escape');

  await row(page, 'ann').getByRole('button').click();
  await text(page, 'dialog').toContain('also gives up <b>credit</b>');
  await confirm(page);

  await until(() => !hold.isHeld(), 'the hold is lost');
  await cli.other.mutex('<b>credit</b>').run(() => {});
});

it('shows a multi-lock as waiting, sorts its lock last, and removes it', async () => {
  await (await client('ann')).mutex('stock').acquire();
  const waiting = (await client('ben'))
    .multiLock(['cart', 'stock'])
    .acquire()
    .catch((error: unknown) => error);
  const page = await browser.open(`${url}#/locks`);
  await text(page, 'tbody').toMatch(/none: ben .*waits for stock/);
  await page.getByRole('link', { name: 'Sort by time held' }).click();
  await text(page, 'tbody th').toBe('stock,cart');

  await page.getByRole('rowheader').getByRole('link', { name: 'cart' }).click();
  await text(page, '.lead').toMatch(/^No holder: ben .*waits for stock, which its multi-lock also needs/);
  expect(await page.locator(headingButton).count()).toBe(0);
  await row(page, 'ben').getByRole('button').click();
  await text(page, 'dialog').toMatch(/its call fails.*also gives up stock/);
  await confirm(page);

  expect(await waiting).toMatchObject({ code: 'CONFLICT' });
  await text(page, '.lead').toBe('No holders or waiters.');
});

it('shows the next process as waiting during the lock delay after a force-release', async () => {
  const options = { lockDelayMs: 600_000 };
  await (await client('ann')).mutex('printer', options).acquire();
  (await client('ben'))
    .mutex('printer', options)
    .acquire()
    .catch(() => {});
  const page = await browser.open(`${url}#/mutex/conclave/printer`);
  await text(page, '.lead').toContain('1 waiter');
  await row(page, 'ann').getByRole('button').click();
  await text(page, 'dialog').toContain('lock delay');
  await confirm(page);

  await text(page, '.lead').toMatch(/^No holder: ben .*waits for the lock delay of printer/);
  await page.locator('.lead .process').click();
  await text(page, '[aria-label=Waits]').toContain('waits for the lock delay of printer');
});

it('explains an overdue reservation', async () => {
  const { id: lease } = await cli.other.store.lease.grant({ ttlSeconds: 600 });
  const value = { owner: 'run-7', since: Date.now() - 900_000, until: Date.now() - 300_000 };
  await cli.other.store.put('conclave/lock/export/reserved-1', JSON.stringify(value), { lease });
  for (const hash of ['#/locks', '#/mutex/conclave/export']) {
    const page = await browser.open(url + hash, { width: 360 });
    await text(page, 'tbody').toMatch(/overdue: .*etcd election or restart/);
    expect(await overflow(page)).toBeLessThanOrEqual(0);
  }
});
