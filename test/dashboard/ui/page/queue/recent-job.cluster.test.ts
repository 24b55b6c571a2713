import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { ConclaveProgram } from '../../../../cli/conclave-program.js';
import { commandLine } from '../../../../cli/fixture.js';
import { Chromium } from '../browser.js';
import { confirmButton } from '../fixture.js';

/** Tests the ways to a recent job with a real browser, `conclave ui` and a real etcd. */
const cli = commandLine();
const typing = { delay: 90 };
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

it('shows that a retried dead letter with a generated id has completed', async () => {
  const queue = cli.other.queue(cli.name, { keepRecent: 100 });
  const { id } = await queue.enqueue({ to: '<b>ada</b>' }, { group: 'acme' });
  await (await queue.receive()).fail('no such user');
  const page = await browser.open(`${url}#/queue/conclave/${cli.name}/job/${id}`);
  await page.getByRole('button', { name: 'Retry' }).click();
  await page.locator(confirmButton).click();
  await (await queue.receive()).ack();

  await page.getByText('Finished successfully').waitFor();
  expect(await page.locator('main').innerText()).toMatch(
    /Enqueued.*Started.*Finished.*Group\s+acme.*"to": "<b>ada<\/b>"/is,
  );
});

it('reaches a dropped dead letter from the top bar, the id field and the Recent tab, and offers no action', async () => {
  const queue = cli.other.queue(cli.name, { keepRecent: 100 });
  await queue.enqueue(null, { id: 'mail/7?' });
  await (await queue.receive()).fail('<i>no such user</i>');
  await queue.deadLetters.drop('mail/7?');
  const page = await browser.open(url);
  const link = page.getByRole('link', { name: 'mail/7?' });
  const expectRecord = async (): Promise<void> => {
    await page.getByText('no longer in the dead-letter queue').waitFor();
    expect(await page.getByRole('region', { name: 'Last error' }).innerText()).toContain(
      '<i>no such user</i>',
    );
    expect(await page.locator('main button').count()).toBe(0);
  };

  await page.locator('header').getByRole('searchbox').pressSequentially('mail/7?', typing);
  await link.click();
  await expectRecord();

  await page.getByRole('link', { name: 'recent jobs' }).click();
  await page.getByRole('table', { name: 'Recent jobs' }).getByRole('link').click();
  await expectRecord();

  await page.goBack();
  await page.getByRole('searchbox', { name: 'Find job by id' }).pressSequentially('mail/7?', typing);
  await page.keyboard.press('Enter');
  await expectRecord();
});
