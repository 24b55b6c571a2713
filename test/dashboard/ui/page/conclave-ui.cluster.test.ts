import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { type ConclaveProgram, until } from '../../../cli/conclave-program.js';
import { commandLine } from '../../../cli/fixture.js';
import { guardMs, pollOptions } from '../../../support/rig/timeouts.js';
import { mentioning } from '../../../support/mentioning.js';
import { Chromium } from './browser.js';
import { overflow } from './fixture.js';

/** End-to-end tests with a real browser, `conclave ui` and a real etcd. */
const cli = commandLine();
let browser: Chromium;

beforeAll(async () => {
  browser = await Chromium.launch();
});
afterAll(() => browser[Symbol.asyncDispose]());
afterEach(() => expect(browser.errors.splice(0)).toEqual([]));

async function startUi(...args: readonly string[]): Promise<{ url: string; program: ConclaveProgram }> {
  const program = cli.start('ui', '--port', '0', '--json', ...args);
  onTestFinished(() => program[Symbol.asyncDispose]());
  await program.printed('}');
  return { ...(JSON.parse(program.stdout) as { url: string }), program };
}

function screen(page: Page, selector = 'body') {
  return expect.poll(async () => (await page.locator(selector).allInnerTexts()).join(), { timeout: guardMs });
}

function headingButton(page: Page): Locator {
  return page.locator('.heading button');
}

/** Locates the buttons in the table row whose first cell matches `name`. */
function rowButtons(page: Page, name: string | RegExp): Locator {
  return page.locator('tbody tr', { has: page.getByRole('rowheader', { name }) }).getByRole('button');
}

/** Clicks a button and confirms its dialog. */
async function press(button: Locator, reason?: string): Promise<void> {
  await button.click();
  const dialog = button.page().getByRole('dialog');
  if (reason !== undefined) await dialog.getByRole('textbox').fill(reason);
  await dialog.locator('[type=submit]').click();
  await dialog.waitFor({ state: 'detached' });
}

function tokenFile(content: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'conclave-ui-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'token'), content);
  return join(folder, 'token');
}

it('shows a held lock in another namespace whose name contains a script', async () => {
  const name = '</td><script>console.log(1)</script><img src=x onerror=console.log(2)>';
  const { url, program } = await startUi();
  const page = await browser.open(url);
  await using shop = cli.other.inNamespace('shop');
  const hold = await shop.mutex(name).acquire();
  await page.getByRole('link', { name }).click();
  await screen(page, '.lead .holder').toContain(`:${process.pid}`);
  expect(await page.locator('main button').count()).toBe(0);

  await hold.release();
  await screen(page, '.lead .holder').toBe('');
  program.child.kill('SIGTERM');
  expect(await program.ended).toMatchObject({ status: 0, stderr: '' });
});

it.each([1280, 360])('shows and force-releases a reservation in a window of %i pixels', async (width) => {
  const { url } = await startUi('--allow-changes');
  const mutex = cli.other.mutex(cli.name);
  await mutex.tryReserve({ owner: `run-7\u202e<b>${'x'.repeat(480)}`, ttlMs: 600_000 });
  const waiting = cli.other.mutex('outer').run(() => mutex.run(() => {}));
  const page = await browser.open(url, { width });
  const expectOwnerIn = async (selector: string): Promise<void> => {
    await screen(page, selector).toContain('reservation of run-7U+202E<b>x');
    expect(await page.locator('body').innerText()).not.toContain('another program');
    expect(await page.getByRole('link', { name: 'run-7' }).count()).toBe(0);
    expect(await overflow(page)).toBeLessThanOrEqual(0);
  };

  await expectOwnerIn('table');
  await page.goto(`${url}#/mutex/conclave/outer`);
  await expectOwnerIn('.chain');
  await page.locator('.lead .process').click();
  await expectOwnerIn('[aria-label=Waits]');
  await page.locator('[aria-label=Waits] .resource').click();
  await expectOwnerIn('.lead');
  expect(await headingButton(page).count()).toBe(0);
  await rowButtons(page, 'run-7').click();
  await expectOwnerIn('dialog');
  await page.keyboard.press('Escape');
  await press(rowButtons(page, 'run-7'), 'abandoned');
  await screen(page, '[role=status]').toContain('run-7U+202E');
  await waiting;
});

it('requests the release of a lock, force-releases it and logs both actions', async () => {
  const { url, program } = await startUi('--allow-changes');
  const hold = await cli.other.mutex('orders/42').acquire();
  const page = await browser.open(`${url}#/mutex/conclave/orders%2F42`);

  await press(headingButton(page), 'maintenance');
  await until(() => hold.releaseRequested.aborted, 'the release is requested');
  expect(hold.isHeld()).toBe(true);
  await press(rowButtons(page, 'other'), 'it hangs');
  await screen(page, '[role=status]').toMatch(mentioning('orders/42', 'other'));
  await until(() => !hold.isHeld(), 'the hold is lost');
  await vi.waitFor(
    () => expect(program.stdout).toMatch(/"do":"ask".*maintenance.*\n.*"do":"force".*it hangs/),
    pollOptions,
  );
});

