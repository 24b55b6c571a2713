/* The parts of a listing, and the jobs that have a key of their own: held jobs, next runs and finished jobs. */
import { toText } from '../../base/bytes.js';
import { get, type GetOp } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { QueueLayout } from '../model/keys.js';
import { idIn } from '../model/lane.js';
import { nextRunIn, outcomeAt, waitingAt, withBody } from '../model/location.js';
import { deadIn } from '../model/records.js';
import type { State } from '../model/state.js';
import { jobVersion } from '../model/version.js';
import { letterIn } from './dead-letter.js';
import { nextRunOf, outcomeOf, type StoredJob, unfinishedJobOf } from './stored-job.js';

/** The number of jobs outside its scope after which a listing stops, even if it has found none. */
export const maxSkipped = 1_000;

export interface ListScope {
  readonly states: readonly (Exclude<State, 'absent'> | 'waiting')[];
  /** The listing may still have jobs of other groups. */
  readonly group?: string | undefined;
  /** The caller checks the group of each job, and reports those that it cannot read. @default false */
  readonly isSearch?: boolean;
  readonly after?: string | undefined;
  /** Names the call in errors. */
  readonly what: string;
}

/** The first jobs of a scope at one revision, without their values. */
export interface Listing {
  readonly items: readonly ListItem[];
  /** The cursor at which to continue, if it stopped before it had found enough jobs. */
  readonly rest?: string | undefined;
}

/** The first key that each read of one job found. */
export type JobValues = readonly (KeyValue | undefined)[];

export interface ListItem<Job = StoredJob> {
  /** Identifies the job where it is. It is also a cursor, though a slower one. */
  readonly key: string;
  readonly cursor: () => string;
  /** At most five reads. */
  readonly reads: readonly GetOp[];
  /** @returns undefined if the job is gone @throws ConflictError if a newer version wrote it */
  readonly decode: (values: JobValues) => Job | undefined;
}

export function statesOf({ states }: Pick<ListScope, 'states'>): readonly Exclude<State, 'absent'>[] {
  return states.flatMap((each) =>
    each === 'waiting' ? (['ready', 'grouped', 'delayed', 'held'] as const) : each,
  );
}

/** Returns the job at a key in `held`, `dead`, `results` or `cancelled`. @param revision 0 for the latest */
export function itemAt(layout: QueueLayout, key: string, revision: bigint): ListItem {
  const keys = key.startsWith(layout.held) ? [key, layout.jobs + key.slice(layout.held.length)] : [key];
  return {
    key,
    cursor: () => key,
    reads: keys.map((each) => get(each, { revision })),
    decode: ([kv, body]) => kv && jobIn(layout, kv, body),
  };
}

function jobIn(layout: QueueLayout, kv: KeyValue, body: KeyValue | undefined): StoredJob {
  const key = toText(kv.key);
  const id = idIn(key);
  if (key.startsWith(layout.dead)) {
    const version = jobVersion({ id, state: 'dead', modRevision: kv.modRevision, letter: undefined });
    return { state: 'dead', ...letterIn(kv), version };
  }
  const held = waitingAt(layout, key, kv);
  if (!held)
    return outcomeOf({ ...outcomeAt(kv), ...(key.startsWith(layout.cancelled) && { state: 'cancelled' }) });
  const pending = nextRunIn(kv);
  return pending ? nextRunOf(id, pending) : unfinishedJobOf(withBody(held, body));
}

/** Returns the group of the job at such a key. @throws ConflictError if a newer version wrote it */
export function groupIn(layout: QueueLayout, kv: KeyValue): string | undefined {
  const key = toText(kv.key);
  if (key.startsWith(layout.dead)) return deadIn(kv)?.body.group;
  const held = waitingAt(layout, key, kv);
  return (held ? (nextRunIn(kv)?.body ?? held.routing) : outcomeAt(kv)).group;
}
