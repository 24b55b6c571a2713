import type { Conclave } from '../../../client/conclave.js';
import { jobsPerPage, readRecentPage, type RecentJob } from '../../../queue/read/index.js';
import type { Page, QueueRequest, RecentJobView } from '../views.js';
import { maxValueLength, timeField, truncatedJson } from './job-views.js';

/** @throws the same errors as `Queue.recent` */
export async function readRecentJobs(
  conclave: Conclave,
  { thing, recent, after }: QueueRequest,
): Promise<Page<RecentJobView>> {
  const options = { state: recent === 'all' ? undefined : recent, after, limit: jobsPerPage };
  const { jobs, total, offset, next } = await readRecentPage(conclave.store, thing, options);
  return {
    rows: jobs.map(recentJobView),
    count: total,
    ...(after !== undefined && { offset }),
    ...(next !== undefined && { next }),
  };
}

function recentJobView(job: RecentJob): RecentJobView {
  const { reason, error = reason, startedAt, finishedAt } = job;
  return {
    ...recordFields(job),
    ...(error !== undefined && { error }),
    // The two times may come from different clocks.
    ...(startedAt && { durationMs: Math.max(0, finishedAt.getTime() - startedAt.getTime()) }),
  };
}

/** Returns what both the list and the page of a job show of a record. */
export function recordFields(job: RecentJob): Omit<RecentJobView, 'error' | 'durationMs'> {
  const { id, state, value, result, attempts, finishedAt } = job;
  return {
    id,
    state,
    attempts,
    value: truncatedJson(value, maxValueLength),
    ...(job.isValueOmitted && { isValueOmitted: true }),
    ...(result !== undefined && { result: truncatedJson(result, maxValueLength) }),
    ...(job.isResultOmitted && { isResultOmitted: true }),
    ...(job.isResultIncomplete && { isResultIncomplete: true }),
    ...timeField('finishedAt', finishedAt),
  };
}
