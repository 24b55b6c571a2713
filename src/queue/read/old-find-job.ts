import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { get, prefix } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { KeyValue } from '../../store/model/results.js';
import { failedAttemptsIn } from '../model/attempts.js';
import { bodyIn, decode, type DeadRecord, freshRecord } from '../model/records.js';
import type { QueueLayout } from '../model/keys.js';
import type { QueueContext } from '../model/context.js';
import type { JobState } from '../model/state.js';
import { runningAt } from '../model/location.js';
import { type RunningJob, runningJobOf } from './job-info.js';
import { asDead, asEnd, type JobEnd } from './old-wait-for.js';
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
    const running = runningJobOf(runningAt(runs, claims.kvs[0]));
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

function startOf(layout: QueueLayout, state: JobState): string {
  const { ready, delayed, held, active: running } = layout;
  return { ready: ready.prefix, grouped: `${layout.prefix}group/`, delayed, held, running }[state];
}
