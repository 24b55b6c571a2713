import { chunks, without } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { checkName } from '../../base/keys.js';
import { checkIntegerRange } from '../../base/numbers.js';
import { checkChoice, checkOptions } from '../../base/wait.js';
import type { GetOp } from '../../store/model/operations.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';
import { resultIn } from '../model/records.js';
import type { JobState } from '../model/state.js';
import type { DeadLetterOf } from './dead-letter.js';
import type { JobInfo } from './job-info.js';
import type { JobValues } from './listing.js';
import { openReader } from './open-reader.js';
import type { StoredJob } from './stored-job.js';

/** What `Queue.jobs` lists for each state. `waiting` stands for `ready`, `grouped`, `delayed` and `held`. */
export interface JobsByState<Value = unknown, Result = unknown> extends Readonly<
  Record<JobState | 'waiting', JobInfo<Value>>
> {
  readonly dead: DeadLetterOf<Value> & { readonly state: 'dead' };
  readonly completed: {
    readonly id: string;
    readonly state: 'completed';
    readonly result: Result | undefined;
    /** Set if the result could not be stored whole. See `JobEnd`. */
    readonly isResultIncomplete?: true;
    readonly group?: string;
  };
  readonly cancelled: { readonly id: string; readonly state: 'cancelled'; readonly group?: string };
}

export interface JobsOptions<State extends keyof JobsByState = JobState> {
  /** The state of the jobs to list. @default 'ready' */
  readonly state?: State | undefined;
  /** Lists only the jobs of this group. An outcome that was stored without details has no group. */
  readonly group?: string | undefined;
  /** The `next` cursor of the previous page. @default the first page */
  readonly after?: string | undefined;
  /**
   * The maximum number of jobs per page. It must be at most 100 because values can be large. With `group`, and
   * for `completed` and `cancelled`, a page can have fewer jobs even though more pages follow.
   *
   * @default 20
   */
  readonly limit?: number | undefined;
}

/** One page of the results of `Queue.jobs`. */
export interface JobPage<Job = JobInfo> {
  readonly jobs: readonly Job[];
  /** The cursor to pass as `after` to get the next page, or `undefined` on the last page. */
  readonly next: string | undefined;
}

export type ListableState = keyof JobsByState;
export type ListedJob = JobsByState[ListableState];

const listedStates: readonly ListableState[] = [
  ...(['ready', 'grouped', 'delayed', 'held', 'running'] as const),
  ...(['waiting', 'completed', 'cancelled', 'dead'] as const),
];

/** Runs the reads of each job. It may stop after any job, which ends the page there. */
export type ValueReader = (
  store: Store,
  jobs: readonly (readonly GetOp[])[],
) => Promise<readonly JobValues[]>;

/** A job takes up to five of the 128 operations that etcd allows in a transaction. */
export const jobsPerRead = 25;

/** See `Queue.jobs`. */
export async function listJobs(
  store: Store,
  layout: QueueLayout,
  options: JobsOptions<ListableState>,
): Promise<JobPage<ListedJob>> {
  const { jobs, next } = await listStoredJobs(store, layout, options);
  // `results` has both outcomes.
  const isWanted = ({ state }: StoredJob): boolean =>
    (state !== 'completed' && state !== 'cancelled') || state === options.state;
  return { jobs: jobs.filter(isWanted).map(listedJobOf), next };
}

/** Reads the keys and the values of a page at one revision. */
export async function listStoredJobs(
  store: Store,
  layout: QueueLayout,
  options: JobsOptions<ListableState>,
  read: ValueReader = readValues,
): Promise<JobPage<StoredJob>> {
  const what = `${layout.title}: jobs`;
  checkOptions(options, ['state', 'group', 'after', 'limit'], what);
  const { state = 'ready', group, after, limit = 20 } = options;
  checkChoice(state, listedStates, `${what}: state`);
  if (group !== undefined) checkName(group, `${what}: group`);
  checkIntegerRange(limit, `${what}: limit`, { max: 100 });
  try {
    // One more job than the page holds shows whether another page follows.
    const { items, rest } = await openReader(store, layout).list(
      { states: [state], group, after, what },
      limit + 1,
    );
    const values = await read(
      store,
      items.slice(0, limit).map(({ reads }) => reads),
    );
    return {
      jobs: values
        .flatMap((each, i) => items[i]?.decode(each) ?? [])
        .filter((job) => group === undefined || job.group === group),
      next: values.length < items.length ? items[values.length - 1]?.cursor() : rest,
    };
  } catch (error) {
    if (!isConclaveError(error, 'COMPACTED')) throw error;
    return listStoredJobs(store, layout, options, read);
  }
}

/** The `ValueReader` that reads every job. */
export async function readValues(
  store: Store,
  jobs: readonly (readonly GetOp[])[],
): Promise<readonly JobValues[]> {
  const pacer = new ReadPacer(store);
  const found: JobValues[] = [];
  for (const chunk of chunks(jobs, jobsPerRead))
    found.push(...(await pacer.readAll(chunk)).map(({ kvs }) => kvs));
  return found;
}

function listedJobOf(job: StoredJob): ListedJob {
  if ('value' in job) return without(job, 'version') as ListedJob;
  const { id, state, group } = job;
  const outcome = state === 'completed' ? { id, state, ...resultIn(job) } : { id, state };
  return group === undefined ? outcome : { ...outcome, group };
}
