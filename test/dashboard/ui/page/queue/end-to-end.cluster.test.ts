import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { ConclaveProgram } from '../../../../cli/conclave-program.js';
import { commandLine } from '../../../../cli/fixture.js';
import { guardMs } from '../../../../support/rig/timeouts.js';
import { Chromium } from '../browser.js';
import { confirmButton, row } from '../fixture.js';

/** Tests the queue page and the job page with a real browser, `conclave ui` and a real etcd. */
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

function listedIds(page: Page) {
  const links = page.getByRole('table', { name: /^Jobs/ }).locator('tbody tr:not(.removed) th > a');
  return expect.poll(() => links.allInnerTexts(), { timeout: guardMs });
}

/** Clicks a button and confirms its dialog. */
async function confirm(page: Page, name: string): Promise<void> {
  await page.getByRole('button', { name }).click();
  await page.locator(confirmButton).click();
  await page.locator('dialog').waitFor({ state: 'detached' });
}

/** Dead-letters one job for each id, in order. */
async function failJobs(errorsById: Readonly<Record<string, string>>): Promise<void> {
  const queue = cli.other.queue(cli.name);
  for (const [id, error] of Object.entries(errorsById)) {
    await queue.enqueue({ to: `<b>${id}</b>` }, { id });
    await (await queue.receive()).fail(new Error(error));
  }
}

async function storedIds(state: 'ready' | 'delayed' | 'dead'): Promise<string[]> {
  const { jobs } = await cli.other.queue(cli.name).jobs({ state });
  return jobs.map(({ id }) => id).sort();
}

it('groups dead letters by error, and retries all of them', async () => {
  await failJobs({ b: 'mailbox 17 is full', c: 'no such user', a: 'mailbox 4 is full' });
  const page = await openQueue('?state=dead');
  await listedIds(page).toEqual(['a', 'c', 'b']);
  await page.getByRole('link', { name: 'mailbox … is full' }).click();
  await listedIds(page).toEqual(['a', 'b']);

  await page.getByRole('link', { name: 'Show all 3' }).click();
  await confirm(page, 'Retry all');
  await page.getByRole('link', { name: 'Ready 3' }).waitFor();
  expect(await storedIds('ready')).toEqual(['a', 'b', 'c']);
});

it('drops all dead letters and keeps the other jobs', async () => {
  await failJobs({ a: 'no such user', b: 'no such user' });
  await cli.other.queue(cli.name).enqueue(null, { id: 'later', delayMs: 3_600_000 });
  const page = await openQueue('?state=dead');
  await listedIds(page).toEqual(['b', 'a']);

  await confirm(page, 'Drop all');
  await page.getByRole('link', { name: 'Dead 0' }).waitFor();
  expect(await storedIds('dead')).toEqual([]);
  expect(await storedIds('delayed')).toEqual(['later']);
});

it('deletes one schedule', async () => {
  const queue = cli.other.queue(cli.name);
  for (const name of ['kept', 'obsolete']) await queue.schedule(name, { cron: '0 3 1 1 *' }, null);
  const page = await openQueue();

  await confirm(page, 'Delete: schedule obsolete');
  await page.mouse.move(1, 1);
  await row(page, 'obsolete').waitFor({ state: 'detached' });
  expect((await queue.schedules()).map(({ name }) => name)).toEqual(['kept']);
});

it('finds a job by id, shows its value and stack trace, and follows it until it is dropped', async () => {
  await failJobs({ 'mail/7?': '<i>no such user</i>' });
  const page = await openQueue();
  await page.getByRole('searchbox', { name: 'Find job by id' }).fill('mail/7?');
  await page.keyboard.press('Enter');

  expect(await page.getByRole('region', { name: 'Value' }).innerText()).toContain('"to": "<b>mail/7?</b>"');
  expect(await page.getByRole('region', { name: 'Failed attempts' }).innerText()).toMatch(
    /<i>no such user<\/i>.*at failJobs/s,
  );
  await confirm(page, 'Drop');
  await page.getByText('Nothing is stored under this id').waitFor();
});

it('lists completed jobs whose result is kept, newest first', async () => {
  const queue = cli.other.queue(cli.name);
  for (const id of ['a', undefined, 'b']) {
    await queue.enqueue(null, id === undefined ? {} : { id });
    await (await queue.receive()).ack(id && { sent: id });
  }
  const page = await openQueue();
  await page.getByRole('link', { name: 'Finished 2' }).click();
  await listedIds(page).toEqual(['b', 'a']);

  await page.getByRole('link', { name: 'a', exact: true }).click();
  expect(await page.getByRole('region', { name: 'Result' }).innerText()).toContain('"sent": "a"');
});

