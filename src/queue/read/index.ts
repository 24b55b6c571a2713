// What the dashboard and the CLI may know about queues. Everything here is plain data, or reads or explains it. No
// signature has a key or a stored record, so the stored format can change behind this file. Cursors are opaque.

export { type PauseInfo, unpausedVersion, type VersionedPause } from '../limits/pause.js';
export type { FailedAttempt } from '../model/attempts.js';
export { awaitingAfterMs, deadlockAdvice } from '../model/awaiting.js';
export type { StoredResult } from '../model/records.js';
export { ifVersion, isNextRunVersion } from '../model/version.js';
export type { WorkerProfile } from '../model/worker-profile.js';
export { aheadAdvice } from '../schedule/schedule.js';

// The sample of a queue
export { type Claim, maxRetries, maxTickets, type Retry, type Worker } from './sample/activity.js';
export { groupByPattern, shortError } from './sample/error-groups.js';
export { type JobGroup, readJobGroup, type WaitingGroup } from './sample/job-groups.js';
export { limitingFactor, limitsOfGroup, limitsOfQueue, runnersOf, startableOf } from './sample/limits.js';
export { NamespaceQueues } from './sample/namespace-queues.js';
export { backlogOf, type Interval, maxIntervalMs, type QueueSample } from './sample/queue-sample.js';

// Jobs
export type { DeadLetter } from './dead-letter.js';
export { JobDetailsReader, type StoredDetails } from './job-details.js';
export { findJob, JobFinder } from './job-finder.js';
export type { JobInfo } from './job-info.js';
export { countListed, JobPageReader, jobsPerPage, listsDeadLettersByTime } from './job-pages.js';
export {
  allJobs,
  type FoundJob,
  JobSearch,
  type JobSearchOptions,
  type SearchedJob,
  type TextMatch,
  typeIn,
} from './job-search.js';
export { readRecentPage, type RecentJob } from './recent.js';
export { currentRecord, type RecordSearch } from './record-lookup.js';
export type { Outcome, StoredJob } from './stored-job.js';

// Whole queues
export { observeQueue, type QueueProgress, remaining } from './observe.js';
export { formatNotice, type UnreadQueue, whyUnread } from './other-format.js';
export { groupNames, hasActiveJobs, isGroupInUse, isQueueInUse } from './presence.js';
export { readSchedules, type VersionedSchedule } from './schedules.js';
export { estimateQueues, type QueueUsage } from './usage.js';

// Bulk changes
export { type BulkControl, bulkControl, type BulkCounts } from '../model/bulk-control.js';
export { countFinished } from './count-finished.js';
