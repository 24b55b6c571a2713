import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from 'vitest';
import { commandLine } from '../../../cli/fixture.js';
import { guardMs } from '../../../support/rig/timeouts.js';
import { Chromium } from './browser.js';
import { confirmButton, overflow, row } from './fixture.js';

/** Barriers, gates and processes, with a real browser, `conclave ui` and a real etcd. */
const cli = commandLine();
let browser: Chromium;

beforeAll(async () => {
  browser = await Chromium.launch();
});
afterAll(() => browser[Symbol.asyncDispose]());
afterEach(() => expect(browser.errors.splice(0)).toEqual([]));

async function openUi(hash: string, width: number): Promise<Page> {
  const program = cli.start('ui', '--port', '0', '--json', '--allow-changes');
  onTestFinished(() => program[Symbol.asyncDispose]());
  await program.printed('}');
  return browser.open((JSON.parse(program.stdout) as { url: string }).url + hash, { width });
}

function screen(page: Page, selector: string) {
  return expect.poll(async () => (await page.locator(selector).allInnerTexts()).join(), { timeout: guardMs });
}

it('leads from a search to the party that hangs inside a double barrier, and to its process', async () => {
  await using shop = cli.other.inNamespace('shop');
  await cli.other.latch('ready', { count: 1 }).arrive();
  const barrier = shop.doubleBarrier('export', { parties: 2 });
  const [done, hung] = await Promise.all([barrier.enter({ id: 'eu' }), barrier.enter({ id: '<b>us</b>' })]);
  const leaving = done.leave();
  await shop.gate('imports').close({ whileAlive: true });
  const page = await openUi('', 360);

  for (const text of [`${process.pid}`, '<b>us', 'shop:export']) {
    await page.getByRole('searchbox').clear();
    await page.getByRole('searchbox').pressSequentially(text, { delay: 80 });
    await screen(page, 'h1').toContain(`for ${text}`);
    expect(await row(page, 'export').locator('[data-title="Waits for"]').innerText()).toContain('<b>us</b>');
  }
  await page.getByRole('link', { name: 'shop:export' }).click();
  await screen(page, '[aria-label="Still inside"] tbody th').toBe('<b>us</b>');
  expect(await overflow(page)).toBe(0);

  await page.getByRole('table', { name: 'Still inside' }).getByRole('link').click();
  await screen(page, '[aria-label=Roles]').toMatch(
    /export.*inside id <b>us.*imports.*until its session ends/s,
  );
  expect(await overflow(page)).toBe(0);
  await Promise.all([hung.leave(), leaving]);
});

it('does not open a gate that was closed again while the dialog was open', async () => {
  const gate = cli.other.gate('deploys');
  await gate.close();
  const page = await openUi('#/gates', 1280);
  await row(page, 'deploys').getByRole('button').click();
  await gate.open();
  await cli.run('barrier', 'close', 'deploys');

  await page.locator(confirmButton).click();

  await screen(page, 'dialog [role=alert]').toContain('was closed again');
  expect(await cli.keys('conclave/gate/')).toHaveLength(1);

  await page.keyboard.press('Escape');
  await row(page, 'deploys').getByRole('button').click();
  await page.locator(confirmButton).click();
  await gate.wait();
});