it('lists, filters and clears recent jobs in a narrow window', async () => {
  const queue = cli.other.queue(cli.name, { keepRecent: 100 });
  const error = `<i>${'no such user '.repeat(30)}</i>`;
  await queue.enqueue('x'.repeat(40_000), { id: 'large' });
  await (await queue.receive()).ack({ sent: true });
  await queue.enqueue('y'.repeat(5_000), { id: 'twice' });
  await (await queue.receive()).fail(error);
  await queue.deadLetters.retry('twice');
  await (await queue.receive()).fail(error);
  const page = await browser.open(`${url}#/queue/conclave/${cli.name}`, { width: 390 });
  const table = page.getByRole('table', { name: 'Recent jobs' });
  const ids = expect.poll(() => table.getByRole('rowheader').allInnerTexts(), { timeout: guardMs });
  await page.getByRole('link', { name: 'Recent' }).click();
  await ids.toEqual(['twice', 'twice', 'large']);
  expect(await table.getByRole('link').count()).toBe(3);
  expect(await table.getByRole('row').last().innerText()).toMatch(/Completed.*Omitted.*\{"sent":true\}/s);

  await page.getByRole('link', { name: 'Dead', exact: true }).click();
  await page.getByText('2 records').waitFor();
  await table.locator('summary').last().click();
  expect(await table.locator('pre:visible').innerText()).toBe(error);
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390);

  expect(await page.getByRole('button', { name: 'Clear finished jobs' }).count()).toBe(0);
  await page.getByRole('link', { name: 'All', exact: true }).click();
  await confirm(page, 'Clear finished jobs');
  await page.getByText('No records. Either they were cleared').waitFor();
  expect((await queue.recent()).total).toBe(0);
  expect(await storedIds('dead')).toEqual(['twice']);
});

it('shows the limits of a queue and its groups in a narrow window, and pauses one group', async () => {
  const queue = cli.other.queue(cli.name);
  const group = `<b>acme/${'x'.repeat(80)}`;
  await queue.setLimits({ concurrency: 7 });
  await queue.setLimits({ group, rate: { max: 5, perMs: 60_000 } });
  await queue.pause({ forMs: 600_000 });
  await queue.enqueueAll([1, 2, 3].map((value) => ({ value, group })));
  const page = await openQueue();
  await page.setViewportSize({ width: 360, height: 800 });
  await page.getByRole('table', { name: 'Job groups' }).getByText('5 per 1 m override').waitFor();
  expect(await page.locator('main').innerText()).toMatch(/ends in \d+ m.*Concurrency\s+7 override/s);
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(360);

  await confirm(page, 'Pause: group');
  expect(await queue.limits({ group })).toHaveProperty('paused');
  await page.getByRole('table', { name: 'Job groups' }).getByRole('link').click();
  await page.getByRole('link', { name: 'Show the whole queue' }).waitFor();
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(360);
  await confirm(page, 'Resume: group');
  expect(await queue.limits({ group })).not.toHaveProperty('paused');
});

it('filters by group, and retries and clears only the jobs of that group', async () => {
  const queue = cli.other.queue(cli.name);
  for (const group of ['acme', 'globex']) {
    await queue.enqueue(null, { id: `${group}-dead`, group });
    await (await queue.receive()).fail('declined');
    await queue.enqueue(null, { id: `${group}-delayed`, group, delayMs: 3_600_000 });
  }
  const page = await openQueue();
  await page.getByRole('searchbox', { name: 'Filter by group' }).fill('acme');
  await page.keyboard.press('Enter');
  await page.getByRole('link', { name: 'Dead 1' }).click();
  await listedIds(page).toEqual(['acme-dead']);

  await confirm(page, 'Retry all');
  await page.getByRole('link', { name: 'Ready 1' }).waitFor();
  await confirm(page, 'Clear: group acme');
  expect(await storedIds('ready')).toEqual([]);
  expect(await storedIds('dead')).toEqual(['globex-dead']);
  expect(await storedIds('delayed')).toEqual(['globex-delayed']);
});

