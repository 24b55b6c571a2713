import type { Locator, Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import type { JobDetails, View } from '../../../../../src/dashboard/overview/views.js';
import {
  confirmButton,
  dashboard,
  headingButton,
  lowContrastText,
  overflow,
  row,
  windows,
} from '../fixture.js';
import { changeable, jobPage, markup } from './samples.js';
import * as sample from '../sample-views.js';

const ui = dashboard();
const blockedBy = {
  resource: { namespace: 'shop', kind: 'mutex', name: 'orders/42' },
  since: sample.ago(90),
  holders: [sample.holder('api-7')],
  problem: sample.problem({ cause: 'deadlock', title: 'Deadlock', text: 'two processes wait' }),
} as const;

async function open(view: View, options?: Parameters<typeof ui.open>[1]): Promise<Page> {
  ui.server.show(() => view);
  const page = await ui.open('#/queue/shop/mails/job/j1', options);
  await page.getByRole('heading', { level: 1 }).waitFor();
  return page;
}

function section(page: Page, name: string): Locator {
  return page.getByRole('region', { name, exact: true });
}

function hrefs(parent: Locator): Promise<(string | null)[]> {
  return parent.getByRole('link').evaluateAll((links) => links.map((link) => link.getAttribute('href')));
}

/** Returns a job in which every field that applications control contains `text` after the field's name. */
function jobWith(text: string): Partial<JobDetails> {
  const json = (name: string): string => JSON.stringify(`${name} ${text}`);
  return {
    id: `id ${text}`,
    state: 'running',
    value: json('value'),
    progress: json('progress'),
    nextValue: json('next'),
    group: `group ${text}`,
    worker: sample.holder(`worker ${text}`),
    errors: [{ attempt: 1, error: `error ${text}`, details: `stack ${text}` }],
    steps: [{ name: `step ${text}`, result: json('result') }],
    stepCount: 1,
    dependents: [{ queue: sample.mails, id: `dependent ${text}`, state: 'waiting' }],
    blockedBy: { ...blockedBy, resource: { ...blockedBy.resource, name: `lock ${text}` } },
  };
}

it.each([
  [{}, 'Not stored'],
  [{ result: '[null]' }, 'Incomplete'],
])('marks a result that could not be stored whole: %j', async (stored, note) => {
  const page = await open(jobPage({ state: 'completed', isResultIncomplete: true, ...stored }));
  expect(await section(page, 'Result').innerText()).toContain(note);
});

it.each([
  [{ state: 'dead', reason: 'expired' }, false, 'It expired while it was waiting'],
  [{ state: 'ready' }, true, 'Waiting for its queue, which is paused'],
] as const)('explains the state of a job: %j', async (job, isPaused, text) => {
  const page = await open(jobPage(job, { queue: { ...sample.queue('mails', {}), isPaused } }));
  expect(await page.locator('.lead').innerText()).toContain(text);
});

it('does not claim that nothing is stored of a dependency whose records it has not searched', async () => {
  const dependencies = [{ queue: sample.mails, id: 'build', state: 'unknown' }] as const;
  const page = await open(jobPage({ state: 'held', after: ['build'], dependencies }));
  expect(await row(page, 'build').innerText()).toContain('No longer in the queue');
});

describe('the value', () => {
  it('is indented if it is complete', async () => {
    const page = await open(jobPage({ value: '{"to":["a"]}' }));
    expect(await section(page, 'Value').locator('pre').innerText()).toBe('{\n  "to": [\n    "a"\n  ]\n}');
    expect(await section(page, 'Value').innerText()).not.toContain('Truncated');
  });

  it('is shown unchanged, with a note, if it is truncated', async () => {
    const value = `{"text":"${'x'.repeat(500)}…`;
    const page = await open(jobPage({ value }));
    expect(await section(page, 'Value').locator('pre').innerText()).toBe(value);
    expect(await section(page, 'Value').innerText()).toContain('Truncated');
  });

  it('is replaced by the result when the job completes', async () => {
    const page = await open(jobPage());
    ui.server.show(() => jobPage({ state: 'completed', value: '', result: '42', finishedAt: sample.ago(1) }));
    expect(await section(page, 'Result').locator('pre').innerText()).toBe('42');
    expect(await section(page, 'Value').count()).toBe(0);
    expect(await page.locator('.lead').innerText()).toContain('Completed');
  });
});

it('lists failed attempts newest first, with their stack traces', async () => {
  const errors = [1, 2].map((n) => ({ attempt: n, error: `error ${n}`, details: `at a${n}\nat b${n}` }));
  const page = await open(jobPage({ state: 'dead', reason: 'crashed', errors }));
  const attempts = section(page, 'Failed attempts');
  expect(await page.locator('.lead').innerText()).toContain('workers were lost');
  expect(await attempts.innerText()).toMatch(/error 2.*at a2\nat b2.*error 1/s);
  expect(await attempts.innerText()).not.toContain('at a1');

  await attempts.locator('summary').last().click();
  ui.server.show(() => jobPage({ state: 'ready', errors }));
  await page.getByText('Ready', { exact: true }).waitFor();
  expect(await attempts.innerText()).toContain('at a1\nat b1'); // An update does not collapse it.
});

it('shows steps, and links to dependencies and dependents', async () => {
  const page = await open(
    jobPage({
      state: 'held',
      steps: [{ name: 'render', result: '{"pages":3}' }],
      stepCount: 150,
      after: ['charge/42'],
      dependencies: [{ queue: sample.mails, id: 'charge/42', state: 'dead' }],
      dependents: [{ queue: sample.mails, id: 'notify', state: 'waiting' }],
      dependentCount: 500,
    }),
  );
  expect(await section(page, 'Completed steps').innerText()).toMatch(/1 of 150.*render\s+\{"pages":3\}/s);
  expect(await row(page, 'charge/42').innerText()).toContain('Dead');
  expect(await hrefs(section(page, 'Dependencies'))).toEqual(['#/queue/shop/mails/job/charge%2F42']);
  expect(await hrefs(section(page, 'Dependents'))).toEqual(['#/queue/shop/mails/job/notify']);
  expect(await section(page, 'Dependents').innerText()).toContain('1 of 500');
});

it('does not keep the rows under the pointer when it navigates to another job', async () => {
  const dependencyOf = (id: string) =>
    ({ queue: sample.mails, id: `before-${id}`, state: 'waiting' }) as const;
  ui.server.show((request) =>
    request.view === 'job'
      ? jobPage({ id: request.id, dependencies: [dependencyOf(request.id)] })
      : undefined,
  );
  const page = await ui.open('#/queue/shop/mails/job/j1');
  await page.getByRole('link', { name: 'before-j1' }).click();
  await page.getByRole('link', { name: 'before-before-j1' }).waitFor();
  expect(await page.getByRole('rowheader').allInnerTexts()).toEqual(['before-before-j1']);
});

it('links a running job to its worker, to the lock that probably blocks it, and to the holder', async () => {
  const page = await open(
    jobPage({ state: 'running', worker: sample.holder('w1'), progress: '40', blockedBy }),
  );
  expect(await hrefs(page.locator('.stats'))).toEqual([
    '#/queue/shop/mails?state=running',
    '#/process/node-3/4711/w1',
  ]);
  expect(await section(page, 'Progress').locator('pre').innerText()).toBe('40');
  expect(await page.locator('.blocker').innerText()).toContain('probably');
  expect(await hrefs(page.locator('.blocker'))).toEqual([
    '#/mutex/shop/orders%2F42',
    '#/process/node-3/4711/api-7',
  ]);
  expect(await page.locator('.problems').innerText()).toContain('two processes wait');
});

it('names the owner of the reservation that probably blocks a running job', async () => {
  const page = await open(
    jobPage({ state: 'running', blockedBy: { ...blockedBy, holders: [], owner: 'run-7' } }),
  );
  expect(await page.locator('.blocker').innerText()).toContain('run-7');
  expect(await hrefs(page.locator('.blocker'))).toEqual(['#/mutex/shop/orders%2F42']);
});

it.each([
  ['ready', 1],
  ['running', 0],
  ['dead', 0],
] as const)('shows that the queue is paused only if that holds up a %s job', async (state, count) => {
  const queue = sample.queue('mails', { ready: 1 }, { problem: sample.mailsPaused });
  const page = await open(jobPage({ state }, { queue }));
  expect(await page.locator('.problem').count()).toBe(count);
});

it.each([
  ['a running job', { state: 'running' }, 1],
  ['an overdue job', { state: 'delayed', runAt: sample.ago(90) }, 1],
  ['a job that is not due', { state: 'delayed', runAt: sample.ago(-3_600) }, 0],
] as const)('shows that the queue has no worker only if that holds up %s', async (_, job, count) => {
  const problem = sample.problem({ cause: 'no-worker', title: 'No worker', text: 'no workers' });
  const page = await open(jobPage(job, { queue: sample.queue('mails', {}, { problem, claims: 0 }) }));
  expect(await page.locator('.problem').count()).toBe(count);
});

describe('the actions', () => {
  it.each([
    ['delayed', ['run', 'cancel']],
    ['held', ['cancel']],
    ['running', ['cancel']],
    ['dead', ['retry', 'drop']],
    ['completed', []],
    ['cancelled', []],
  ] as const)('of a %s job are %j, each after a confirmation', async (state, actions) => {
    const page = await open(jobPage({ state }, changeable));
    for (const [index, button] of (await page.locator(headingButton).all()).entries()) {
      await button.click();
      await page.getByRole('dialog', { name: 'j1' }).waitFor();
      expect(ui.server.actions).toHaveLength(index);
      await page.locator(confirmButton).click();
      await page.locator('dialog').waitFor({ state: 'detached' });
    }
    expect(ui.server.actions).toEqual(actions.map((name) => ({ do: name, thing: sample.mails, id: 'j1' })));
  });

  it('are not offered unless changes are allowed', async () => {
    const page = await open(jobPage({ state: 'dead' }));
    expect(await page.locator('main button').count()).toBe(0);
  });
});

describe('an unknown id', () => {
  const unknown = { view: 'job', queue: sample.queue('mails', {}), id: 'j1' } as const;

  it('has a page with what is known, a link to the queue and the search field', async () => {
    const page = await open({ ...unknown, ...changeable });
    expect(await page.locator('main').innerText()).toMatch(/Nothing is stored under this id.*keepMs/s);
    expect(await hrefs(page.locator('main'))).toEqual(['#/queue/shop/mails']);
    expect(await page.locator('main button').count()).toBe(0);

    await page.getByRole('searchbox', { name: 'Find job by id' }).fill('j2');
    await page.keyboard.press('Enter');
    await expect.poll(() => page.url()).toMatch(/job\/j2$/);
  });

  it('is not reported as missing if a newer version wrote the job', async () => {
    const problem = sample.problem({ cause: 'unreadable', title: 'Unreadable', text: 'a newer version' });
    const page = await open({
      ...unknown,
      ...changeable,
      isUnread: true,
      queue: { ...unknown.queue, problem },
    });
    expect(await page.locator('main').innerText()).toMatch(/cannot be read.*a newer version/s);
  });

  it('is not reported as missing from a queue that was not read', async () => {
    const page = await open({ ...unknown, ...changeable, isUnknownQueue: true });
    expect(await page.locator('main').innerText()).toMatch(
      /no queue mails in namespace shop.*not looked up/s,
    );
  });

  it('is not reported as missing while etcd is unreachable', async () => {
    const summary = sample.summary({ store: { ...sample.summary().store, isAnswering: false } });
    const page = await open({ ...unknown, summary });
    expect(await page.locator('.lead').innerText()).toContain('unreachable');
  });
});

it('renders markup in every field as text', async () => {
  const page = await open(jobPage(jobWith(markup)));
  const text = await page.locator('main').innerText();
  for (const name of 'id value progress next group worker error stack step result dependent lock'.split(' '))
    expect(text).toContain(`${name} ${markup}`);
  expect(await page.locator('#app img, #app script').count()).toBe(0);
});

it.each(windows)('is readable in %s', async (_, options) => {
  const page = await open(jobPage(jobWith('x'.repeat(300)), changeable), options);
  expect(await overflow(page)).toBe(0);
  expect(await lowContrastText(page)).toEqual([]);
});
