import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { ConclaveProgram } from '../../../../cli/conclave-program.js';
import { commandLine } from '../../../../cli/fixture.js';
import { guardMs } from '../../../../support/rig/timeouts.js';
import { Chromium } from '../browser.js';
import { row } from '../fixture.js';

/** Tests what the pages report about jobs and groups, with a real browser, `conclave ui` and a real etcd. */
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

function openQueue(query = ''): Promise<Page> {
  return browser.open(`${url}#/queue/conclave/${cli.name}${query}`);
}

function lead(page: Page) {
  return expect.poll(() => page.locator('.job-page .lead').innerText(), { timeout: guardMs });
}

it('reports no attempt for a job whose dependency was canceled', async () => {
  const queue = cli.other.queue(cli.name);
  await queue.enqueueFlow([
    { id: 'build', value: 1 },
    { id: 'deploy', value: 2, after: ['build'] },
  ]);
  const build = await queue.receive();
  await queue.cancel('build');
  await build.retry();
  const page = await openQueue('?state=dead');
  await page.getByRole('link', { name: 'deploy', exact: true }).click();
  await lead(page).toBe('Dead It did not run, because of a job that it depends on.');
  expect(await page.getByRole('region', { name: 'Last error' }).innerText()).toContain(
    'depends on "build", which was canceled',
  );
  expect(await page.getByRole('region', { name: 'Failed attempts' }).count()).toBe(0);

  await page.getByRole('link', { name: cli.name }).first().click();
  await page.getByRole('link', { name: 'Finished 1' }).click();
  await row(page, 'build').getByText('Canceled').waitFor();
});