it.each([1280, 360])('finds jobs by type and text in a window of %i pixels', async (width) => {
  const queue = cli.other.queue(cli.name);
  const to = 'Zoë "Z" <a/b?c#d>';
  await queue.enqueue({ type: 'bill', to }, { id: 'dead' });
  await (await queue.receive()).fail('no');
  await queue.enqueueAll(Array.from({ length: 150 }, () => ({ value: { type: 'bill', to: 'ann' } })));
  for (const type of ['bill', 'mail']) await queue.enqueue({ type, to }, { id: type });
  const page = await browser.open(`${url}#/queue/conclave/${cli.name}?state=ready`, { width });
  await page.getByRole('combobox', { name: 'State' }).selectOption('ready');
  await page.getByLabel('Text in id').fill(to.toLowerCase());
  await page.keyboard.press('Enter');
  await listedIds(page).toEqual(['bill', 'mail']);
  await page.getByText('Searched 152 of 152 ready jobs').waitFor();
  expect(await page.locator('td[data-title=Type]').allInnerTexts()).toEqual(['bill', 'mail']);
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(width);

  await page.getByLabel('Job type').fill('bill');
  await page.getByRole('button', { name: 'Search' }).click();
  await listedIds(page).toEqual(['bill']);
  await page.getByRole('link', { name: 'Dead 1' }).click();
  await page.reload();
  await listedIds(page).toEqual(['dead']);
  expect(await page.getByRole('button', { name: 'Drop all' }).count()).toBe(0);
  await confirm(page, 'Retry');
  await page.getByText('No dead jobs match').waitFor();
  await page.getByRole('link', { name: 'Clear search' }).click();
  await page.getByText('No dead-letter jobs.').waitFor();
});

it('searches all states from any tab, until the user picks one', async () => {
  const queue = cli.other.queue(cli.name);
  await failJobs({ ada: 'no' });
  await queue.enqueue('ada', { id: 'twice' });
  const running = await queue.receive();
  await queue.enqueue('ada', { id: 'twice', replace: true });
  await queue.enqueue('ada', { id: 'later', delayMs: 3_600_000 });
  const all = ['later', 'twice', 'twice', 'ada'];
  const page = await openQueue('?state=dead');
  await page.getByLabel('Text in id').fill('ada');
  await page.keyboard.press('Enter');
  await listedIds(page).toEqual(all);
  await page.getByRole('link', { name: 'later' }).hover();
  await page.getByText('Searched 4 of 4 jobs').waitFor();
  expect(await page.locator('td[data-title=State]').allInnerTexts()).toEqual([
    'Delayed',
    'Held',
    'Running',
    'Dead',
  ]);

  const state = page.getByRole('combobox', { name: 'State' });
  await page.getByRole('link', { name: 'Delayed 1' }).click();
  await listedIds(page).toEqual(['later']);
  expect(await state.inputValue()).toBe('delayed');
  await state.selectOption('all');
  await page.getByRole('button', { name: 'Search' }).click();
  await page.reload();
  await listedIds(page).toEqual(all);
  await page.getByRole('link', { name: 'Clear search' }).click();
  await page.locator('.states [aria-current]').waitFor();
  await running.ack();
});

it('continues a stopped search', async () => {
  await cli.other.queue(cli.name).enqueue('ada', { id: 'a' });
  const page = await openQueue('?state=ready&search=ada&stopped=true');
  await page.getByText('Searched 0 of 1 ready job so far').waitFor();
  await page.getByRole('button', { name: 'Continue' }).click();
  await listedIds(page).toEqual(['a']);
});

it('explains a paused group and a count of zero completed jobs', async () => {
  const queue = cli.other.queue(cli.name);
  await queue.pause({ group: 'acme' });
  await queue.enqueueAll([1, 2].map((value) => ({ value, group: 'acme' })));
  const page = await browser.open(`${url}#/queues?search=${cli.name}`);
  await page.getByRole('cell', { name: 'Group acme paused' }).waitFor();
  await openQueue();
  await page.getByRole('link', { name: 'Finished 0 retained' }).click();
  await page.getByText('Only retained outcomes are counted').waitFor();
});

it('shows that a running job was canceled, and offers to cancel it again only for a new next run', async () => {
  const queue = cli.other.queue(cli.name);
  await queue.enqueue(null, { id: 'slow' });
  const job = await queue.receive();
  const page = await openQueue('?state=running');
  const button = page.getByRole('button', { name: 'Cancel: slow' });

  await confirm(page, 'Cancel: slow');
  await row(page, 'slow').getByText('cancellation requested').waitFor();
  expect(await button.count()).toBe(0);
  await page.getByRole('link', { name: 'slow', exact: true }).click();
  await page.getByText('Cancellation requested.').waitFor();
  expect(await button.count()).toBe(0);

  await queue.enqueue('again', { id: 'slow', replace: true });
  await button.waitFor();
  await job.ack();
});
