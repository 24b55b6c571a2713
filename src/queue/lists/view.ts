import { compareStrings } from '../../base/collections.js';
import { SortedList } from '../../base/sorted-list.js';
import type { KeyValue } from '../../store/model/results.js';
import type { RevisionClock } from '../limits/revision-clock.js';
import { ifReadable } from '../model/if-readable.js';
import type { ListKeys } from './keys.js';
import { LimitsView } from './limits-view.js';
import { countOf, inOrder, type Ordered, type Stretch } from './stretch.js';
import { listIn, type Offer, type Run, type Turn, turnIn, type WorkerEntry, workerIn } from './values.js';

/** A key and its decoded value. */
export interface Stored<Content> {
  readonly key: string;
  readonly modRevision: bigint;
  readonly content: Content;
}

/** A list of waiting jobs. */
export type Waiting = Stored<Stretch>;

/** A worker that is registered, or that still has an offer or a run. */
export interface Member {
  readonly name: string;
  /** Undefined if the worker is gone. */
  entry: WorkerEntry | undefined;
  /** The create revision of its key. */
  registeredAt: bigint;
  readonly offers: Map<string, Stored<Offer>>;
  readonly runs: Map<string, Stored<Run> & { readonly createRevision: bigint }>;
  /** The number of jobs in its offers. */
  offered: number;
  /** The number of jobs in its runs. */
  running: number;
  /** When the view last saw it claim jobs, or get an offer while it had none. */
  activeAt: number;
}

/** The keys of `live/` at one revision, indexed for the planner. It may lack the ends of `ready/` and `delayed/`. */
export class QueueView {
  readonly keys: ListKeys;
  revision = 0n;
  turn: Stored<Turn | undefined>;
  /** When the view saw the latest turn. */
  turnAt = 0;
  arrivals: KeyValue | undefined;
  moves: KeyValue | undefined;
  stale: KeyValue | undefined;
  readonly members: Map<string, Member> = new Map();
  readonly ready: SortedList<Waiting> = new SortedList(byOrder);
  /** If set, `ready` lacks lists, and all of those follow this bound. */
  readyBound: Ordered | undefined;
  /** The first list of each group, unless that has a due time, or `limits` holds the group back. */
  readonly heads: SortedList<Waiting> = new SortedList(byOrder);
  /** The lists that have a due time, including those that block a group. */
  readonly delayed: SortedList<Waiting> = new SortedList(byDueTime);
  /** The earliest due time of the lists that `delayed` may lack. */
  delayedBound: number = Infinity;
  /** The lists whose due time is wrong, by key, with the right time. `delayed` need not have them. */
  readonly skewed: Map<string, { readonly list: Waiting; readonly dueAt: number }> = new Map();
  /** The number of jobs of each group that are in offers and runs. */
  readonly assignedByGroup: Map<string, number> = new Map();
  /** The keys of the runs that have a job with the mark `lost`. */
  readonly runsWithLosses: Set<string> = new Set();
  /** The keys among the offers and runs that another application wrote. */
  readonly foreign: Set<string> = new Set();
  readonly limits: LimitsView;
  readonly #grouped = new SortedList(byGroup);
  readonly #waiting = new Map<string, Waiting>();

  constructor(keys: ListKeys, clock: RevisionClock) {
    this.keys = keys;
    this.limits = new LimitsView(keys, clock, (group) => this.#changeGroup(group));
    this.turn = { key: keys.turn, modRevision: 0n, content: undefined };
  }

  /**
   * Records the value of a key. One that another application wrote counts as missing.
   *
   * @param kv undefined if the key was deleted
   * @param now the monotonic time
   * @throws ConflictError if a newer version of Conclave wrote it
   */
  set(key: string, kv: KeyValue | undefined, now: number): void {
    const { keys } = this;
    if (key.startsWith(keys.assigned)) this.#setAssigned(key, kv, now);
    else if (key === keys.moves) this.moves = kv;
    else if (key === keys.arrivals) this.arrivals = kv;
    else if (key === keys.stale) this.stale = kv;
    else if (key === keys.turn) {
      this.turn = { key, modRevision: kv?.modRevision ?? 0n, content: kv && turnIn(kv) };
      this.turnAt = now;
    } else if (key.startsWith(keys.workers)) this.#setWorker(key.slice(keys.workers.length), kv, now);
    else if (key.startsWith(keys.starts)) this.limits.setStarts(key, kv, now);
    else if (keys.isLimit(key)) this.limits.setLimit(key, kv, now);
    else this.setWaiting(key, kv);
  }

  /** Iterates over the ready lists and the first list of each group, in the order in which they are offered. */
  *candidates(): Generator<Waiting, undefined, undefined> {
    const heads = this.heads.values();
    let head = heads.next().value;
    for (const list of this.ready.values()) {
      for (; head && byOrder(head, list) < 0; head = heads.next().value) yield head;
      yield list;
    }
    for (; head; head = heads.next().value) yield head;
  }

  /** Iterates over the waiting lists of a group, in the order in which they start. */
  listsOf(group: string): IteratorObject<Waiting, undefined> {
    return takeWhile(
      this.#grouped.values(({ content }) => (content.group ?? '') < group),
      ({ content }) => content.group === group,
    );
  }

  /** The number of ready and grouped lists, or Infinity if it lacks some. */
  get waitingLists(): number {
    return this.readyBound ? Infinity : this.ready.size + this.#grouped.size;
  }

  /** Whether a run has jobs that no worker holds. */
  get hasOrphans(): boolean {
    return (
      this.runsWithLosses.size > 0 || this.members.values().some(({ entry, runs }) => !entry && runs.size > 0)
    );
  }

  /** Does what `set` does, for a key in `ready/`, `group/` or `delayed/`. */
  setWaiting(key: string, kv: KeyValue | undefined): void {
    const list = kv && waitingIn(this.keys, key, kv);
    const old = this.#waiting.get(key);
    const group = key.startsWith(this.keys.grouped) ? (list ?? old)?.content.group : undefined;
    this.#changeGroup(group, () => {
      if (old) for (const index of this.#indexesOf(old)) index.delete(old);
      if (list) for (const index of this.#indexesOf(list)) index.add(list);
      if (list) this.#waiting.set(key, list);
      else this.#waiting.delete(key);
    });
  }

  /** Makes a change, and updates the group's entry in `heads`. */
  #changeGroup(group: string | undefined, change?: () => void): void {
    if (group === undefined) return change?.();
    const firstDue = (): Waiting | undefined =>
      this.listsOf(group).find(({ content }) => content.dueAt === undefined);
    const oldHead = firstDue();
    if (oldHead) this.heads.delete(oldHead);
    change?.();
    // A delayed job keeps one slot, which is the only one unless the group has an override.
    const hasMoreSlots = (this.limits.scope(group)?.overrides.concurrency ?? 1) > 1;
    const head = hasMoreSlots ? firstDue() : this.listsOf(group).next().value;
    if (head && head.content.dueAt === undefined && !this.limits.holdsBack(group)) this.heads.add(head);
  }