it('controls a queue and its jobs, and opens a gate', async () => {
  const { url } = await startUi('--allow-changes');
  const mails = cli.other.queue('mails');
  for (const id of ['a', 'b']) {
    await mails.enqueue({ to: '<b>sales</b>' }, { id });
    await (await mails.receive()).fail(new Error('mailbox is full'));
  }
  for (const id of ['c', 'd']) await mails.enqueue({}, { id, delayMs: 3_600_000 });
  await cli.other.gate('deploys').close();

  const page = await browser.open(`${url}#/queue/conclave/mails?state=dead`);
  await screen(page).toContain('mailbox is full');
  await screen(page).toContain('<b>sales</b>');
  await press(headingButton(page));
  await screen(page, '.lead .holder').not.toBe(''); // the client that paused the queue
  await press(headingButton(page));
  await screen(page, '.lead .holder').toBe('');
  await press(rowButtons(page, /^a$/).first()); // retry
  await press(rowButtons(page, /^b$/).last()); // drop
  await screen(page).not.toContain('mailbox is full');
  await page.goto(`${url}#/queue/conclave/mails?state=delayed`);
  await press(rowButtons(page, /^c$/).first()); // run now
  await press(rowButtons(page, /^d$/).last()); // cancel
  await page.goto(`${url}#/gates`);
  await press(rowButtons(page, 'deploys'));

  const left = [await mails.receive(), await mails.receive()];
  expect(left.map(({ id }) => id)).toEqual(['a', 'c']);
  for (const delivery of left) await delivery.ack();
  expect((await mails.jobs()).jobs).toEqual([]);
  expect(await cli.keys('conclave/gate/')).toEqual([]);
});

it('leads from a lock to the process that holds it, and back', async () => {
  const { url } = await startUi();
  await using hold = await cli.other.mutex('ledger').acquire();
  const page = await browser.open(`${url}#/mutex/conclave/ledger`);

  await page.locator('.lead').getByRole('link', { name: 'other' }).click();
  await page.getByRole('table', { name: 'Holds' }).getByRole('link', { name: 'ledger' }).click();
  await screen(page, '[data-title="Fencing token"]').toBe(String(hold.fencingToken));
});

it('shows nothing without the token, and removes the token from the URL', async () => {
  const token = 'dG9rZW4+b2Yv/YSB0ZXN0==';
  const { url } = await startUi('--token-file', tokenFile(`\ufeff${token}\r\n`));
  await using hold = await cli.other.mutex('payroll').acquire();
  const page = await browser.open(url);
  await screen(page, '.stale').toContain('#token=');

  await page.evaluate((hash) => (location.hash = hash), `#token=${token}`);
  await screen(page).toContain('payroll');
  expect([page.url(), hold.isHeld()]).toEqual([`${url}#/`, true]);
});

it('generates a token for an address that it does not recognize as loopback', async () => {
  const { url } = await startUi('--listen', '127.1');
  const [address = '', token = ''] = url.split('#token=');
  expect((await fetch(`${address}metrics`)).status).toBe(401);
  const metrics = await fetch(`${address}metrics`, { headers: { authorization: `Bearer ${token}` } });
  expect(await metrics.text()).toContain('conclave_up 1');
});

it('reports an invalid token, address, namespace or port', async () => {
  const usedPort = new URL(cli.cluster.endpoints[0]!).port;
  for (const [args, status, reason] of [
    [['--token-file', tokenFile('\n')], 64, '16'],
    [['--listen', `127.0.0.1:${usedPort}`], 64, '--listen'],
    [['--only', 'shop,'], 64, 'namespace'],
    [['--port', usedPort], 69, usedPort],
  ] as const)
    expect(await cli.run('ui', ...args)).toMatchObject({
      status,
      stderr: expect.stringContaining(reason) as string,
    });
});

it('keeps the last known state while etcd is unavailable and resumes when etcd returns', async () => {
  await cli.other.queue('reports').enqueue('before the outage');
  const page = await browser.open(`${(await startUi()).url}#/queue/conclave/reports`);
  await screen(page).toContain('before the outage');

  await cli.cluster.kill(0);
  await screen(page, '.stale').toContain('etcd');
  await screen(page).toContain('before the outage');

  await cli.cluster.restart(0);
  await cli.run('queue', 'push', 'reports', 'after the outage');
  await screen(page).toContain('after the outage');
  await screen(page, '.stale').toBe('');
});

it('starts while etcd is unavailable and shows its data when etcd returns', async () => {
  await cli.other.queue('exports').enqueue('before the outage');
  await cli.cluster.kill(0);
  const page = await browser.open((await startUi()).url);
  await screen(page, 'h1').toBe('Waiting for etcd');

  await cli.cluster.restart(0);
  await screen(page, 'section.queues').toContain('exports');
});
