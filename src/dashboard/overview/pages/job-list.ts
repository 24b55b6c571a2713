import { exactDurationText } from '../../../base/format.js';
import type { Conclave } from '../../../client/conclave.js';
import {
  countListed,
  JobPageReader,
  listsDeadLettersByTime,
  type QueueSample,
  readSchedules,
  type VersionedSchedule,
} from '../../../queue/read/index.js';
import type { JobScope, JobView, Page, QueueRequest, ScheduleView } from '../views.js';
import type { SearchResult } from './job-search.js';
import { listedJobView, timeField, unlessNewerVersion, visibleLength } from './job-views.js';
import type { PageReader } from './page-cache.js';

export interface JobListRequest extends QueueRequest {
  readonly queue: QueueSample;
  readonly state: JobScope;
  /** The jobs to list, if the request is a search. */
  readonly found: SearchResult | undefined;
}

type Jobs = Omit<Page<JobView>, 'count'>;

/** The part of a queue's page that is read on demand. A field is undefined if a newer version wrote its data. */
export interface JobListData {
  readonly schedules: readonly ScheduleView[] | undefined;
  readonly jobs: Jobs | undefined;
  readonly completedCount: number;
  /** Set if `jobs` lists dead letters by time. */
  readonly order?: 'newest';
}

/** Reads the part of a queue's page that is not in its sample. */
export class JobListReader implements PageReader<JobListRequest, JobListData> {
  readonly #conclave: Conclave;
  readonly #jobs: JobPageReader;

  constructor(conclave: Conclave) {
    this.#conclave = conclave;
    this.#jobs = new JobPageReader(conclave.store);
  }

  /** @throws the same errors as `Queue.jobs`; RangeError for an `after` of another list */
  async read(request: JobListRequest): Promise<JobListData> {
    const { store } = this.#conclave;
    const [schedules, jobs, { completedCount, ...position }] = await Promise.all([
      readSchedules(store, request.queue).catch(unlessNewerVersion),
      this.#jobs.read({ ...request, maxLength: visibleLength }).catch(unlessNewerVersion),
      countListed(store, request),
    ]);
    return {
      schedules: schedules?.map(scheduleView),
      jobs: jobs && { ...position, ...jobs, rows: jobs.rows.map(listedJobView) },
      completedCount,
      ...(!request.found && listsDeadLettersByTime(request) && { order: 'newest' }),
    };
  }
}

function scheduleView({ name, cron, timeZone, everyMs, next, version }: VersionedSchedule): ScheduleView {
  const timing =
    cron === undefined ? `every ${exactDurationText(everyMs ?? 0)}` : [cron, timeZone].join(', ');
  return { name, timing, version, ...timeField('next', next) };
}