  #setWorker(name: string, kv: KeyValue | undefined, now: number): void {
    const old = this.members.get(name)?.entry;
    const entry = kv && workerIn(kv);
    this.#update(name, (member) => {
      member.entry = entry;
      member.registeredAt = kv?.createRevision ?? 0n;
    });
    if (old && entry) return; // the limits of a worker never change
    const entries = [...this.members.values()].flatMap((member) => member.entry ?? []);
    this.limits.setGroupRates(
      entries.map(({ limits }) => limits?.groupRate),
      now,
    );
  }

  #indexesOf({ key, content }: Waiting): readonly SortedList<Waiting>[] {
    if (!key.startsWith(this.keys.grouped)) return [content.dueAt === undefined ? this.ready : this.delayed];
    return content.dueAt === undefined ? [this.#grouped] : [this.#grouped, this.delayed];
  }

  #setAssigned(key: string, kv: KeyValue | undefined, now: number): void {
    const { worker, isRun } = this.keys.assignmentIn(key);
    const content = kv && listIn<Run>(kv);
    const stretches = content?.stretches ?? [];
    this.#update(worker, (member) => {
      const lists = isRun ? member.runs : member.offers;
      const before = lists.get(key)?.content;
      const old = before?.stretches ?? [];
      if (before && !isRun) this.limits.reserve(before, -1);
      if (content && !isRun) this.limits.reserve(content, 1);
      const added = countOf(stretches) - countOf(old);
      this.#countGroups(old, -1);
      this.#countGroups(stretches, 1);
      if (added > 0 && (isRun || member.offered === 0)) member.activeAt = now;
      if (isRun) member.running += added;
      else member.offered += added;
      if (content)
        lists.set(key, { key, modRevision: kv.modRevision, createRevision: kv.createRevision, content });
      else lists.delete(key);
    });
    if (stretches.some(({ lost }) => lost)) this.runsWithLosses.add(key);
    else this.runsWithLosses.delete(key);
    if (kv && !content) this.foreign.add(key);
    else this.foreign.delete(key);
  }

  #countGroups(stretches: readonly Stretch[], sign: 1 | -1): void {
    for (const { group, count } of stretches) {
      if (group === undefined) continue;
      const total = (this.assignedByGroup.get(group) ?? 0) + sign * count;
      if (total > 0) this.assignedByGroup.set(group, total);
      else this.assignedByGroup.delete(group);
    }
  }

  #update(name: string, change: (member: Member) => void): void {
    const member = this.members.getOrInsertComputed(name, newMember);
    change(member);
    if (!member.entry && member.offers.size + member.runs.size === 0) this.members.delete(name);
  }
}

/** Decodes a list of waiting jobs. @returns undefined unless it is stored where its stretch belongs */
export function waitingIn(keys: ListKeys, key: string, kv: KeyValue): Waiting | undefined {
  const content = listIn(kv)?.stretches[0];
  const isValid = content !== undefined && ifReadable(() => keys.listOf(content)) === key;
  return isValid ? { key, modRevision: kv.modRevision, content } : undefined;
}

function newMember(name: string): Member {
  const counts = { offered: 0, running: 0, activeAt: 0 };
  return { name, entry: undefined, registeredAt: 0n, offers: new Map(), runs: new Map(), ...counts };
}

/** Between the events of a split, the old list and its first part start with the same job. */
function byOrder(a: Waiting, b: Waiting): number {
  return inOrder(a.content, b.content) || compareStrings(a.key, b.key);
}

/** Between the events of a new priority, a job that blocks its group has two lists that differ only in that. */
function byDueTime({ content: a, key }: Waiting, { content: b, key: otherKey }: Waiting): number {
  return (
    (a.dueAt ?? 0) - (b.dueAt ?? 0) ||
    a.order - b.order ||
    compareStrings(a.position, b.position) ||
    compareStrings(key, otherKey)
  );
}

/** Ignores `rank`, which orders a group among others. */
function byGroup({ content: a }: Waiting, { content: b }: Waiting): number {
  return (
    compareStrings(a.group ?? '', b.group ?? '') ||
    Number(b.isFirst ?? false) - Number(a.isFirst ?? false) ||
    b.priority - a.priority ||
    a.order - b.order ||
    compareStrings(a.position, b.position)
  );
}

function* takeWhile<T>(items: Iterable<T>, test: (item: T) => boolean): Generator<T, undefined, undefined> {
  for (const item of items) {
    if (!test(item)) return;
    yield item;
  }
}
