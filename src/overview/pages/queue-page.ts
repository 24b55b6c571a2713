import { isConclaveError } from '../../base/errors.js';
import { errorDetailLines, exactDurationText } from '../../base/format.js';
import type { Conclave } from '../../conclave.js';
import type { DeadLetter } from '../../queue/read/dead-letter.js';
import type { FailedAttempt } from '../../queue/model/attempts.js';
import type { JobInfo } from '../../queue/read/job-info.js';
import { type ListedJob, listJobs, type ValueReader } from '../../queue/read/jobs.js';
import { QueueLayout } from '../../queue/model/keys.js';
import type { Schedule } from '../../queue/schedule/schedule.js';
import type { JobView, Page, Problem, ScheduleView } from '../views.js';

const jobsPerPage = 20;
const longestValue = 2_000;

export interface QueuePage {
  readonly schedules: readonly ScheduleView[];
  readonly jobs: Omit<Page<JobView>, 'count'>;
  /** Why some of it is missing. */
  readonly problem?: Problem;
}

/** @param after `next` of the page before @throws as `Queue.jobs`; RangeError for an `after` of another list */
export async function readQueuePage(
  conclave: Conclave,
  name: string,
  { state, after }: { readonly state: JobView['state']; readonly after: string | undefined },
  read: ValueReader,
): Promise<QueuePage> {
  const queue = conclave.queue(name);
  const layout = new QueueLayout(conclave.namespace, name);
  const [schedules, jobs] = await Promise.all([
    queue.schedules().catch(nothingOfNewerVersions),
    listJobs(conclave.store, layout, { state, after, limit: jobsPerPage }, read).then(
      ({ jobs: rows, next }) => ({ rows: rows.flatMap(rowsOf), ...(next !== undefined && { next }) }),
      nothingOfNewerVersions,
    ),
  ]);
  const page = { schedules: schedules?.map(scheduleView) ?? [], jobs: jobs ?? { rows: [] } };
  if (schedules && jobs) return page;
  const text = `cannot show the ${jobs ? 'schedules' : 'jobs'} of queue ${name}, because a newer version of Conclave wrote them`;
  return {
    ...page,
    problem: { severity: 'warning', text, advice: 'Upgrade the dashboard to that version.' },
  };
}

function nothingOfNewerVersions(error: unknown): undefined {
  if (isConclaveError(error, 'CONFLICT')) return undefined;
  throw error;
}

function rowsOf(job: ListedJob): readonly JobView[] {
  if (job.state === 'completed' || job.state === 'cancelled') return [];
  return [job.state === 'dead' ? deadView(job) : jobView(job)];
}

function jobView(job: JobInfo): JobView {
  const { id, state, value, priority, group, enqueuedAt, runAt, after, running } = job;
  const { attempts, failures, crashes, errors, nextRun } = job;
  return {
    ...{ id, state, value: textOf(value), priority, attempts, failures, crashes },
    ...(group !== undefined && { group }),
    ...timeOf('enqueuedAt', enqueuedAt),
    ...timeOf('runAt', runAt),
    ...(after && { after }),
    ...(nextRun && { nextValue: textOf(nextRun.value) }),
    errors: errors.map(errorView),
    ...(running?.holder && { worker: running.holder }),
    ...(running?.since !== undefined && { runningSince: running.since }),
    ...(running?.progress !== undefined && { progress: textOf(running.progress) }),
  };
}

function deadView({ id, value, reason, error, errors, attempts, enqueuedAt, diedAt }: DeadLetter): JobView {
  const known = errors.length > 0 ? errors.map(errorView) : [{ attempt: attempts, error: error ?? reason }];
  return {
    ...{ id, state: 'dead', value: textOf(value), priority: 0 },
    ...{ attempts, failures: attempts, crashes: 0, errors: known },
    ...timeOf('enqueuedAt', enqueuedAt),
    ...timeOf('diedAt', diedAt),
  };
}

function errorView(failure: FailedAttempt): JobView['errors'][number] {
  const { attempt, failedAt, error = 'no reason given' } = failure;
  const details = errorDetailLines(failure).join('\n');
  return { attempt, ...timeOf('at', failedAt), error, ...(details !== '' && { details }) };
}

/** 1970 stands for what cannot be read; a time that is none is left out. */
function timeOf<Name extends string>(name: Name, time: Date | undefined): { readonly [N in Name]?: string } {
  const at = time?.getTime() ?? 0;
  return at > 0 ? ({ [name]: time?.toISOString() } as { readonly [N in Name]?: string }) : {};
}

function textOf(value: unknown): string {
  const text = JSON.stringify(value) as string | undefined;
  if (text === undefined || text.length <= longestValue) return text ?? '';
  return `${text.slice(0, longestValue)}…`;
}

function scheduleView({ name, cron, timeZone, everyMs, next }: Schedule): ScheduleView {
  const timing =
    cron === undefined ? `every ${exactDurationText(everyMs ?? 0)}` : [cron, timeZone].join(', ');
  return { name, timing, ...timeOf('next', next) };
}
