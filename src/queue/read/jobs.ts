import { toBytes, toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { checkIntegerRange } from '../../base/numbers.js';
import { toDate } from '../../base/runtime.js';
import { checkOptions } from '../../base/wait.js';
import { contains, keyText, spanOf } from '../../store/model/key-text.js';
import { get, type KeyRange, prefix } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { KeyValue } from '../../store/model/results.js';
import { type FailedAttempt, failedAttemptsIn } from '../model/attempts.js';
import { heldIn, nextRunIn } from '../model/held.js';
import { type RunningJob, runningIn } from './inspect.js';
import { bodyIn, decode, freshRecord, recordIn } from '../model/records.js';
import { idIn } from '../model/lane.js';
import { priorities, type QueueLayout } from '../model/keys.js';
import type { DeadRecord } from '../model/moves.js';
import type { QueueContext } from '../model/context.js';
import type { JobState } from '../model/state.js';
import { asDead, asEnd, type JobEnd } from './wait-for.js';

/** Details of an unfinished job. */
export interface JobInfo {
  readonly id: string;
  readonly state: JobState;
  /** The value as it was enqueued. It is not validated against the queue's schema. */
  readonly value: unknown;
  readonly priority: number;
  readonly group: string | undefined;
  /** The time the job was enqueued, by the clock of the enqueuing process. */
  readonly enqueuedAt: Date;
  /** The earliest time the job can run. Set for a `delayed` job, and for a `held` job that has a due time. */
  readonly runAt: Date | undefined;
  /** The ids of the dependencies of a `held` job. Some of them may have finished already. */
  readonly after: readonly string[] | undefined;
  /**
   * The maximum number of failed attempts. `failures` counts the attempts that have failed, and `crashes`
   * counts the workers lost while running the job.
   */
  readonly attempts: number;
  readonly failures: number;
  readonly crashes: number;
  /** The most recent error. */
  readonly error: string | undefined;
  /** The error of each failed attempt. See `DeadLetter.errors`. */
  readonly errors: readonly FailedAttempt[];
  /** The worker, start time and progress of a `running` job. */
  readonly running: RunningJob | undefined;
}

export interface JobsOptions {
  /** The state of the jobs to list. @default 'ready' */
  readonly state?: JobState;
  /**
   * Lists only the jobs of this group. A page may then have fewer than `limit` jobs even though more pages
   * follow.
   */
  readonly group?: string | undefined;
  /** The `next` cursor of the previous page. @default the first page */
  readonly after?: string | undefined;
  /** The maximum number of jobs per page. It is capped at 100 because values can be large. @default 20 */
  readonly limit?: number;
}

/** One page of the results of `Queue.jobs`. */
export interface JobPage {
  readonly jobs: readonly JobInfo[];
  /** The cursor to pass as `after` to get the next page, or `undefined` on the last page. */
  readonly next: string | undefined;
}

const states: readonly JobState[] = ['ready', 'grouped', 'delayed', 'held', 'running'];

/** Where a job stands, and what is stored of it. */
export interface StandingJob {
  readonly state: JobState;
  /** At which it stands there. */
  readonly revision: bigint;
  /** Its record, at the key where it waits, or in `active`. */
  readonly place: KeyValue;
  readonly body: KeyValue | undefined;
  readonly running: RunningJob | undefined;
}

/** See `Queue.get`. */
export async function getJob(context: QueueContext, id: string): Promise<JobInfo | JobEnd | undefined> {
  const found = await findJob(context, id);
  return found && 'place' in found ? infoOf(context.layout, found) : found;
}

/** @returns how it has ended, if it has; undefined if there is no such job, or nothing is remembered of it */
export async function findJob(context: QueueContext, id: string): Promise<StandingJob | JobEnd | undefined> {
  const { connection, layout } = context;
  const reads = [
    get(layout.job(id)), // a bad id is an error before any I/O
    get(layout.placeOf(id)),
    get(layout.activeOf(id)),
    get(prefix(layout.claimsOf(id))),
    get(layout.deadOf(id)),
    get(layout.result(id)),
    get(layout.cancelledOf(id), { keysOnly: true }),
  ] as const;
  connection.closing.throwIfAborted();
  const { revision, results } = await readTogether(connection.store, reads);
  const [bodies, leftFor, active, claims, dead, ends, cancelled] = results;
  const [body] = bodies.kvs;
  if (!body) {
    const wasCancelled = cancelled.kvs.length > 0 ? ({ state: 'cancelled' } as const) : undefined;
    return dead.kvs.map(deadJob)[0] ?? ends.kvs.map(asEnd)[0] ?? wasCancelled;
  }
  const [runs] = active.kvs;
  if (runs) {
    const [running] = runningIn([runs, ...claims.kvs], layout.active);
    return { state: 'running', revision, place: runs, body, running };
  }
  const key = leftFor.kvs[0] ? toText(leftFor.kvs[0].value) : bodyIn(body)?.place;
  const state = states.find((each) => key?.startsWith(startOf(layout, each)));
  if (key === undefined || !state) return undefined; // another program has overwritten it
  // At that revision it stands there, unless another program has deleted it.
  const places = await connection.store.get(key, { revision }).catch((error: unknown) => {
    if (isConclaveError(error, 'COMPACTED')) return undefined; // what was just read
    throw error;
  });
  if (!places) return findJob(context, id);
  const [place] = places.kvs;
  return place && { state, revision, place, body, running: undefined };
}

function deadJob(kv: KeyValue): JobEnd {
  const { record = freshRecord } = (decode(kv) ?? {}) as Partial<DeadRecord>;
  return { ...asDead(kv), errors: failedAttemptsIn(record) };
}

/** See `Queue.jobs`. */
export async function listJobs(context: QueueContext, options: JobsOptions): Promise<JobPage> {
  const { connection, layout } = context;
  const what = `${layout.title}: jobs`;
  checkOptions(options, ['state', 'group', 'after', 'limit'], what);
  const { state = 'ready', group, after, limit = 20 } = options;
  if (!states.includes(state))
    throw new RangeError(`${what}: state must be one of ${states.join(', ')}; got ${JSON.stringify(state)}`);
  checkIntegerRange(limit, `${what}: limit`, { max: 100 });
  const ranges = rangesAfter(after, rangesOf(layout, state, group), what);
  connection.closing.throwIfAborted();
  // Claims stand between the jobs that run. There are no more of these than workers.
  const most = state === 'running' ? 0 : limit;
  const { results } = await readTogether(
    connection.store,
    ranges.map((range) => get(range, { limit: most })),
  );
  const kvs = results.flatMap((result) => result.kvs);
  const running = new Map(
    (state === 'running' ? runningIn(kvs, layout.active) : []).map((job) => [job.id, job]),
  );
  const places = kvs.filter(({ key }) => state !== 'running' || running.has(idIn(toText(key))));
  const page = places.slice(0, limit);
  const isMore = places.length > limit || results.some(({ more }) => more);
  const bodies = await bodiesOf(context, page);
  const jobs = page.map((place, i) =>
    infoOf(layout, { state, place, body: bodies[i], running: running.get(idIn(toText(place.key))) }),
  );
  const [last] = page.slice(-1);
  return {
    jobs: jobs.filter((job) => group === undefined || job.group === group),
    next: isMore && last ? toText(last.key) : undefined,
  };
}

async function bodiesOf(
  { connection, layout }: QueueContext,
  places: readonly KeyValue[],
): Promise<readonly (KeyValue | undefined)[]> {
  if (places.length === 0) return [];
  const reads = places.map(({ key }) => get(layout.job(idIn(toText(key)))));
  const { results } = await readTogether(connection.store, reads);
  return results.map(({ kvs }) => kvs[0]);
}

/** In the order in which jobs of this state come up. */
function rangesOf(layout: QueueLayout, state: JobState, group: string | undefined): readonly KeyRange[] {
  const lanes = state === 'ready' ? layout.ready : group !== undefined && layout.group(group);
  if (!lanes || state === 'delayed' || state === 'held' || state === 'running')
    return [prefix(startOf(layout, state))];
  return priorities.map((priority) => prefix(lanes.lane(priority).prefix));
}

function startOf(layout: QueueLayout, state: JobState): string {
  const { ready, delayed, held, active: running } = layout;
  return { ready: ready.prefix, grouped: `${layout.prefix}group/`, delayed, held, running }[state];
}

function rangesAfter(
  after: string | undefined,
  ranges: readonly KeyRange[],
  what: string,
): readonly KeyRange[] {
  if (after === undefined) return ranges;
  const key = toBytes(after, `${what}: after`);
  const at = ranges.findIndex((range) => contains(spanOf(range), keyText(key)));
  const range = ranges[at];
  if (!range)
    throw new RangeError(`${what}: after must be the \`next\` cursor of a page from the same listing`);
  return [{ ...range, key: new Uint8Array([...key, 0]) }, ...ranges.slice(at + 1)];
}

/** @throws ConflictError if a newer version of this library has put it */
function infoOf(
  layout: QueueLayout,
  { state, place, body: kv, running }: Omit<StandingJob, 'revision'>,
): JobInfo {
  const held = state === 'held' ? heldIn(place) : undefined;
  const body = nextRunIn(place) ?? bodyIn(kv);
  const record = recordIn(place);
  const { failures, crashes, error } = record;
  const key = toText(place.key);
  const due = Number.parseInt(key.slice(layout.delayed.length, layout.delayed.length + 16), 16);
  return {
    id: idIn(key),
    state,
    value: body?.value,
    priority: body?.priority ?? 0,
    group: body?.group,
    enqueuedAt: toDate(body?.enqueuedAt ?? 0),
    runAt: state === 'delayed' ? toDate(due) : held?.runAt === undefined ? undefined : toDate(held.runAt),
    after: held && 'after' in held ? held.after.map(({ id }) => id) : undefined,
    attempts: body?.attempts ?? 1,
    ...{ failures, crashes, error, running },
    errors: failedAttemptsIn(record),
  };
}
