import type { Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import type { Problem, Summary, View } from '../../../../src/dashboard/overview/views.js';
import { dashboard, lowContrastText, overflow, row, windows } from './fixture.js';
import { deadlock, queueProblem, resource } from './sample-problems.js';
import * as sample from './sample-views.js';

const ui = dashboard();

function summaryWith(problems: readonly Problem[], more: Partial<Summary> = {}): Summary {
  return sample.summary({
    namespaces: [sample.namespace('billing'), sample.namespace('shop')],
    problems,
    problemCount: problems.length,
    criticalCount: problems.filter(({ severity }) => severity === 'critical').length,
    causes: problems.map(({ about, cause, severity }) => ({
      ...(about && { namespace: about.namespace }),
      cause,
      severity,
      count: 1,
    })),
    ...more,
  });
}

function homeWith(problems: readonly Problem[], more: Partial<Summary> = {}): View {
  const points = [1, 2, 3];
  const history = {
    start: sample.ago(30),
    stepMs: 10_000,
    completed: points,
    failed: points,
    backlog: points,
  };
  return { ...sample.busyHome(), summary: summaryWith(problems, more), history };
}

async function openHome(view: View, hash = '', options = {}): Promise<Page> {
  ui.server.show(() => view);
  const page = await ui.open(hash, options);
  await page.getByRole('heading', { level: 1 }).waitFor();
  return page;
}

function queueProblems(count: number): Problem[] {
  return Array.from({ length: count }, (_, index) => queueProblem(`queue-${index}`));
}

function links(page: Page, selector: string): Promise<(string | null)[][]> {
  return page
    .locator(`${selector} a`)
    .evaluateAll((all) => all.map((link) => [link.textContent, link.getAttribute('href')]));
}

describe('the first screen', () => {
  it('fits the summary, ten root causes, their consequences and the charts into 1366 x 768', async () => {
    const page = await openHome(homeWith([deadlock, ...queueProblems(9)]), '', { width: 1366, height: 768 });

    expect(await page.locator('.problem').count()).toBe(10);
    const edges = [];
    for (const selector of ['.summary', '.problems', '.charts', 'section.queues'])
      edges.push((await page.locator(selector).boundingBox())!.y);
    expect(edges).toEqual(edges.toSorted((a, b) => a - b));
    const charts = (await page.locator('.charts').boundingBox())!;
    expect(charts.y + charts.height).toBeLessThanOrEqual(768);
  });

  it('reports in one line that a healthy store has no problems', async () => {
    const page = await openHome(homeWith([]));
    expect(await page.getByRole('heading', { level: 1 }).innerText()).toBe('No problems found');
    expect(await page.locator('.problems').isVisible()).toBe(false);
  });

  it('shows only the problems of the selected namespace and of etcd', async () => {
    const pdf = queueProblem('pdf', 'hung-handlers', { about: resource('queue', 'pdf', 'billing') });
    const quota = sample.problem({
      cause: 'etcd-quota',
      severity: 'warning',
      title: 'Near its quota',
      text: 'etcd is 85% full',
    });
    const page = await openHome(homeWith([deadlock, pdf, quota]), '#/?namespace=billing');

    expect(await page.getByRole('heading', { level: 1 }).innerText()).toBe('1 critical problem, 1 warning');
    expect(await links(page, '.about')).toEqual([
      ['billing:pdf', '#/queue/billing/pdf'],
      ['etcd', '#/etcd'],
    ]);
    expect(await page.locator('.chain').count()).toBe(0);
  });

  it('shows a root cause in another namespace that affects the selected one', async () => {
    const namespaces = [
      { ...sample.namespace('billing'), externalProblems: { critical: 1, warning: 0 } },
      sample.namespace('shop'),
    ];
    const problems = [{ ...deadlock, otherNamespaces: ['billing'] }, queueProblem('mails')];
    const page = await openHome(homeWith(problems, { namespaces }), '#/?namespace=billing');

    expect(await page.getByRole('heading', { level: 1 }).innerText()).toBe('1 critical problem');
    expect(await page.locator('.problem').innerText()).toContain('Deadlock');
  });

  it('keeps similar problems apart, and in place while their figures change', async () => {
    const keysAt = async (seconds: number): Promise<(string | undefined)[]> => {
      const members = ['etcd-1', 'etcd-2', '10.0.0.1:2379', '10.0.0.2:2379'].map((name) =>
        sample.problem({
          cause: 'etcd-health',
          title: 'Unhealthy',
          text: `member ${name} is down for ${seconds} s`,
        }),
      );
      const blocked = ['a', 'b'].map((name) =>
        queueProblem('mails', 'blocked-by-lock', { resources: [resource('mutex', name)] }),
      );
      const page = await openHome(
        homeWith([
          ...members,
          ...blocked,
          queueProblem('mail', 'no-worker', { resources: [resource('queue', `mail${seconds}`)] }),
        ]),
      );
      return page.locator('.problem').evaluateAll((rows) => rows.map((each) => each.dataset['key']));
    };
    const keys = await keysAt(9);
    expect(new Set(keys).size).toBe(7);
    expect(await keysAt(10)).toEqual(keys);
  });

  it('collapses a long list, and counts the problems that the server did not send', async () => {
    const page = await openHome(homeWith(queueProblems(50), { problemCount: 57, criticalCount: 57 }));
    expect(await page.locator('.problem').count()).toBe(12);
    await page.getByText('7 less urgent problems').waitFor();

    await page.getByRole('button', { name: 'Show 38 more problems', expanded: false }).press('Enter');
    await expect.poll(() => page.locator('.problem').count()).toBe(50);
    await page.getByRole('button', { expanded: true }).press('Enter');
    await expect.poll(() => page.locator('.problem').count()).toBe(12);
  });

  it.each(windows)('is readable in %s', async (_, options) => {
    const long = queueProblem('x'.repeat(400), 'failing', { severity: 'warning' });
    const page = await openHome(homeWith([deadlock, long]), '', options);
    expect(await overflow(page)).toBe(0);
    expect(await lowContrastText(page)).toEqual([]);
  });
});

describe('a problem', () => {
  it('has its severity, resource, title, text and advice, with its consequences beneath', async () => {
    const page = await openHome(homeWith([{ ...deadlock, consequenceCount: 4 }]));

    const text = await page.locator('.problem').innerText();
    for (const part of ['Critical', 'shop:orders/42', 'Deadlock', deadlock.text, deadlock.advice])
      expect(text).toContain(part);
    expect(await page.getByRole('list', { name: 'Consequences' }).innerText()).toMatch(
      /shop:refunds\s+Blocked by a lock.*3 more/s,
    );
  });

  it('links the resources and processes that its text names', async () => {
    const page = await openHome(homeWith([deadlock]));
    expect(await links(page, '.text')).toEqual([
      ['api-7', '#/process/node-3/4711/api-7'],
      ['stock/7', '#/mutex/shop/stock%2F7'],
      ['api-70', '#/process/node-3/4711/api-70'],
      ['orders/42', '#/mutex/shop/orders%2F42'],
      ['worker-1', '#/process/node-3/4711/worker-1'],
    ]);
  });

  it('appends a link for a name that its text does not contain', async () => {
    const page = await openHome(
      homeWith([queueProblem('mails', 'failing', { processes: [sample.holder('mail(')] })]),
    );
    expect(await links(page, '.text')).toEqual([['mail(', '#/process/node-3/4711/mail(']]);
  });

  it('does not guess which process a shared name refers to', async () => {
    const processes = [1, 2].map((pid) => ({ name: 'api', host: 'node-3', pid }));
    const text = 'a job on api is waiting for a lock, held by api';
    const page = await openHome(homeWith([queueProblem('mails', 'blocked-by-lock', { text, processes })]));
    expect(await links(page, '.text')).toEqual([
      ['api (node-3, pid 1)', '#/process/node-3/1/api'],
      ['api (node-3, pid 2)', '#/process/node-3/2/api'],
    ]);
  });

  it('shows markup and control characters as text', async () => {
    const markup = '<img src=x onerror=alert(1)>\u202E';
    const page = await openHome(
      homeWith([queueProblem('mails', 'failing', { title: markup, text: markup, advice: markup })]),
    );
    expect(await page.locator('.problem').getByText('<img src=x onerror=alert(1)>U+202E').count()).toBe(3);
    expect(await page.locator('main img').count()).toBe(0);
  });

  it('appears in the Why column of its row', async () => {
    const queues = sample.pageOf(
      sample.queue('webhooks', { ready: 30 }, { problem: queueProblem('webhooks') }),
      sample.queue('mails', { running: 1 }, { processes: 7 }),
    );
    const locks = sample.pageOf({ ...sample.lock('orders/42', []), problem: deadlock });
    const page = await openHome(sample.home({ queues, locks }));

    expect(await row(page, 'webhooks').locator('[data-title=Why]').innerText()).toContain('No worker');
    expect(await row(page, 'orders/42').locator('[data-title=Why]').innerText()).toContain('Deadlock');
    expect(await row(page, 'mails').locator('[data-title=Why]').innerText()).toBe('');
    expect(await row(page, 'mails').locator('[data-title="Worker processes"]').innerText()).toBe('7');
  });

  it('of a group or a gate appears in its row, and on the page of the group', async () => {
    const { groups, gates } = sample.busyHome().first;
    const group = {
      ...groups.rows[0]!,
      problem: sample.problem({ cause: 'unowned-shards', title: 'Unowned', text: 'no owner' }),
    };
    const gate = {
      ...gates.rows[0]!,
      problem: sample.problem({ cause: 'closed-gate', title: 'Closed', text: 'closed' }),
    };
    const page = await openHome(sample.home({ groups: sample.pageOf(group), gates: sample.pageOf(gate) }));
    expect(await row(page, group.name).locator('[data-title=Why]').innerText()).toContain('Unowned');
    expect(await row(page, gate.name).locator('[data-title=Why]').innerText()).toContain('Closed');

    const own = await openHome({ view: 'group', summary: sample.summary(), group }, '#/group/shop/indexers');
    expect(await own.locator('.problem').innerText()).toContain('no owner');
  });

  it('links to its root cause on the page of the affected resource', async () => {
    const problem = sample.problem({
      cause: 'lock-wait',
      about: resource('mutex', 'carts/1'),
      title: 'Long wait',
      text: 'a long wait',
      rootCause: deadlock,
    });
    const waitQueue = { ...sample.lock('carts/1', []), problem };
    const page = await openHome(
      { view: 'line', summary: sample.summary(), line: waitQueue, blockedBy: [], circles: [] },
      '#/mutex/shop/carts%2F1',
    );

    expect(await page.locator('.root-cause').innerText()).toContain('Deadlock');
    expect(await links(page, '.about')).toEqual([['orders/42', '#/mutex/shop/orders%2F42']]);
  });
});

it('warns of incomplete data on every page but the one that gives the reason', async () => {
  const problem = sample.problem({
    cause: 'unreadable',
    title: 'Incomplete data',
    text: 'permission denied',
  });
  let summary = summaryWith([problem]);
  const show = () =>
    ui.server.show(({ view }) =>
      view === 'locks' ? { view, summary, page: { rows: [], count: 0 } } : { ...sample.busyHome(), summary },
    );
  show();
  const page = await ui.open('#/locks');
  const notice = page.locator('.stale');
  expect(await notice.innerText()).toContain('Incomplete data');

  await notice.getByRole('link').click();
  await page.getByText('permission denied').first().waitFor();
  expect(await notice.count()).toBe(0);

  await page.getByRole('link', { name: /^Overview/ }).click();
  await notice.waitFor();
  summary = summaryWith([queueProblem('mails', 'unreadable')]);
  show();
  await notice.waitFor({ state: 'detached' });
});
