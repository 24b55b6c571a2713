import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { ConclaveProgram } from '../../../../cli/conclave-program.js';
import { commandLine } from '../../../../cli/fixture.js';
import { guardMs } from '../../../../support/rig/timeouts.js';
import { Chromium } from '../browser.js';

/** Tests the search of a queue's page with a real browser, `conclave ui` and a real etcd. */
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

async function searchFor(page: Page, text: string): Promise<void> {
  const field = page.getByLabel('Text in id');
  await field.clear();
  await field.pressSequentially(text, { delay: 80 });
  await field.press('Enter');
}

function marks(page: Page) {
  return expect.poll(() => page.locator('tr:not(.removed) mark').allInnerTexts(), { timeout: guardMs });
}

it('finds recent jobs by value, id and error, and marks the match as text', async () => {
  const queue = cli.other.queue(cli.name, { keepRecent: 1_000, attempts: 1 });
  await queue.enqueue({ note: 'x'.repeat(5_000), html: '<b>Zoë</b>' }, { id: 'Order/7' });
  await queue.enqueue('x'.repeat(40_000));
  await queue.enqueueAll(Array.from({ length: 600 }, (_, value) => ({ value })));
  await queue.work(() => {}, { untilEmpty: true, concurrency: 50 });
  await queue.enqueue(0, { id: 'dropped' });
  await (await queue.receive()).fail('Gateway timeout');
  await queue.deadLetters.drop('dropped');

  const page = await browser.open(`${url}#/queue/conclave/${cli.name}?recent=all`, { width: 360 });
  await searchFor(page, '<B>zoë');
  await marks(page).toEqual(['<b>Zoë']);
  await page.getByText('Searched 603 recent jobs').waitFor();
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(360);
  await searchFor(page, 'der/7');
  await marks(page).toEqual(['der/7']);
  await searchFor(page, 'gateway');
  await marks(page).toEqual(['Gateway']);
  // The dead letter is gone, and a button could act on a later job with its id.
  expect(await page.getByRole('table', { name: /^Jobs/ }).getByRole('button').count()).toBe(0);

  await page.getByRole('link', { name: 'Recent' }).click();
  await page.getByRole('table', { name: 'Jobs: Recent' }).waitFor();
  await searchFor(page, 'absent');
  await page.getByText('No matches were found, but 1 job could not be searched in full.').waitFor();
  await page.getByRole('link', { name: 'Clear search' }).click();
  await page.getByText('603 records').waitFor();
});

it('says that finished jobs were not searched if none are recorded', async () => {
  const queue = cli.other.queue(cli.name);
  await queue.enqueue('ada', { id: 'a' });
  await (await queue.receive()).ack();
  const page = await browser.open(`${url}#/queue/conclave/${cli.name}?search=ada`);
  await page.getByText(/^No waiting, running or dead jobs match\. .*keepRecent/).waitFor();
});
