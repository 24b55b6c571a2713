/** The invariants of queue format 2 that hold after every transaction. Keys lack the queue's prefix. */
import type { Change, Facts, Violation } from '../record.js';
import { stateKeys, type StoredKey } from './snapshot.js';
import { listKeyOf, type Stretch } from './stretches.js';

/** The place of one job in a list, an offer or a run. */
export interface ListEntry {
  /** See `listedName`. */
  readonly job: string;
  readonly stretch: Stretch;
  /** The key of the list, and its create revision. */
  readonly key: string;
  readonly createRevision: number;
  /** In a run: the key of its worker, and the worker's description. */
  readonly worker: string | undefined;
  readonly by: Facts | undefined;
}

/** Everything that is stored under one id. */
export interface ListedJob {
  /** The keys outside `live/`. */
  readonly keys: readonly StoredKey[];
  readonly body: StoredKey | undefined;
  /** The valid entries, the pointer and the record, which belong to that body. */
  readonly entries: readonly ListEntry[];
  readonly pointer: StoredKey | undefined;
  readonly record: StoredKey | undefined;
  /** The pointers and records that no entry belongs to, not even one that has outlived its job. */
  readonly unlisted: readonly StoredKey[];
}

type Invariant = readonly [holds: boolean, what: string];

export function checkListedJob(job: ListedJob, prefix: string): Violation[] {
  const { keys, body, entries } = job;
  const count = (...kinds: string[]): number => keys.filter(({ kind }) => kinds.includes(kind)).length;
  const states = stateKeys(keys);
  const held = states.find(({ kind }) => kind === 'held');
  const hasNextRun = keys.some(({ json }) => json.next !== undefined);
  const [entry] = entries;
  const invariants: readonly Invariant[] = [
    [count('job') <= 1, 'has two bodies'],
    [states.length + entries.length <= 1, 'is in several states'],
    [!body || held !== undefined || entry !== undefined, 'is neither held nor in a list'],
    [
      !held || held.createRevision === body?.createRevision,
      'is held, but not since the creation of its body',
    ],
    [!held || hasRouting(held.json, body), 'is held with another priority or group than its body'],
    [
      !held || (held.json.bytes ?? 0) >= Buffer.byteLength(body?.value ?? ''),
      'is larger than its held record states',
    ],
    [count('next-run') === Number(hasNextRun), 'must have a marker exactly while it has a next run'],
    [
      count('cancel') === Number(entry?.stretch.cancel !== undefined),
      'must have a cancellation request exactly while its run has the mark',
    ],
    [job.unlisted.length === 0, 'has a pointer or a record without an entry'],
    ...(entry && body ? entryInvariants({ ...job, body }, entry, prefix) : []),
  ];
  const all = [...keys, ...entries].map(({ key }) => key).join(', ');
  return invariants.flatMap(([holds, what]) =>
    holds ? [] : { rule: 'layout', what: `${what}; its keys: ${all}` },
  );
}

function entryInvariants(
  { body, pointer, record }: ListedJob & { readonly body: StoredKey },
  { stretch, worker, createRevision }: ListEntry,
  prefix: string,
): readonly Invariant[] {
  const { count, isMoved = false, lost, attemptsMade, order = createRevision } = stretch;
  const { failures = 0, crashes = 0 } = record?.json ?? {};
  const always: readonly Invariant[] = [
    [hasRouting(stretch, body), 'is listed with another priority or group than its body'],
    [isMoved === (pointer !== undefined), 'must have a pointer exactly if its entry has moved'],
    [attemptsMade === (record && failures + crashes), 'is listed with other attempts than its record'],
    [isMoved || order === body.createRevision, 'has lost its turn without moving'],
  ];
  if (worker !== undefined) {
    const isFenced = (pointer?.modRevision ?? 0) >= createRevision;
    return [...always, [!isFenced || lost !== undefined, 'is fenced, but not marked as lost']];
  }
  // An offer that is taken back returns to this key.
  const home = listKeyOf(stretch);
  const place = pointer?.value ?? body.json.place;
  const followsFromId = stretch.name === undefined && home.startsWith('live/ready/');
  return [
    ...always,
    [
      place === undefined ? followsFromId : place === prefix + home,
      `waits at ${home}, but points to ${place}`,
    ],
    [count === 1 || body.modRevision === body.createRevision, 'was edited, but still shares its stretch'],
    [stretch.bytes >= Buffer.byteLength(body.value), 'is larger than its entry states'],
    [!lost && stretch.cancel === undefined, 'has a mark outside a run'],
  ];
}

function hasRouting(
  { priority, group }: { readonly priority?: number; readonly group?: string },
  body: StoredKey | undefined,
): boolean {
  return priority === body?.json.priority && group === body?.json.group;
}

/**
 * Checks that the counters of a transaction equal its other changes in `live/`. Only the expiry of a worker's key has no
 * counter, and a deletion over quota, after which `arrivals` must be missing. Overrides and pauses are not counted, but
 * whatever writes them must also write `arrivals` if that exists.
 */
export function checkCounters(
  changes: readonly Change[],
  { hasArrivals }: { readonly hasArrivals: boolean },
): Violation[] {
  const live = changes.filter(({ key }) => key.startsWith('live/'));
  const isCounter = ({ key }: Change): boolean => key === 'live/arrivals' || key === 'live/moves';
  const limits = changes.filter(({ key }) => /^(limits|live\/controls)\//.test(key));
  const others = live.filter((each) => !isCounter(each) && !limits.includes(each));
  const counters = live.filter((each) => each.type === 'put' && isCounter(each));
  const counted = counters.reduce((sum, { value }) => sum + Number(value), 0);
  const needsNoCounter = ({ type, key }: Change): boolean =>
    type === 'delete' && (key.startsWith('live/worker/') || !hasArrivals);
  const isDeleted = (start: string): boolean =>
    changes.some(({ type, key }) => type === 'delete' && key === start);
  const deletesListedJob = changes.some(
    ({ type, key }) =>
      type === 'delete' && key.startsWith('job/') && !isDeleted(key.replace('job/', 'held/')),
  );
  const invariants: readonly Invariant[] = [
    [
      counters.length > 0 ? counted === others.length : others.every(needsNoCounter),
      `the counters state ${counted} of ${others.length} changes`,
    ],
    // The pruner recreates `arrivals` with an empty value, and a change of limits may find nothing to do.
    [
      others.length > 0 || counters.every(({ key }) => key === 'live/arrivals'),
      'moves was written without a change',
    ],
    [
      !hasArrivals ||
        limits.every(({ type }) => type === 'delete') ||
        counters.some(({ key }) => key === 'live/arrivals'),
      'a limit was written without arrivals',
    ],
    [
      !deletesListedJob || !hasArrivals || counters.some(({ key }) => key === 'live/moves'),
      'a body was deleted without writing moves or deleting arrivals',
    ],
  ];
  const all = live.map(({ type, key }) => `${type} ${key}`).join(', ');
  return invariants.flatMap(([holds, what]) =>
    holds ? [] : { rule: 'counters', what: `${what}; its keys: ${all}` },
  );
}
