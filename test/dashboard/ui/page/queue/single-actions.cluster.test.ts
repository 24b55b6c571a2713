import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { Queue } from '../../../../../src/index.js';
import type { ConclaveProgram } from '../../../../cli/conclave-program.js';
import { commandLine } from '../../../../cli/fixture.js';
import { Chromium } from '../browser.js';
import { confirmButton, row } from '../fixture.js';

/** Tests stale dialogs and pasted names with a real browser, `conclave ui` and a real etcd. */
const cli = commandLine();
let browser: Chromium;
let program: ConclaveProgram;
let url: string;

beforeAll(async () => {
  program = cli.start('ui', '--port', '0', '--json', '--allow-changes');
  browser = await Chromium.launch();
  await program.printed('}');
  ({ url } = JSON.parse(program.stdout) as { url: string });
});
afterAll(async () => {
  await browser[Symbol.asyncDispose]();
  await program[Symbol.asyncDispose]();
});
afterEach(() => expect(browser.errors.splice(0)).toEqual([]));

/** All tests share one queue, because the dashboard takes seconds to discover another. */
const queue = (): Queue => cli.other.queue('single-actions');
const open = (path = ''): Promise<Page> => browser.open(`${url}#/queue/conclave/single-actions${path}`);

/** Opens a dialog. @returns its text */
async function ask(page: Page, name: string): Promise<string> {
  await page.getByRole('button', { name, exact: true }).click();
  return page.locator('dialog').innerText();
}

/** Confirms the dialog. @returns the result message */
async function confirm(page: Page): Promise<string> {
  await page.locator(confirmButton).click();
  await page.locator('dialog').waitFor({ state: 'detached' });
  return page.locator('.toast').innerText();
}

/** Confirms a stale dialog, and closes it. @returns the error */
async function rejection(page: Page): Promise<string> {
  await page.locator(confirmButton).click();
  const text = await page.locator('dialog').getByRole('alert').innerText();
  await page.keyboard.press('Escape');
  return text;
}

async function enter(page: Page, name: string, text: string): Promise<void> {
  const field = page.getByRole('searchbox', { name });
  await field.pressSequentially(text, { delay: 80 });
  await field.press('Enter');
}

it('marks a pending next run, and cancels it without the running job', async () => {
  await queue().enqueue('first', { id: 'index' });
  const delivery = await queue().receive();
  await queue().enqueue('second', { id: 'index', replace: true });
  const page = await open('/job/index');
  expect(await ask(page, 'Cancel: index')).toMatch(/signaled to stop.*next run will be deleted too/s);
  await page.keyboard.press('Escape');
  await page.getByRole('link', { name: 'Held tab' }).click();

  expect(await row(page, 'index next run').innerText()).toContain('Its current run');
  expect(await ask(page, 'Cancel: next run of index')).toContain('The current run is not affected');
  expect(await confirm(page)).toContain('Canceled only the next run');
  const job = await queue().get('index');
  expect(job).not.toHaveProperty('nextRun');
  expect(job).not.toHaveProperty('running.isCancelled');
  await delivery.ack();
});

it('does not drop a dead letter that died again while the dialog was open', async () => {
  await queue().enqueue(1, { id: 'mail' });
  await (await queue().receive()).fail('first error');
  const page = await open('?state=dead');
  await ask(page, 'Drop: mail');
  await queue().deadLetters.retry('mail');
  await (await queue().receive()).fail('second error');
  await row(page, 'mail').getByText('second error').waitFor();

  expect(await rejection(page)).toContain('dead-lettered again');
  await ask(page, 'Drop: mail');
  expect(await confirm(page)).toContain('Dropped job mail');
});

it('ends and replaces only the pause that was shown', async () => {
  await queue().pause({ forMs: 600_000 });
  const page = await open();
  expect(await ask(page, 'Resume: single-actions')).toMatch(/which would end in \d/);
  await queue().pause({ forMs: 7_200_000 });
  expect(await rejection(page)).toContain('A new pause was set');

  await page
    .getByText(/ends in [12] h/)
    .first()
    .waitFor();
  expect(await ask(page, 'Keep paused: single-actions')).toContain('This replaces the pause that ends');
  await confirm(page);
  expect((await queue().limits()).paused).toMatchObject({ until: undefined });
  await queue().resume();
});

it('does not delete a schedule that was replaced while the dialog was open', async () => {
  await queue().schedule('nightly', '0 3 1 6 *');
  const page = await open();
  expect(await ask(page, 'Delete: schedule nightly')).toContain('0 3 1 6 *');
  await queue().schedule('nightly', '0 4 1 6 *');
  expect(await rejection(page)).toContain('The schedule was replaced');
  expect(await queue().unschedule('nightly')).toBe(true);
});

it('pauses the group that a pasted name shows, and links to the group with exactly that name', async () => {
  await queue().enqueue(1, { id: 'order', group: 'acme eu', delayMs: 600_000 });
  const page = await open();
  await enter(page, 'Filter by group', 'acme eu ');
  await ask(page, 'Pause: group acme eu');
  expect(await confirm(page)).not.toContain('check its name');
  expect(await queue().groupLimits()).toMatchObject([{ group: 'acme eu' }]);

  await page.getByRole('link', { name: /^Show acme eu ?U\+0020 instead/ }).click();
  await page.getByText('This group has no waiting, running or dead jobs').waitFor();
  expect(await ask(page, 'Pause: group acme eu')).toMatch(/acme euU\+0020.*has no waiting/s);
  await confirm(page);
  expect((await queue().limits({ group: 'acme eu ' })).paused).toBeDefined();

  await enter(page, 'Find job by id', '\u200border ');
  await page.getByRole('button', { name: 'Cancel: order' }).waitFor();
  await page.getByPlaceholder('Name or job id').pressSequentially('\u200border ', { delay: 80 });
  await page.getByRole('link', { name: 'order', exact: true }).waitFor();
});
