import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Conclave, connect, type Queue } from '../../../../../src/index.js';
import { ConclaveProgram } from '../../../../cli/conclave-program.js';
import { Cluster } from '../../../../support/rig/cluster.js';
import { Proxy } from '../../../../support/rig/proxy.js';
import { Chromium } from '../browser.js';
import { confirmButton } from '../fixture.js';

/** Tests bulk actions with a browser, `conclave ui` and three etcd members. Proxies time the faults. */
let cluster: Cluster;
let proxies: readonly Proxy[];
let conclave: Conclave;
let program: ConclaveProgram;
let browser: Chromium;
let url: string;
let queue: Queue;
let tests = 0;

beforeAll(async () => {
  [cluster, browser] = await Promise.all([Cluster.start({ members: 3 }), Chromium.launch()]);
  proxies = await Promise.all(cluster.endpoints.map((endpoint) => Proxy.start(endpoint)));
  conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  program = new ConclaveProgram(['ui', '--port', '0', '--json', '--allow-changes'], {
    CONCLAVE_ENDPOINTS: proxies.map(({ endpoint }) => endpoint).join(','),
  });
  await program.printed('}');
  ({ url } = JSON.parse(program.stdout) as { url: string });
});
afterAll(async () => {
  await Promise.all([browser, program, conclave].map(async (each) => each[Symbol.asyncDispose]()));
  await Promise.all([...proxies, cluster].map((each) => each[Symbol.asyncDispose]()));
});
beforeEach(() => {
  queue = conclave.queue(`mails-${++tests}`, { keepRecent: 1_000 });
});
afterEach(() => expect(browser.errors.splice(0)).toEqual([]));

function enqueue(count: number, options: object = {}): Promise<unknown> {
  return queue.enqueueAll(Array.from({ length: count }, (_, value) => ({ value, attempts: 1, ...options })));
}

async function finish(count: number, outcome: 'completed' | 'dead'): Promise<void> {
  await enqueue(count);
  const handler = (): Promise<string> =>
    outcome === 'dead' ? Promise.reject(new Error('bounced')) : Promise.resolve('sent');
  await queue.work(handler, { untilEmpty: true, concurrency: 100, onError: () => {} });
}

async function deadCount(): Promise<number> {
  return (await queue.inspect()).dead;
}

/** Opens the dialog of an action, and waits for its count. */
async function openDialog(query: string, button: string, count: string): Promise<Page> {
  const page = await browser.open(`${url}#/queue/conclave/mails-${tests}?${query}`);
  await page.getByRole('button', { name: button }).click();
  await page.getByText(`This applies to ${count}`).waitFor();
  return page;
}

/** Calls `act` just before the dashboard's second request that contains `marker` reaches etcd. */
function atSecondWrite(marker: string, act: () => void): void {
  let count = 0;
  for (const proxy of proxies)
    proxy.onRequest = (_, bytes) => {
      if (bytes.includes(marker) && ++count === 2) act();
    };
}

/** Confirms "Drop all" of 200 jobs, and freezes etcd in the middle of it. */
async function dropUntilFrozen(): Promise<{ readonly page: Page; readonly thaw: () => void }> {
  await finish(200, 'dead');
  const page = await openDialog('state=dead', 'Drop all', '200 dead-letter jobs');
  atSecondWrite('/did/', () => cluster.endpoints.forEach((_, i) => cluster.stop(i)));
  await page.locator(confirmButton).click();
  await page.getByText(/Done: [1-9]\d* of 200/).waitFor();
  return { page, thaw: () => cluster.endpoints.forEach((_, i) => cluster.cont(i)) };
}

async function expectStopped(page: Page): Promise<void> {
  const text = await page.locator('.toast p').innerText();
  const left = await deadCount();
  expect(left).toBeGreaterThan(0);
  expect(text).toContain(`Stopped. Dropped ${200 - left} dead-letter jobs`);
}

it('shows progress, stops, and reports how far it got', async () => {
  const { page, thaw } = await dropUntilFrozen();

  await Promise.all([page.waitForResponse('**/stop'), page.getByRole('button', { name: 'Stop' }).click()]);
  await page.getByText('Stopping:').waitFor();
  thaw();

  await expectStopped(page);
  expect(await page.locator('dialog').count()).toBe(0);
});

it('stops when its dialog is closed, and leaves the next dialog open', async () => {
  const { page, thaw } = await dropUntilFrozen();

  await Promise.all([page.waitForResponse('**/stop'), page.keyboard.press('Escape')]);
  await page.getByRole('button', { name: 'Pause' }).click();
  thaw();

  await expectStopped(page);
  expect(await page.getByRole('dialog', { name: /^Pause/ }).isVisible()).toBe(true);
});

it('clears finished jobs from the Finished tab, except those that finished after the count', async () => {
  await finish(3, 'completed');
  await finish(1, 'dead');
  const page = await openDialog(
    'state=completed',
    'Clear finished jobs',
    '3 retained outcomes and 4 records',
  );
  await finish(2, 'completed');

  await page.locator(confirmButton).click();

  await page.getByText('Deleted 3 retained outcomes and 4 records of recent jobs').waitFor();
  await page.getByRole('link', { name: 'Finished 2' }).waitFor();
  expect((await queue.recent()).total).toBe(2);
});

describe('if the leader of etcd is killed during the action', () => {
  const size = 300;
  it.each([
    {
      button: 'Drop all',
      query: 'state=dead',
      add: (count: number) => finish(count, 'dead'),
      marker: '/did/',
      result: `Dropped ${size} dead-letter jobs`,
      after: { dead: 2, ready: 0 },
    },
    {
      button: 'Retry all',
      query: 'state=dead',
      add: (count: number) => finish(count, 'dead'),
      marker: '/did/',
      result: `Moved ${size} dead-letter jobs`,
      after: { dead: 2, ready: size },
    },
    {
      button: 'Clear: group acme',
      query: 'group=acme',
      add: (count: number) => enqueue(count, { group: 'acme', delayMs: 3_600_000 }),
      marker: '/place/',
      result: `Deleted ${size} waiting jobs`,
      after: { delayed: 2 },
    },
  ])(
    '"$button" changes and reports exactly the counted jobs',
    async ({ button, query, add, marker, result, after }) => {
      await add(size);
      const page = await openDialog(query, button, `${size} `);
      await add(2);
      const leader = await cluster.leader();
      let killing: Promise<void> | undefined;
      // The request still reaches etcd, so it may or may not be applied.
      atSecondWrite(marker, () => {
        setImmediate(() => {
          killing = cluster.kill(leader);
        });
      });

      await page.locator(confirmButton).click();

      const text = await page.locator('.toast p, dialog [role=alert]').innerText();
      expect(killing).toBeDefined();
      await killing;
      await cluster.restart(leader);
      await cluster.healthy();
      expect(text).toContain(result);
      expect(await queue.inspect()).toMatchObject(after);
    },
  );
});
