import { describe, expect, it } from 'vitest';
import type { View } from '../../../src/overview/views.js';
import {
  confirmButton,
  dashboard,
  headingButton,
  lowContrastText,
  nextPage,
  overflow,
  row,
  windows,
} from './fixture.js';
import * as sample from './sample-views.js';

const ui = dashboard();
const changeable = { summary: sample.summary({ allowsChanges: true }) };

function queuePage(more: Partial<Extract<View, { readonly view: 'queue' }>> = {}): View {
  const queue = sample.queue(
    'mails',
    { ready: 1_204, dead: 2 },
    { isPaused: true, pausedBy: sample.holder('ops') },
  );
  const jobs = { rows: [sample.job('j1'), sample.job('j2')], count: 1_204, next: 'j2' };
  return {
    view: 'queue',
    summary: sample.summary(),
    queue,
    problems: [],
    schedules: [],
    workers: [],
    state: 'ready',
    jobs,
    completedCount: 0,
    errorGroups: [],
    groupedCount: 0,
    ...more,
  };
}

it.each(windows)('is readable in %s', async (_, options) => {
  ui.server.show(() => queuePage(changeable));
  const page = await ui.open('#/queue/shop/mails', options);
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
    ui.server.answerAction = () => ({
      status: 503,
      body: { error: 'etcd does not answer: nothing was done.' },
    });
    const page = await ui.open('#/queue/shop/mails');

    await page.locator(headingButton).click();
    await page.locator(confirmButton).click();
    await expect
      .poll(() => page.getByRole('alert').innerText())
      .toBe('etcd does not answer: nothing was done.');

    ui.server.answerAction = () => ({ status: 200, body: { text: 'mails goes on.' } });
    await page.locator(confirmButton).click();
    await page.getByText('mails goes on.').waitFor();
  });
});
