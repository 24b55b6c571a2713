import type { History, JobDetails, JobView, View } from '../../../../../src/dashboard/overview/views.js';
import * as sample from '../sample-views.js';

/** Sample views of the queue page and the job page. */

type QueuePageView = Extract<View, { readonly view: 'queue' }>;
type JobPageView = Extract<View, { readonly view: 'job' }>;

export const changeable: Pick<View, 'summary'> = { summary: sample.summary({ allowsChanges: true }) };

/** Markup that would write to the console, which fails a test, if it were parsed. */
export const markup = '</pre><img src=x onerror=console.log(1)><script>console.log(2)</script>';

export function queuePage(more: Partial<QueuePageView> = {}): QueuePageView {
  return {
    view: 'queue',
    summary: sample.summary(),
    queue: sample.queue(
      'mails',
      { ready: 1_204, dead: 2 },
      { isPaused: true, pausedBy: sample.holder('ops') },
    ),
    problems: [],
    schedules: [],
    workers: [],
    state: 'ready',
    jobs: { rows: [sample.job('j1'), sample.job('j2')], count: 1_204, next: 'j2' },
    completedCount: 0,
    errorGroups: [],
    groupedCount: 0,
    ...more,
  };
}

export function deadJob(id: string, error: string): JobView {
  const errors = [{ attempt: 1, at: sample.ago(60), error, details: 'at send (mail.js:12:3)' }];
  return sample.job(id, { state: 'dead', attempts: 1, failures: 1, diedAt: sample.ago(60), errors });
}

export function jobPage(job: Partial<JobDetails> = {}, more: Partial<JobPageView> = {}): JobPageView {
  const { id = 'j1' } = job;
  return {
    view: 'job',
    summary: sample.summary(),
    queue: sample.queue('mails', { ready: 1 }),
    id,
    job: {
      ...sample.job(id),
      steps: [],
      stepCount: 0,
      dependencies: [],
      dependents: [],
      dependentCount: 0,
      ...job,
    },
    ...more,
  };
}

/** Returns a history with a point every minute. The series that are omitted are zero. */
export function history(series: Pick<History, 'completed'> & Partial<History>): History {
  const zeros = series.completed.map((value) => (value === null ? null : 0));
  return { start: sample.ago(60 * zeros.length), stepMs: 60_000, failed: zeros, backlog: zeros, ...series };
}
