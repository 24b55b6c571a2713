import type { Conclave } from '../../../client/conclave.js';
import { jobsPerPage, type RecentJob } from '../../../queue/read/index.js';
import type { Page, QueueRequest, RecentJobView } from '../views.js';
import { maxValueLength, timeField, truncatedJson } from './job-views.js';

/** @throws the same errors as `Queue.recent` */
export async function readRecentJobs(
  conclave: Conclave,
  { thing, recent, after }: QueueRequest,
): Promise<Page<RecentJobView>> {
  const options = { state: recent === 'all' ? undefined : recent, after, limit: jobsPerPage };
  await using client = conclave.inNamespace(thing.namespace);
  const { jobs, total, next } = await client.queue(thing.name).recent(options);
  return { rows: jobs.map(recentJobView), count: total, ...(next !== undefined && { next }) };
}

function recentJobView(job: RecentJob): RecentJobView {
  const { id, state, value, result, reason, error = reason, attempts, startedAt, finishedAt } = job;
  return {
    id,
    state,
    attempts,
    value: truncatedJson(value, maxValueLength),
    ...(job.isValueOmitted && { isValueOmitted: true }),
    ...(result !== undefined && { result: truncatedJson(result, maxValueLength) }),
    ...(job.isResultOmitted && { isResultOmitted: true }),
    ...(job.isResultIncomplete && { isResultIncomplete: true }),
    ...(error !== undefined && { error }),
    ...timeField('finishedAt', finishedAt),
    // The two times may come from different clocks.
    ...(startedAt && { durationMs: Math.max(0, finishedAt.getTime() - startedAt.getTime()) }),
  };
}
