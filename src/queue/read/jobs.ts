import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { checkName } from '../../base/keys.js';
import { checkIntegerRange } from '../../base/numbers.js';
import { checkChoice, checkOptions } from '../../base/wait.js';
import { get, type GetOp, type KeyRange, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import type { Store } from '../../store/store.js';
import { ifReadable } from '../model/if-readable.js';
import type { QueueLayout } from '../model/keys.js';
import { idIn } from '../model/lane.js';
import { nextRunIn, outcomeAt, runningAt, waitingAt, withBody } from '../model/location.js';
import { resultIn } from '../model/records.js';
import type { JobState } from '../model/state.js';
import { jobVersion, nextRunVersion } from '../model/version.js';
import { type DeadLetterOf, letterIn } from './dead-letter.js';
import { infoOf, type JobInfo, nextRunInfo } from './job-info.js';
import { listGroupKeys, listKeys, parseCursor } from './list-keys.js';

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

/** The first key that each read of one job found. */
export type JobValues = readonly (KeyValue | undefined)[];

/** Runs the reads of each job. It may stop after any job, which ends the page there. */
export type ValueReader = (
  store: Store,
  jobs: readonly (readonly GetOp[])[],
) => Promise<readonly JobValues[]>;

/** A job takes up to five of the 128 operations that etcd allows in a transaction. */
export const jobsPerRead = 25;

/** See `Queue.jobs`. The keys and the values of a page are read at one revision. */
export async function listJobs(
  store: Store,
  layout: QueueLayout,
  options: JobsOptions<ListableState>,
  read: ValueReader = readValues,
): Promise<JobPage<ListedJob>> {
  const what = `${layout.title}: jobs`;
  checkOptions(options, ['state', 'group', 'after', 'limit'], what);
  const { state = 'ready', group, after, limit = 20 } = options;
  checkChoice(state, listedStates, `${what}: state`);
  if (group !== undefined) checkName(group, `${what}: group`);
  checkIntegerRange(limit, `${what}: limit`, { max: 100 });
  const start = parseCursor(after, rangesOf(layout, state, group), what);
  try {
    // One more key than the page holds shows whether another page follows.
    const { revision, keys, cursorAfter, rest } = await (group === undefined
      ? listKeys(store, layout, start, limit + 1)
      : listGroupKeys(store, layout, { group, cursor: start, limit: limit + 1 }));
    const reads = keys.slice(0, limit).map((key) => readsOf(layout, key, revision));
    const values = await read(store, reads);
    const last = keys[values.length - 1];
    return {
      jobs: values
        .flatMap((each) => jobIn(layout, each, state) ?? [])
        .filter((job) => group === undefined || job.group === group),
      next: last !== undefined && values.length < keys.length ? cursorAfter(last) : rest,
    };
  } catch (error) {
    if (!isConclaveError(error, 'COMPACTED')) throw error;
    return listJobs(store, layout, options, read);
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

export function rangesOf(
  layout: QueueLayout,
  state: ListableState,
  group: string | undefined,
): readonly KeyRange[] {
  const states = state === 'waiting' ? (['ready', 'grouped', 'delayed', 'held'] as const) : [state];
  return states.flatMap((each) => layout.prefixesOf(each, group)).map((start) => prefix(start));
}

/** Returns the reads that describe the job at a key, in the order that `jobIn` expects. */
export function readsOf(layout: QueueLayout, key: string, revision: bigint): readonly GetOp[] {
  const { body, held, claims } = layout.relatedTo(key);
  const role = layout.parse(key)?.role;
  const isFinished = role === 'dead' || role === 'result' || role === 'cancelled';
  const marker = role === 'running' && ifReadable(() => layout.cancelOf(idIn(key)));
  return [
    key,
    ...(isFinished ? [] : [body]),
    ...(isFinished || role === 'held' ? [] : [held]),
    ...(role === 'running' ? [prefix(claims)] : []),
    ...(marker ? [marker] : []),
  ].map((target) => get(target, { revision }));
}

/** Decodes a job. An outcome needs `state`, and is undefined if it is in the other state. */
export function jobIn(
  layout: QueueLayout,
  [kv, body, held, claim, marker]: JobValues,
  state?: ListableState,
): ListedJob | undefined {
  if (!kv) return undefined;
  const key = toText(kv.key);
  const id = idIn(key);
  const role = layout.parse(key)?.role;
  if (key.startsWith(layout.dead)) return { state: 'dead', ...letterIn(kv) };
  if (state === 'completed' || state === 'cancelled') {
    const outcome = outcomeAt(kv);
    const { state: stored, group } = outcome;
    if (role === 'result' && stored !== state) return undefined;
    const job = state === 'completed' ? { id, state, ...resultIn(outcome) } : { id, state };
    return group === undefined ? job : { ...job, group };
  }
  const pending = role === 'held' && nextRunIn(kv);
  const location = waitingAt(layout, key, kv) ?? { ...runningAt(kv, claim), isCancelled: !!marker };
  return pending
    ? nextRunInfo(id, pending)
    : infoOf({ ...withBody(location, body), nextRun: nextRunIn(held) });
}

/** Returns the version of the unfinished job or dead letter that `jobIn` decodes, without decoding its value. */
export function versionIn(layout: QueueLayout, [kv, body, held]: JobValues): string {
  if (!kv) return '';
  const key = toText(kv.key);
  const role = layout.parse(key)?.role;
  const { modRevision } = kv;
  if (key.startsWith(layout.dead))
    return jobVersion({ id: idIn(key), state: 'dead', modRevision, letter: undefined });
  const pending = role === 'held' && nextRunIn(kv);
  if (pending) return nextRunVersion(pending);
  const location = waitingAt(layout, key, kv) ?? runningAt(kv, undefined);
  return jobVersion({ ...location, bodyRevision: body?.modRevision ?? 0n, nextRun: nextRunIn(held) });
}
