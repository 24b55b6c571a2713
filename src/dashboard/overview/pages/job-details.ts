import { JobDetailsReader, type StoredDetails } from '../../../queue/read/index.js';
import type { Store } from '../../../store/store.js';
import type { JobDetails, ResourceId } from '../views.js';
import { maxValueLength, storedJobView, truncatedJson } from './job-views.js';
import type { PageReader } from './page-cache.js';
import { maxOnPage } from './rows.js';

export interface JobRequest {
  readonly queue: ResourceId;
  readonly id: string;
}

export interface JobPageData {
  readonly job?: JobDetails;
  /** Whether a newer version wrote the job. */
  readonly isUnreadable?: boolean;
}

/** Reads the page of one job. */
export function jobReader(store: Store, closing: AbortSignal): PageReader<JobRequest, JobPageData> {
  const reader = new JobDetailsReader(store, closing);
  return {
    async read({ queue, id }) {
      const details = await reader.read(queue, id);
      if (details === 'unreadable') return { isUnreadable: true };
      return details ? { job: detailsView(queue, details) } : {};
    },
  };
}

function detailsView(queue: ResourceId, details: StoredDetails): JobDetails {
  const { job, beforeDeath, steps, progress, dependencies, dependents } = details;
  return {
    ...storedJobView(job, maxValueLength),
    ...beforeDeath,
    ...(job.state === 'dead' && { reason: job.reason }),
    ...(progress !== undefined && { progress: truncatedJson(progress) }),
    steps: steps.slice(0, maxOnPage).map(([name, step]) => ({
      name,
      result:
        step?.unstorable === undefined ? truncatedJson(step?.result) : `(not stored: ${step.unstorable})`,
    })),
    stepCount: steps.length,
    dependencies: dependencies.map((link) => ({ ...link, queue })),
    dependents: dependents.slice(0, maxOnPage).map((id) => ({ queue, id, state: 'waiting' })),
    dependentCount: dependents.length,
  };
}
