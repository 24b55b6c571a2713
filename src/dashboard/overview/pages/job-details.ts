import { fromIsoTime } from '../../../base/runtime.js';
import {
  currentRecord,
  JobDetailsReader,
  type RecentJob,
  type RecordSearch,
  type StoredDetails,
} from '../../../queue/read/index.js';
import type { Store } from '../../../store/store.js';
import type { JobDetails, ResourceId } from '../views.js';
import { continueSearches, type InTurn } from './id-search.js';
import { maxValueLength, recordView, storedJobView, timeField, truncatedJson } from './job-views.js';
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
  /** Whether there are records that have yet to be searched. */
  readonly isSearching?: boolean;
}

/** Reads the page of one job. */
export function jobReader(
  store: Store,
  closing: AbortSignal,
  inTurn: InTurn,
): PageReader<JobRequest, JobPageData> {
  const reader = new JobDetailsReader(store, closing);
  const isSearching = (): boolean => reader.search?.isDone === false;
  return {
    get isSelfPaced() {
      return isSearching();
    },
    async read({ queue, id }) {
      const details = await reader.read(queue, id);
      if (details === 'unreadable') return { isUnreadable: true };
      const { search } = reader;
      if (search) await continueSearches(store.runtime, [search], inTurn);
      const job = withRecord(queue, details, search?.record);
      return job ? { job } : { isUnreadable: search?.record === 'unreadable', isSearching: isSearching() };
    },
  };
}

/** Adds what only the record has to a finished job, or shows the record alone. */
function withRecord(
  queue: ResourceId,
  details: StoredDetails | undefined,
  found: RecordSearch['record'],
): JobDetails | undefined {
  const job = details && detailsView(queue, details);
  const finished = job && { state: job.state, at: fromIsoTime(job.diedAt ?? job.finishedAt ?? '') };
  const current = currentRecord(found, finished);
  if (!current) return job;
  const recorded = recordDetails(current.record);
  if (!job || current.isAlone) return recorded;
  const { value, type, isValueOmitted } = job.state === 'dead' ? job : recorded;
  return {
    ...job,
    value,
    ...(type !== undefined && { type }),
    ...(isValueOmitted && { isValueOmitted }),
    ...timeField('startedAt', current.record.startedAt),
  };
}

function recordDetails(record: RecentJob): JobDetails {
  const { reason, startedAt } = record;
  return {
    ...recordView(record, maxValueLength),
    ...(reason && { reason }),
    ...timeField('startedAt', startedAt),
    steps: [],
    stepCount: 0,
    dependencies: [],
    dependents: [],
    dependentCount: 0,
  };
}

function detailsView(queue: ResourceId, details: StoredDetails): JobDetails {
  const { job, beforeDeath, steps, progress, dependencies, dependents } = details;
  return {
    ...storedJobView(job, maxValueLength),
    ...beforeDeath,
    ...(job.state === 'dead' && { reason: job.reason }),
    ...(job.state === 'dead' && job.attempts === 0 && { errors: [], ...(job.error && { error: job.error }) }),
    ...('schedule' in job && { schedule: job.schedule, ...timeField('scheduledAt', job.scheduledAt) }),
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
