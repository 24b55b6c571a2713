import type { Locator, Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import type { JobTab, ViewRequest } from '../../../../../src/dashboard/overview/views.js';
import { mentioning } from '../../../../support/mentioning.js';
import {
  confirmButton,
  dashboard,
  headingButton,
  lowContrastText,
  nextPage,
  overflow,
  row,
  windows,
} from '../fixture.js';
import { changeable, deadJob, history, jobPage, markup, queuePage } from './samples.js';
import * as sample from '../sample-views.js';

const ui = dashboard();
const address = '#/queue/shop/mails';
const schedules = [{ name: 'nightly', timing: '0 3 * * *, Europe/Berlin', next: sample.ago(-7_200) }];
const deadLetters = {
  queue: sample.queue('mails', { dead: 1_500 }),
  state: 'dead',
  jobs: sample.pageOf(deadJob('d1', 'mailbox 7 is full'), deadJob('d2', 'no such user')),
  errorGroups: [
    { id: 'mailbox # is full?', error: 'mailbox 7 is full', count: 1_400, newestAt: sample.ago(60) },
    { id: 'no such user', error: 'no such user', count: 100 },
  ],
  groupedCount: 1_500,
} as const;

function selectedTab(page: Page): Locator {
  return page.getByRole('navigation', { name: 'Jobs by state' }).locator('[aria-current]');
}

function jobIds(page: Page): Promise<string[]> {
  return page.getByRole('table', { name: /^Jobs/ }).locator('tbody th a').allInnerTexts();
}

/** Serves the requested state, or `preferred` if the page leaves the choice to the server. */
function showStates(preferred: JobTab): ViewRequest[] {
  const requests: ViewRequest[] = [];
  ui.server.show((request) => {
    requests.push(request);
    if (request.view !== 'queue' || request.state === 'all' || request.state === 'recent')
      return sample.home();
    const state = request.state === 'auto' ? preferred : (request.state ?? 'ready');
    const jobs = sample.pageOf(sample.job(`${state}-job`, { state }));
    return queuePage({ state, jobs, completedCount: requests.length });
  });
  return requests;
}

it('shows the problems of the queue with their root cause', async () => {
  const rootCause = sample.problem({ cause: 'deadlock', title: 'Deadlock', text: 'two processes wait' });
  const blocked = sample.problem({
    cause: 'blocked-by-lock',
    title: 'Blocked',
    text: '2 jobs wait',
    rootCause,
  });
  ui.server.show(() => queuePage({ problems: [blocked, sample.mailsPaused] }));
  const page = await ui.open(address);
  expect(await page.locator('.problems').innerText()).toMatch(/2 jobs wait.*two processes wait.*paused/is);
});

describe('the workers', () => {
  it('show their load and limits, and link to their process', async () => {
    const limits = { concurrency: 8, maxRunning: 20, rate: { max: 2, perMs: 3_600_000 }, usualMs: 104.2 };
    const workers = [{ holder: sample.holder('w1'), running: 3, ...limits }, { running: 1 }];
    ui.server.show(() => queuePage({ workers }));
    const page = await ui.open(address);
    await row(page, 'w1').waitFor();

    const cells = (name: string): Promise<string[]> => row(page, name).getByRole('cell').allInnerTexts();
    expect(await cells('w1')).toEqual(['3 of 8', '–', '104 ms', '2 per 1 h', '20']);
    expect(await cells('another program')).toEqual(['1', '–', '–', '–', '–']);
    expect(await row(page, 'w1').getByRole('link').getAttribute('href')).toBe('#/process/node-3/4711/w1');
  });

  it('are collapsed if there are many', async () => {
    const workers = Array.from({ length: 12 }, (_, i) => ({ holder: sample.holder(`w${i}`), running: 0 }));
    ui.server.show(() => queuePage({ workers }));
    const page = await ui.open(address);
    const rows = page.getByRole('table', { name: 'Workers' }).getByRole('rowheader');
    await expect.poll(() => rows.count()).toBe(3);
    await page.getByRole('button', { name: mentioning(12) }).click();
    await expect.poll(() => rows.count()).toBe(12);
  });
});

describe('the tabs', () => {
  it('open on the state that the server selects, and stay there when its choice changes', async () => {
    const requests = showStates('running');
    const page = await ui.open(address);
    await expect.poll(() => requests.at(-1)).toMatchObject({ state: 'running' });
    await page.getByRole('link', { name: `Finished ${requests.length}` }).waitFor();

    showStates('dead');
    await page.getByRole('link', { name: 'Finished 1' }).waitFor();
    expect(await selectedTab(page).innerText()).toContain('Running');
    expect(await jobIds(page)).toEqual(['running-job']);
  });

  it('do not add a history entry for the state that the server selects', async () => {
    showStates('running');
    const page = await ui.open('#/');
    await page.evaluate((hash) => (location.hash = hash), address);
    await page.waitForURL(/state=running/);
    await page.goBack();
    expect(page.url()).toBe(`${ui.server.url}#/`);
  });

  it('show the jobs of the state that the user selects', async () => {
    showStates('running');
    const page = await ui.open(address);
    await page.getByRole('link', { name: 'Ready 1,204' }).click();
    await expect.poll(() => jobIds(page)).toEqual(['ready-job']);
    expect(await selectedTab(page).innerText()).toContain('Ready');
  });

  it('list completed jobs with their results, and explain which jobs are kept', async () => {
    const finished = { value: '', finishedAt: sample.ago(5) };
    const jobs = sample.pageOf(
      sample.job('c1', { ...finished, state: 'completed', result: '{"sent":true}' }),
      sample.job('c2', { ...finished, state: 'cancelled' }),
    );
    ui.server.show(() => queuePage({ ...changeable, state: 'completed', jobs, completedCount: 2 }));
    const page = await ui.open(`${address}?state=completed`);
    expect(await row(page, 'c1').innerText()).toContain('{"sent":true}');
    expect(await row(page, 'c2').innerText()).toContain('Canceled');
    expect(await page.locator('.job-list .note').innerText()).toContain('keepMs');
    expect(await page.locator('.job-list button').allInnerTexts()).toEqual([
      'Search',
      'Clear finished jobs…',
    ]);
  });

  it('do not claim that a list is empty while etcd is unreachable', async () => {
    const summary = sample.summary({ store: { ...sample.summary().store, isAnswering: false } });
    ui.server.show(() => queuePage({ summary, jobs: { rows: [], count: 1_204 } }));
    const page = await ui.open(address);
    expect(await page.locator('.job-list').innerText()).toContain('unreachable');
  });

  it('do not claim that a list is empty if it could not be read', async () => {
    ui.server.show(() => queuePage({ isUnread: true, jobs: { rows: [], count: 1_204 } }));
    const page = await ui.open(address);
    expect(await page.locator('.job-list').innerText()).toContain('cannot be read');
  });
});

describe('dead letters', () => {
  it('are requested newest first, and can be filtered by error', async () => {
    ui.server.show((request) => {
      if (request.view !== 'queue' || request.order !== 'newest') return undefined;
      const isFiltered = request.errorGroup === 'mailbox # is full?';
      return queuePage({ ...deadLetters, ...(isFiltered && { jobs: sample.pageOf(deadJob('d1', 'full')) }) });
    });
    const page = await ui.open(`${address}?state=dead`);
    const group = page.getByRole('link', { name: 'mailbox 7 is full' });
    expect(await row(page, 'mailbox 7 is full').innerText()).toContain('1,400');
    expect(await page.locator('.error-groups .note').count()).toBe(0);

    await group.click();
    await expect.poll(() => jobIds(page)).toEqual(['d1']);
    expect(await group.getAttribute('aria-current')).toBe('true');
    await page.getByRole('link', { name: 'Show all' }).click();
    await expect.poll(() => jobIds(page)).toEqual(['d1', 'd2']);
  });

  it.each([
    [{ order: 'newest' }, 'newest first'],
    [{}, 'ordered by id'],
  ] as const)('state the order that the server chose: %j', async (order, text) => {
    ui.server.show(() => queuePage({ ...deadLetters, ...order }));
    const page = await ui.open(`${address}?state=dead`);
    expect(await page.locator('.list-toolbar').innerText()).toContain(text);
  });

  it('report how many of them the groups cover', async () => {
    const queue = sample.queue('mails', { dead: 9_000 });
    ui.server.show(() => queuePage({ ...deadLetters, queue, groupedCount: 2_000 }));
    const page = await ui.open(`${address}?state=dead`);
    expect(await page.locator('.error-groups .note').innerText()).toMatch(/2,000 of 9,000.* 500 /);
  });

  it('offer no action on all of them while they are filtered by error', async () => {
    ui.server.show(() => queuePage({ ...deadLetters, ...changeable }));
    const page = await ui.open(`${address}?state=dead&errorGroup=no+such+user`);
    const showAll = page.getByRole('link', { name: 'Show all' });
    await showAll.waitFor();
    expect(await page.getByRole('button', { name: / all/ }).count()).toBe(0);

    await showAll.click();
    await expect.poll(() => page.getByRole('button', { name: / all/ }).count()).toBe(2);
  });
});

it('deletes a schedule after confirmation', async () => {
  ui.server.show(() => queuePage({ ...changeable, schedules }));
  const page = await ui.open(address);
  await row(page, 'nightly').getByRole('button').click();
  await page.getByRole('dialog', { name: mentioning('nightly', 'mails') }).waitFor();
  expect(ui.server.actions).toEqual([]);

  await page.locator(confirmButton).click();
  await expect
    .poll(() => ui.server.actions)
    .toEqual([{ do: 'cancel', thing: sample.mails, id: 'nightly', scope: 'schedule' }]);
});

it('offers no actions unless changes are allowed', async () => {
  ui.server.show(() => queuePage({ ...deadLetters, schedules }));
  const page = await ui.open(`${address}?state=dead`);
  await row(page, 'nightly').waitFor();
  expect(await page.locator('main button').allInnerTexts()).toEqual(['Search']);
});

it('opens the page of a job from its row and from the search field', async () => {
  const id = 'mail/7?a=b#c %2F';
  ui.server.show((request) => (request.view === 'job' ? jobPage({ id: request.id }) : queuePage()));
  const page = await ui.open(address);
  await page.getByRole('link', { name: 'j2' }).click();
  await page.getByRole('heading', { name: 'job j2' }).waitFor();

  await page.goBack();
  await page.getByRole('searchbox', { name: 'Find job by id' }).fill(id);
  await page.keyboard.press('Enter');
  await expect.poll(() => page.locator('h1 .name').innerText()).toBe(id);
});

it('renders markup in ids, values, errors, workers and schedules as text', async () => {
  const job = { ...deadJob(`id ${markup}`, `error ${markup}`), value: JSON.stringify(`value ${markup}`) };
  ui.server.show(() =>
    queuePage({
      ...deadLetters,
      ...changeable,
      jobs: sample.pageOf(job),
      errorGroups: [{ id: markup, error: `group ${markup}`, count: 1 }],
      workers: [{ holder: sample.holder(`worker ${markup}`), running: 0 }],
      schedules: [{ name: `schedule ${markup}`, timing: 'every 5 m' }],
    }),
  );
  const page = await ui.open(`${address}?state=dead`);
  await page.getByRole('button', { name: 'Drop: id' }).click();
  expect(await page.getByRole('dialog').innerText()).toContain(markup);
  const text = await page.locator('main').innerText();
  for (const part of ['id', 'error', 'value', 'group', 'worker', 'schedule'])
    expect(text).toContain(`${part} ${markup}`);
  expect(await page.locator('#app img, #app script').count()).toBe(0);
});

it.each(windows)('is readable in %s', async (_, options) => {
  const long = 'x'.repeat(300);
  ui.server.show(() =>
    queuePage({
      ...deadLetters,
      ...changeable,
      jobs: sample.pageOf({ ...deadJob(long, long), value: long }),
      errorGroups: [{ id: long, error: long, count: 1 }],
      problems: [sample.mailsPaused],
      workers: [{ holder: sample.holder('w1'), running: 3, concurrency: 8 }],
      history: history({ completed: [1, 2, 3] }),
      schedules,
    }),
  );
  const page = await ui.open(`${address}?state=dead`, options);
  await page.getByRole('heading', { level: 1 }).waitFor();
  expect(await overflow(page)).toBe(0);
  expect(await lowContrastText(page)).toEqual([]);
});

it('shows a focus outline on every focusable element', async () => {
  ui.server.show(() => queuePage(changeable));
  const page = await ui.open('#/queue/shop/mails');
  await row(page, 'j1').waitFor();

  const reached = new Set<string>();
  for (let step = 0; step < 60; step += 1) {
    await page.keyboard.press('Tab');
    const [text, outline] = await page.evaluate(() => {
      const element = document.activeElement ?? document.body;
      if (element === document.body) return ['the end', 'solid'];
      return [
        element.getAttribute('aria-label') ?? element.textContent,
        getComputedStyle(element).outlineStyle,
      ];
    });
    if (text === 'the end') break;
    reached.add(text);
    expect([text, outline]).toEqual([text, 'solid']);
  }
  const wanted = [
    await page.locator(headingButton).getAttribute('aria-label'),
    await row(page, 'j1').getByRole('button').getAttribute('aria-label'),
    await page.locator(nextPage).textContent(),
  ];
  expect([...reached]).toEqual(expect.arrayContaining(wanted));
});

describe('an action', () => {
  it('whose response is lost is not reported as failed', async () => {
    ui.server.show(() => queuePage(changeable));
    const page = await ui.open('#/queue/shop/mails');
    await page.route('**/do', (route) => route.fetch().then(() => route.abort()), { times: 1 });

    await page.locator(headingButton).click();
    await page.locator(confirmButton).click();

    expect(await page.getByRole('alert').innerText()).toContain('may have been made');
    expect(ui.server.actions).toMatchObject([{ do: 'resume' }]);
  });

  it('that failed shows the reason and can be retried', async () => {
    ui.server.show(() => queuePage(changeable));
    ui.server.respondToAction = () => ({
      status: 503,
      body: { error: 'etcd is unreachable.' },
    });
    const page = await ui.open('#/queue/shop/mails');

    await page.locator(headingButton).click();
    await page.locator(confirmButton).click();
    await expect.poll(() => page.getByRole('alert').innerText()).toBe('etcd is unreachable.');

    ui.server.respondToAction = () => ({ status: 200, body: { text: 'Resumed mails.' } });
    await page.locator(confirmButton).click();
    await page.getByText('Resumed mails.').waitFor();
  });
});
