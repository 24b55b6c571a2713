import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { prefix, put, remove } from '../../../../../src/store/model/operations.js';
import type { ConclaveProgram } from '../../../../cli/conclave-program.js';
import { commandLine } from '../../../../cli/fixture.js';
import { guardMs } from '../../../../support/rig/timeouts.js';
import { Chromium } from '../browser.js';
import { confirmButton, row } from '../fixture.js';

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

it('shows a canceled running job as running until it completes', async () => {
  const queue = cli.other.queue(cli.name);
  await queue.enqueue(1, { id: 'export' });
  const delivery = await queue.receive();
  const page = await openQueue('?state=running');
  await page.getByRole('link', { name: 'export', exact: true }).click();
  await page
    .locator('.job-page')
    .getByRole('button', { name: /cancel/i })
    .click();
  await page.locator(confirmButton).click();
  await page.getByText('It may still complete.').first().waitFor();
  await page.getByText('Cancellation requested.').waitFor();
  await delivery.ack();
  await lead(page).toBe('Completed Finished successfully.');
});

it('shows that the worker of a running job was lost', async () => {
  const queue = cli.other.queue(cli.name);
  await queue.enqueue(1, { id: 'export' });
  // The keys of a claimed job whose worker, the only process that ran maintenance, has crashed.
  const start = `conclave/queue/${cli.name}/`;
  await cli.other.store.txn({
    then: [
      remove(prefix(`${start}ready/`)),
      put(`${start}active/export`, '{"v":1,"failures":0,"crashes":0}'),
    ],
  });
  const page = await openQueue('?state=running');
  await row(page, 'worker lost').getByRole('link', { name: 'export' }).click();
  await lead(page).toContain('Its worker was lost');
});

it('lists a paused group without jobs in the row and on the page of its queue, and resumes it', async () => {
  const queue = cli.other.queue(cli.name);
  await queue.pause({ group: '<b>acme</b>' });
  const page = await browser.open(`${url}#/queues`);
  await row(page, `${cli.name} paused group: <b>acme</b>`).getByRole('link', { name: cli.name }).click();
  await page.getByRole('button', { name: 'Resume: group <b>acme</b>' }).click();
  await page.locator(confirmButton).click();
  await page.getByRole('table', { name: 'Job groups' }).waitFor({ state: 'detached' });
  expect((await queue.limits({ group: '<b>acme</b>' })).paused).toBeUndefined();
});

it('can resume a timed pause of a group in a narrow window', async () => {
  await cli.other.queue(cli.name).pause({ group: 'acme', forMs: 600_000 });
  const page = await openQueue();
  await page.setViewportSize({ width: 360, height: 700 });
  await page.getByRole('button', { name: 'Resume: group acme' }).click();
  await page.locator(confirmButton).click();
  await page.getByRole('table', { name: 'Job groups' }).waitFor({ state: 'detached' });
});
