import type { AbortOptions } from '../../base/abort-options.js';
import { toText } from '../../base/bytes.js';
import { namedCall } from '../../base/name-call.js';
import { checkIntegerRange } from '../../base/numbers.js';
import { isTime, toDate } from '../../base/runtime.js';
import { checkChoice, checkOptions, checkSignal } from '../../base/wait.js';
import { get } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';
import { idIn } from '../model/lane.js';
import { RecentList } from '../model/recent-list.js';
import { type DeadReason, decode, type RecentRecord } from '../model/records.js';
import { finishedStates } from '../model/state.js';
import type { JobPage, JobsOptions } from './jobs.js';
import { layoutOf, type QueueId } from './queue-id.js';

/** The record of a finished job. An id that has finished several times has several records. */
export interface RecentJob<Value = unknown, Result = unknown> {
  readonly id: string;
  readonly state: 'completed' | 'dead' | 'cancelled';
  /** The value as it was enqueued. It is not validated against the queue's schema. */
  readonly value?: Value;
  /** Set instead of `value` if that exceeds 32,768 bytes of JSON. */
  readonly isValueOmitted?: true;
  /** The result of a completed job, if it has one. */
  readonly result?: Result;
  /** Set instead of `result` if that exceeds 32,768 bytes of JSON. */
  readonly isResultOmitted?: true;
  /** Set if the result could not be stored whole. See `JobEnd`. */
  readonly isResultIncomplete?: true;
  /** The reason why a dead job was dead-lettered. See `DeadLetter.reason`. */
  readonly reason?: DeadReason;
  /** The most recent error of a dead job. */
  readonly error?: string;
  readonly group?: string;
  /** The number of attempts that were made, including those whose worker was lost. */
  readonly attempts: number;
  /** The time the job was enqueued, by the clock of the enqueuing process. */
  readonly enqueuedAt: Date;
  /** The time the last attempt started, by its worker's clock. Absent unless the job finished in an attempt. */
  readonly startedAt?: Date;
  /** The time the job finished, by the clock of the process that finished it. */
  readonly finishedAt: Date;
}

export interface RecentOptions extends AbortOptions, Pick<JobsOptions, 'after'> {
  /** The outcome of the jobs to list. @default all outcomes */
  readonly state?: 'completed' | 'dead' | 'cancelled' | undefined;
  /** The maximum number of jobs per page, from 1 to 100. @default 20 */
  readonly limit?: number | undefined;
}

/** One page of the results of `Queue.recent`, at one revision. */
export interface RecentPage<Value = unknown, Result = unknown> extends JobPage<RecentJob<Value, Result>> {
  /** The number of retained records that match `state`, on all pages. */
  readonly total: number;
}

/** See `Queue.recent`. */
export async function listRecent(
  store: Store,
  layout: QueueLayout,
  options: RecentOptions,
): Promise<RecentPage> {
  const { jobs, total, next } = await readPage(store, layout, options);
  return { jobs, total, next };
}

/** Like `Queue.recent`, and also counts the records before the page. */
export function readRecentPage(
  store: Store,
  queue: QueueId,
  options: RecentOptions,
): ReturnType<typeof readPage> {
  return readPage(store, layoutOf(queue), options);
}

async function readPage(
  store: Store,
  layout: QueueLayout,
  options: RecentOptions,
): Promise<RecentPage & { readonly offset: number }> {
  const what = `${layout.title}: recent`;
  checkOptions(options, ['state', 'after', 'limit', 'signal'], what);
  const { state, after, limit = 20 } = options;
  if (state !== undefined) checkChoice(state, finishedStates, `${what}: state`);
  checkIntegerRange(limit, `${what}: limit`, { max: 100 });
  if (after !== undefined && (typeof after !== 'string' || !/^[\da-f]{16}-[\da-f]{8}\/[!-~]+$/.test(after)))
    throw new RangeError(`${what}: after must be the \`next\` of an earlier page of recent jobs`);
  const signal = checkSignal(options, what);
  const lists = await namedCall(
    what,
    RecentList.read(store, layout, { states: state && [state], signal }),
    signal,
  );
  const reads = lists.flatMap((list) => [
    get(list.from(after && `${after}\0`), { limit }),
    ...(after ? [get(list.from(), { countOnly: true })] : []),
  ]);
  const { results } = await namedCall(what, readTogether(store, reads, { signal }), signal);
  const found: { readonly name: string; readonly kv: KeyValue }[] = [];
  let remaining = 0;
  let total = 0;
  for (const [i, list] of lists.entries()) {
    const [page, all = page] = after ? results.slice(2 * i) : [results[i]];
    found.push(...(page?.kvs ?? []).map((kv) => ({ name: list.nameOf(kv), kv })));
    remaining += page?.count ?? 0;
    total += all?.count ?? 0;
  }
  const newest = found.sort((a, b) => (a.name < b.name ? -1 : 1)).slice(0, limit);
  const jobs = newest.flatMap(({ kv }) => recentJobIn(kv) ?? []);
  return {
    jobs,
    total,
    offset: total - remaining,
    next: remaining > limit ? newest.at(-1)?.name : undefined,
  };
}

/** Decodes a record. @returns undefined if another application wrote the key */
export function recentJobIn(kv: KeyValue): RecentJob | undefined {
  const { at, startedAt, enqueuedAt, ...job }: Partial<RecentRecord> = decode(kv) ?? {};
  if (!isTime(at)) return undefined;
  return {
    id: idIn(toText(kv.key)),
    ...(job as Pick<RecentJob, 'state' | 'attempts'>),
    enqueuedAt: toDate(isTime(enqueuedAt) ? enqueuedAt : 0),
    ...(isTime(startedAt) && { startedAt: toDate(startedAt) }),
    finishedAt: toDate(at),
  };
}
