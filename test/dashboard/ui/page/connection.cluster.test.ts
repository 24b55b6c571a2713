import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { request as forward } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { ConclaveProgram } from '../../../cli/conclave-program.js';
import { commandLine } from '../../../cli/fixture.js';
import { Certificates } from '../../../support/rig/certificates.js';
import { guardMs } from '../../../support/rig/timeouts.js';
import { Chromium } from './browser.js';
import { confirmButton, headingButton } from './fixture.js';

/** What a browser shows when its connection to a real `conclave ui`, or that server's to etcd, changes. */
const cli = commandLine();
const token = 'a'.repeat(16);
let browser: Chromium;

beforeAll(async () => {
  browser = await Chromium.launch();
});
afterAll(() => browser[Symbol.asyncDispose]());
afterEach(() => expect(browser.errors.splice(0)).toEqual([]));

async function startUi(): Promise<{ url: string; file: string; program: ConclaveProgram }> {
  const folder = mkdtempSync(join(tmpdir(), 'conclave-ui-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'token');
  writeFileSync(file, token);
  const program = cli.start('ui', '--port', '0', '--json', '--allow-changes', '--token-file', file);
  onTestFinished(() => program[Symbol.asyncDispose]());
  await program.printed('}');
  return { ...(JSON.parse(program.stdout) as { url: string }), file, program };
}

/** Serves `target` over HTTPS under `/conclave/`, with the Host header of the target, as nginx does by default. */
async function startTlsProxy(target: string): Promise<{ url: string; disconnect: () => void }> {
  await using certificates = await Certificates.create();
  const { cert, key } = certificates.server;
  const proxy = createServer({ cert, key }, (request, response) => {
    const { host: _, ...headers } = request.headers;
    const url = target + request.url!.replace('/conclave/', '');
    const upstream = forward(url, { method: request.method, headers }, (reply) => {
      reply.pipe(response.writeHead(reply.statusCode!, reply.headers));
    });
    request.pipe(upstream).on('error', () => response.destroy());
    response.on('close', () => upstream.destroy());
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => proxy.close().closeAllConnections());
  const { port } = proxy.address() as AddressInfo;
  return { url: `https://127.0.0.1:${port}/conclave/`, disconnect: () => proxy.closeAllConnections() };
}

function screen(page: Page, selector = 'body') {
  return expect.poll(async () => (await page.locator(selector).allInnerTexts()).join(), { timeout: guardMs });
}

/** Scrolls to the end of the page, and returns whether the notice is still the topmost element at its position. */
function isNoticeInView(page: Page): Promise<boolean> {
  return page.locator('.stale').evaluate((notice) => {
    scrollTo(0, document.body.scrollHeight);
    const { x, y } = notice.getBoundingClientRect();
    return scrollY > 0 && notice.contains(document.elementFromPoint(x + 5, y + 5));
  });
}

it('streams and acts through a TLS proxy, and clears the page when the token is replaced', async () => {
  const { url, file } = await startUi();
  const proxy = await startTlsProxy(url);
  const payroll = cli.other.queue('payroll');
  await payroll.enqueue('first salary');
  const page = await browser.open(`${proxy.url}#/queue/conclave/payroll#token=${token}`);
  await screen(page).toContain('first salary');
  await payroll.enqueue('second salary');
  await screen(page).toContain('second salary');

  proxy.disconnect();
  await payroll.enqueue('third salary');
  await screen(page).toContain('third salary');
  await page.locator(headingButton).click();
  await page.locator(confirmButton).click();
  await screen(page, '.lead .holder').not.toBe(''); // the client that paused the queue

  await page.locator(headingButton).click();
  await page.getByRole('dialog').waitFor();
  writeFileSync(file, 'b'.repeat(16));
  await screen(page, '.stale').toContain('The token is invalid');
  expect(await page.locator('body').textContent()).not.toMatch(/payroll|salary|\d/);
});

it('cuts off a page only while the token file is missing', async () => {
  const { url, file, program } = await startUi();
  const page = await browser.open(`${url}#/etcd#token=${token}`);
  await screen(page, 'main').toContain('healthy');

  rmSync(file);
  await screen(page, '.stale').toContain('token file');
  await screen(page, 'main').toBe('');
  expect(program.stderr.match(/rejects all requests/g)).toHaveLength(1);

  writeFileSync(file, token);
  await screen(page, 'main').toContain('healthy');
});

it('shows a notice and no healthy member while etcd or the server is frozen', async () => {
  const { url, program } = await startUi();
  const { clock } = await browser.open('about:blank');
  await clock.install(); // for the rest of this file
  const page = await browser.open(`${url}#/etcd#token=${token}`, { width: 360, height: 400 });
  await screen(page, '[data-title=Status]').toBe('healthy');

  cli.cluster.stop(0);
  onTestFinished(() => cli.cluster.cont(0));
  await screen(page, '.stale').toContain('etcd has been unreachable');
  expect(await page.locator('main').innerText()).not.toContain('healthy');
  expect(await isNoticeInView(page)).toBe(true);
  cli.cluster.cont(0);
  await screen(page, '[data-title=Status]').toBe('healthy');

  await page.setViewportSize({ width: 1280, height: 300 });
  program.child.kill('SIGSTOP');
  onTestFinished(() => void program.child.kill('SIGCONT'));
  await clock.fastForward(10_000);
  await screen(page, '.stale').toMatch(/server has been unreachable for 1\d s/);
  expect(await page.locator('main').innerText()).not.toContain('healthy');
  expect(await isNoticeInView(page)).toBe(true);
  program.child.kill('SIGCONT');
  await screen(page, '[data-title=Status]').toBe('healthy');
});
