import type { Conclave } from '../../../client/conclave.js';
import { jobsPerPage, readRecentPage, type RecentJob } from '../../../queue/read/index.js';
import type { Page, QueueRequest, RecentJobView } from '../views.js';
import { listedError, maxValueLength, recordFields } from './job-views.js';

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
  const { startedAt, finishedAt } = job;
  return {
    ...recordFields(job, maxValueLength),
    ...listedError(job),
    // The two times may come from different clocks.
    ...(startedAt && { durationMs: Math.max(0, finishedAt.getTime() - startedAt.getTime()) }),
  };
}
