import { expect, it } from 'vitest';
import type { Problem, Symptom } from '../../../../../src/dashboard/overview/views.js';
import { dashboard } from '../fixture.js';
import * as sample from '../sample-views.js';
import { queuePage } from './samples.js';

const ui = dashboard();

function symptom(cause: Symptom['cause'], title: string): Symptom {
  return { cause, title, about: sample.mails, text: 'in queue mails', resources: [], processes: [] };
}

const root = symptom('failing', 'All jobs are failing');
const consequences = [symptom('dead-letters', 'Dead letters'), symptom('dead-dependency', 'Dead dependency')];
const problemOf = (each: Symptom & Partial<Problem>): Problem =>
  sample.problem({ advice: 'Fix the cause.', ...each });
const ofConsequences = consequences.map((each) => problemOf({ ...each, rootCause: root }));

it.each([
  ['of the queue', [problemOf({ ...root, consequences, consequenceCount: 2 }), ...ofConsequences]],
  ['that is not listed', ofConsequences],
])('shows a root cause %s, its advice and each consequence once', async (_, problems) => {
  ui.server.show(() => queuePage({ problems }));
  const page = await ui.open('#/queue/shop/mails');
  const text = await page.getByRole('list', { name: 'Problems' }).innerText();

  const parts = ['Fix the cause.', ...[root, ...consequences].map(({ title }) => title), 'more consequence'];
  expect(parts.map((part) => text.split(part).length - 1)).toEqual([1, 1, 1, 1, 0]);
});

it.each(['#/queue/shop/mails', '#/queues', '#/', '#/?search=mails'])(
  'shows only why a queue in another format cannot be read, at %s',
  async (hash) => {
    const problems = [problemOf(symptom('unreadable', 'Waiting for conversion'))];
    const summary = sample.summary({ problems, problemCount: 1 });
    ui.server.show(({ view }) => {
      if (view === 'queue') return queuePage({ summary, problems, hasOtherFormat: true });
      return view === 'queues'
        ? { view, summary, page: { rows: [], count: 0 } }
        : sample.home({}, { summary });
    });
    const page = await ui.open(hash);

    expect(await page.getByRole('list', { name: 'Problems' }).innerText()).toContain(
      'Waiting for conversion',
    );
    expect(await page.locator('main').innerText()).not.toMatch(/Waiting jobs|no locks or queues/);
  },
);
