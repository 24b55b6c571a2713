import { toBytes } from '../../base/bytes.js';
import { weakMemo } from '../../base/collections.js';
import { decodeName, encodeName } from '../../base/keys.js';
import { type KeyRange, prefixEnd, range } from '../../store/model/operations.js';
import { ifReadable } from '../model/if-readable.js';
import { dueKeyOf, type QueueLayout } from '../model/keys.js';
import { hex, positionAt, revisionDigits, type StoredStretch } from './stretch.js';

/** The value of `arrivals` beside the deletion of a limit. Its count is 0, but a mirror must not miss that event. */
export const limitDeleted = '-0';

export const listKeysOf: (layout: QueueLayout) => ListKeys = weakMemo((layout) => new ListKeys(layout));

/** The keys that format 2 adds to a `QueueLayout`, as described in `docs/internals/queue-lists.md`. */
export class ListKeys {
  readonly layout: QueueLayout;
  readonly live: string;
  /** What a mirror copies: `QueueLayout.groupLimits` and `live`, between which no other key sorts. */
  readonly mirrored: KeyRange;
  /**
   * A key that every transaction writes if it creates a job, with the number of other keys that it puts in `live`.
   * Whatever deletes a body without a `ListChange` deletes it too. See `events.ts`.
   */
  readonly arrivals: string;
  /** A key that every other change in `live` writes, with the number of keys that it changes. */
  readonly moves: string;
  /** A key that a contended `cancel` or `clear` writes if it leaves the job's entry in a list. */
  readonly stale: string;
  readonly turn: string;
  readonly ready: string;
  readonly grouped: string;
  readonly delayed: string;
  readonly workers: string;
  /** The offers and runs of all workers. */
  readonly assigned: string;
  /** The logs and notes of rates. See `starts.ts`. */
  readonly starts: string;
  readonly notes: string;
  readonly pointers: string;
  readonly records: string;
  readonly progress: string;
  /** What each `oldPointer` names. To 0.5, it is the record of a newer version, so a `cancel` or `change` rejects. */
  readonly oldTarget: string;

  constructor(layout: QueueLayout) {
    const live = `${layout.prefix}live/`;
    this.layout = layout;
    this.live = live;
    this.mirrored = range(layout.groupLimits, prefixEnd(toBytes(live)));
    this.arrivals = `${live}arrivals`;
    this.moves = `${live}moves`;
    this.stale = `${live}stale`;
    this.turn = `${live}turn`;
    this.ready = `${live}ready/`;
    this.grouped = `${live}group/`;
    this.delayed = `${live}delayed/`;
    this.workers = `${live}worker/`;
    this.assigned = `${live}assigned/`;
    this.starts = `${live}starts/`;
    this.notes = `${this.starts}note/`;
    this.pointers = `${layout.prefix}place/`;
    this.records = `${layout.prefix}record/`;
    this.progress = `${layout.prefix}progress/`;
    this.oldTarget = `${layout.prefix}ready/converted`;
  }

  /** Returns the prefix of the ready lists of one priority. Higher priorities sort first. */
  lane(priority: number): string {
    return `${this.ready}${9 - priority}/`;
  }

  /** Returns the ready lists of all higher priorities, unless there is none. */
  above(priority: number): KeyRange | undefined {
    return priority < 9 ? range(this.lane(9), this.lane(priority)) : undefined;
  }

  priorityIn(readyKey: string): number {
    return 9 - Number(readyKey.charAt(this.ready.length));
  }

  /** Returns the key at which a stretch waits. It names the last job, because jobs leave a stretch at the front. */
  listOf(stretch: StoredStretch): string {
    const { priority, group, dueAt, isFirst, count } = stretch;
    const last = positionAt(stretch, count - 1);
    if (dueAt !== undefined && !isFirst) return `${this.delayed}${dueKeyOf(dueAt)}/${last}`;
    if (group === undefined) return this.lane(priority) + last;
    return `${this.listsOf(group)}${9 - priority}/${last}`;
  }

  /** Returns the prefix of the lists of a group's jobs, except those that are in `delayed`. */
  listsOf(group: string): string {
    return `${this.grouped}${encodeName(group)}/`;
  }

  /** Returns the key that a nested transaction writes instead of a list if it fails, so that the count is right. */
  duplicate(index: number): string {
    return `${this.live}duplicate/${index}`;
  }

  worker(worker: string): string {
    return this.workers + worker;
  }

  assignedTo(worker: string): string {
    return `${this.assigned}${worker}/`;
  }

  offer(worker: string, index: number): string {
    return `${this.assignedTo(worker)}offer/${index}`;
  }

  run(worker: string, index: number): string {
    return `${this.assignedTo(worker)}run/${index}`;
  }

  /** Returns the worker and the kind of a key in `assigned`. */
  assignmentIn(key: string): { readonly worker: string; readonly isRun: boolean } {
    const [worker = '', kind] = key.slice(this.assigned.length).split('/', 2);
    return { worker, isRun: kind === 'run' };
  }

  isRun(key: string): boolean {
    return key.startsWith(this.assigned) && this.assignmentIn(key).isRun;
  }

  /** Checks whether a mirrored key has overrides or a pause. The counters omit such keys, which leases also delete. */
  isLimit(key: string): boolean {
    const { groupLimits, limits, paused } = this.layout;
    return key === limits || key === paused || key.startsWith(groupLimits);
  }

  note(worker: string, index: number): string {
    return `${this.notes}${worker}/${index}`;
  }

  /** Returns the key of the log of a group's starts, or of the queue's. */
  logOf(scope: string): string {
    return `${this.starts}log/${scope && encodeName(scope)}`;
  }

  scopeOfLog(key: string): string | undefined {
    const scope = decodeName(key.slice(this.logOf('').length));
    return ifReadable(() => this.logOf(scope)) === key ? scope : undefined;
  }

  body(name: string): string {
    return this.layout.jobs + name;
  }

  /** Returns the range from the body of one job to that of a later job in the same stretch. */
  bodies(first: string, last: string): KeyRange | string {
    return first === last ? this.body(first) : range(this.body(first), `${this.body(last)}\0`);
  }

  /**
   * Returns the key that points to a job's list once the job has moved. It includes the create revision of the body, so
   * that a list that outlives its job cannot affect a later job with the same id.
   */
  pointer(name: string, born: number): string {
    return `${this.pointers}${name}/${hex(born, revisionDigits)}`;
  }

  /** Returns the pointer of format 1. See `Stretch.hasOldPlace`. */
  oldPointer(name: string): string {
    return this.pointers + name;
  }

  /** Returns the key of the `JobRecord` of a job that has left a run. */
  record(name: string, born: number): string {
    return `${this.records}${name}/${hex(born, revisionDigits)}`;
  }

  /**
   * Returns the key of the latest progress report of one delivery. It has no lease, so that the revision before the
   * job leaves its run shows a reader whether it has seen every report.
   */
  progressOf(name: string, fencingToken: bigint): string {
    return `${this.progress}${name}/${hex(fencingToken, revisionDigits)}`;
  }
}

/** Returns the lowest key that `keyOf` builds and that is not in use. Reused names leave few deleted keys behind. */
export function firstUnused(used: { has(key: string): boolean }, keyOf: (index: number) => string): string {
  for (let index = 0; ; index++) {
    const key = keyOf(index);
    if (!used.has(key)) return key;
  }
}
