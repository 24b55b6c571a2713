/*
 * The *planner* decides who gets which job. It is a pure function from a view and the time to one transaction:
 *
 *     if   `turn` and every list that it takes from are as in the view, and no new offer exists yet
 *     then put `turn`, and do the first of these that has anything to do:
 *          1. Take back the offers that their workers cannot use.
 *          2. Move delayed jobs whose time has come or is wrong, and offer waiting jobs: first for the free slots of
 *             all workers in equal shares, and then ahead to workers whose handlers are short.
 *
 * Comparing the lists keeps each job in exactly one list, whatever the view has missed. Comparing `turn` shows that no
 * other decision has added to the offers and runs of the view, so the limits that the planner counts from them hold.
 * The dispatcher's own jobs need no offer: it puts them into a run in the same transaction.
 */
import { put, remove } from '../../store/model/operations.js';
import { dueTimeOf } from '../model/keys.js';
import { ListChange } from './change.js';
import { firstUnused } from './keys.js';
import { inOrder, namesOf, positionIn, slice, type Stretch } from './stretch.js';
import { encodeValue, type Offer, type Turn, type WorkerEntry } from './values.js';
import type { Member, QueueView, Stored, Waiting } from './view.js';

/** The most jobs in one offer or run. It bounds the range of bodies that etcd reads or deletes at a time. */
export const maxJobsPerList = 256;
/** The most offers that a worker has, and claims from in one transaction. */
export const maxOffers = 8;
/** How many times its capacity a worker with short handlers is offered ahead: for this round trip and the next. */
const aheadFactor = 2;
/** The share of a worker's patience after which jobs that it has no room for go to a worker that has. */
const idleShare = 0.1;

/** What the dispatcher's own worker can take in the same transaction. */
export interface Demand {
  readonly jobs: number;
  /** The bytes that the bodies may have. The first job is exempt. */
  readonly bytes: number;
  /** The groups of the jobs that the transaction finishes, once for each job. */
  readonly finishing: readonly string[];
  /** The transaction changes the worker's offers, so the plan must not. */
  readonly isClaiming: boolean;
  readonly maxCompares: number;
}

export interface Situation extends Demand {
  /** The name of the dispatcher's worker. */
  readonly worker: string;
  /** The monotonic time, as the view was given it. */
  readonly now: number;
  readonly clock: Turn['clock'];
  /** An unused block, for the jobs that join a lane. */
  readonly block: string;
  /** Recovery may be about to return jobs, so the queue must not be reported as empty. */
  readonly isRecovering: boolean;
}

export interface Plan {
  /** Undefined if there is nothing to do. */
  readonly change: ListChange | undefined;
  /** The jobs that the change takes for the dispatcher. It must store them in a run. */
  readonly own: readonly Stretch[];
  /** The time until the same view would give another plan. */
  readonly idleMs: number;
}

export function plan(view: QueueView, situation: Situation): Plan {
  return new Planner(view, situation).plan();
}

/** A registered worker that may get jobs. */
interface Recipient {
  readonly member: Member;
  readonly entry: WorkerEntry;
  readonly isOwn: boolean;
  /** The jobs that it could start beyond those it has been offered. It is negative if it has jobs ahead. */
  readonly free: number;
  /** The most jobs that it may get. */
  readonly room: number;
  readonly stretches: Stretch[];
  count: number;
}

/** The jobs of a list that may start. */
interface Candidate {
  readonly list: Waiting;
  count: number;
}

class Planner {
  readonly #view: QueueView;
  readonly #situation: Situation;
  readonly #change: ListChange;
  /** The number of jobs that this plan takes from each list. */
  readonly #taken = new Map<Waiting, number>();
  /** How this plan and its transaction change the assigned jobs of each group. */
  readonly #addedByGroup = new Map<string, number>();
  /** The comparisons that are left, after that of `turn`. */
  #budget: number;
  #ownBytes = 0;
  #idleMs = Infinity;
  /** Jobs may be left that could start. */
  #hasBacklog = false;

  constructor(view: QueueView, situation: Situation) {
    this.#view = view;
    this.#situation = situation;
    this.#change = new ListChange(view.keys);
    this.#budget = situation.maxCompares - 1;
    for (const group of situation.finishing) this.#addToGroup(group, -1);
  }

  plan(): Plan {
    const change = this.#change;
    let own: readonly Stretch[] = [];
    this.#takeBackUnusable();
    // Jobs that were taken back come first, so the next plan has to see them.
    if (change.isEmpty) {
      this.#moveDelayed();
      const isSettled = change.isEmpty;
      const recipients = this.#recipients();
      this.#distribute(recipients);
      this.#writeLists();
      this.#writeOffers(recipients);
      own = recipients.find(({ isOwn }) => isOwn)?.stretches ?? [];
      if (!this.#hasBacklog && isSettled) this.#serveStarving(recipients);
    }
    if (change.isEmpty) return { change: undefined, own, idleMs: this.#idleMs };
    const { turn, delayed } = this.#view;
    const { worker, clock } = this.#situation;
    const dueAt = delayed.values().next().value?.content.dueAt;
    change.expect(turn.key, turn.modRevision);
    change.change(put(turn.key, encodeValue({ worker, clock, dueAt })));
    return { change, own, idleMs: this.#idleMs };
  }

  // 1. Take back

  /** Takes back the offers of a worker that is gone, has left them unclaimed, or has lowered its capacity. */
  #takeBackUnusable(): void {
    for (const member of this.#view.members.values()) {
      const { entry, offers, offered, running } = member;
      if (offers.size === 0 || this.#isBusy(member)) continue;
      if (!entry) this.#takeBack([...offers.values()]);
      else if (offered === 0) continue;
      else if (offered > Math.max(0, entry.capacity - running) + aheadOf(entry))
        this.#takeBack(withJobs(member));
      else if (this.#hasElapsed(member.activeAt + entry.patienceMs))
        this.#takeBack(withJobs(member), { stretches: [] });
    }
  }

  /** @param notice replaces the first offer, so that the worker gets no other until it has deleted that */
  #takeBack(offers: readonly Stored<Offer>[], notice?: Offer): void {
    const change = this.#change;
    for (const [i, { key, modRevision, content }] of offers.entries()) {
      if (this.#budget <= 0 || change.size > maxJobsPerList) return;
      this.#budget--;
      change.expect(key, modRevision);
      change.change(notice && i === 0 ? put(key, encodeValue(notice)) : remove(key));
      for (const stretch of content.stretches) change.wait(stretch);
    }
  }

  // 2. Move and offer

  /** Uses at most half of the budget, so that a burst of due jobs does not stop the offers. */
  #moveDelayed(): void {
    const { skewed, delayed } = this.#view;
    const { clock, block } = this.#situation;
    let left = Math.ceil(this.#budget / 2);
    const move = ({ key, modRevision, content: stretch }: Waiting, dueAt?: number): void => {
      const { isFirst } = stretch;
      const position = isFirst || dueAt !== undefined ? undefined : positionIn(block, this.#change.if.length);
      this.#change.expect(key, modRevision);
      const [name = ''] = namesOf(stretch);
      if (this.#change.move({ stretch, name }, { position, dueAt, isFirst }) !== key)
        this.#change.change(remove(key));
      left--;
      this.#budget--;
    };
    for (const { list, dueAt } of skewed.values().take(left)) move(list, dueTimeOf(dueAt));
    for (const list of delayed.values()) {
      const waitMs = (list.content.dueAt ?? 0) - clock.now;
      if (waitMs > 0) this.#idleMs = Math.min(this.#idleMs, waitMs);
      if (waitMs > 0 || left === 0) return;
      if (!skewed.has(list.key)) move(list);
    }
  }

  /** Returns the workers in the order in which they are served: those that wait for an answer, and then the idlest. */
  #recipients(): readonly Recipient[] {
    const { worker, jobs } = this.#situation;
    const recipients: Recipient[] = [];
    for (const member of this.#view.members.values()) {
      const { entry, offers, offered, running } = member;
      if (!entry) continue;
      const isOwn = member.name === worker;
      const free = isOwn ? jobs : entry.capacity - running - offered;
      const isBlocked = !isOwn && (offers.size >= maxOffers || withJobs(member).length < offers.size);
      const room = isBlocked ? 0 : Math.min(maxJobsPerList, isOwn ? free : free + aheadOf(entry));
      if (room > 0 || entry.ask !== undefined)
        recipients.push({ member, entry, isOwn, free, room, stretches: [], count: 0 });
    }
    const loadOf = ({ free, entry }: Recipient): number => 1 - Math.min(1, free / (entry.capacity || 1));
    return recipients.sort(
      (a, b) =>
        Number(b.entry.ask !== undefined) - Number(a.entry.ask !== undefined) ||
        loadOf(a) - loadOf(b) ||
        Number(b.isOwn) - Number(a.isOwn) ||
        a.entry.patienceMs - b.entry.patienceMs ||
        a.member.activeAt - b.member.activeAt,
    );
  }

  /** Workers may disagree on the limit of a group, and each gets only the jobs that its own limit allows. */
  #distribute(all: readonly Recipient[]): void {
    // Each offer needs a comparison, and at least one for a list.
    const served = all.filter(({ room }) => room > 0);
    for (const [limit, each] of Map.groupBy(served, ({ entry }) => entry.groupConcurrency)) {
      const recipients = each.slice(0, Math.floor(this.#budget / 3));
      this.#hasBacklog ||= recipients.length === 0;
      const wanted = recipients.reduce((sum, { room }) => sum + room, 0);
      const candidates = this.#candidates({ wanted, limit, budget: this.#budget - recipients.length });
      let left = candidates.reduce((sum, { count }) => sum + count, 0);
      const give = (recipient: Recipient, count: number): void => {
        left -= this.#give(recipient, Math.min(count, recipient.room - recipient.count), candidates);
      };
      const hungry = recipients.filter(({ free }) => free > 0);
      hungry.forEach((one, i) => give(one, Math.min(one.free, Math.ceil(left / (hungry.length - i)))));
      for (const one of hungry) give(one, one.free - one.count);
      const fast = recipients.filter(({ room, count }) => room > count);
      fast.forEach((one, i) => give(one, Math.ceil(left / (fast.length - i))));
      this.#hasBacklog ||= left > 0;
    }
  }

  /** Returns the first jobs that may start, in reverse order. Stops when it has enough, or at the edge of the view. */
  #candidates({ wanted, limit, budget }: Record<'wanted' | 'limit' | 'budget', number>): Candidate[] {
    const { ready, heads, readyBound } = this.#view;
    const candidates: Candidate[] = [];
    const add = (list: Waiting): void => {
      const count = list.content.count - (this.#taken.get(list) ?? 0);
      if (count === 0) return;
      candidates.push({ list, count });
      wanted -= count;
      budget--;
    };
    const [plain, grouped] = [ready.values(), heads.values()];
    let [next, head] = [plain.next().value, grouped.next().value];
    for (;;) {
      const list = head && (!next || inOrder(head.content, next.content) < 0) ? head : next;
      const isKnown = list && (!readyBound || inOrder(list.content, readyBound) < 0);
      if (!isKnown || wanted <= 0 || budget < 2) {
        this.#hasBacklog ||= list !== undefined || readyBound !== undefined;
        return candidates.reverse();
      }
      if (list === next) {
        add(list);
        next = plain.next().value;
        continue;
      }
      const lists = this.#startableAfter(list, Math.min(wanted, budget - 1), limit);
      lists.forEach(add);
      if (lists.length > 0) budget--; // for the rank of the group's next job
      head = grouped.next().value;
    }
  }

  /** Returns the lists that a group may start now. A lower priority waits for the next plan, which orders it. */
  #startableAfter({ content: head }: Waiting, maxCount: number, limit: number): readonly Waiting[] {
    const { group = '', priority } = head;
    const assigned = (this.#view.assignedByGroup.get(group) ?? 0) + (this.#addedByGroup.get(group) ?? 0);
    const count = Math.min(maxCount, limit - assigned);
    const lists: Waiting[] = [];
    if (count <= 0) return lists;
    for (const list of this.#view.listsOf(group)) {
      if (this.#taken.has(list)) continue;
      if (list.content.dueAt !== undefined || list.content.priority !== priority) break;
      if (lists.push(list) === count) break;
    }
    return lists;
  }

  /** Moves up to `wanted` jobs from the end of `candidates` to a recipient. @returns how many it got */
  #give(recipient: Recipient, wanted: number, candidates: Candidate[]): number {
    const before = recipient.count;
    for (let next = candidates.at(-1); next && recipient.count < before + wanted; next = candidates.at(-1)) {
      const { list } = next;
      const { bytes, group } = list.content;
      const fitting = recipient.isOwn ? fittingIn(this.#situation.bytes, this.#ownBytes, bytes) : Infinity;
      const count = Math.min(before + wanted - recipient.count, next.count, fitting);
      if (count === 0) break;
      const from = this.#taken.get(list) ?? 0;
      if (from === 0) this.#budget--;
      if (recipient.count === 0 && !recipient.isOwn) this.#budget--;
      if (recipient.isOwn) this.#ownBytes += count * bytes;
      if (group !== undefined) this.#addToGroup(group, count);
      this.#taken.set(list, from + count);
      recipient.stretches.push(slice(list.content, from, from + count));
      recipient.count += count;
      next.count -= count;
      if (next.count === 0) candidates.pop();
    }
    return recipient.count - before;
  }

  /** Shortens the lists that jobs were taken from, and sends each of their groups to the back. */
  #writeLists(): void {
    const change = this.#change;
    const groups = new Set<string>();
    for (const [{ key, modRevision, content }, count] of this.#taken) {
      change.expect(key, modRevision);
      if (count < content.count) change.wait(slice(content, count));
      else change.change(remove(key));
      if (content.group !== undefined) groups.add(content.group);
    }
    for (const group of groups) {
      const next = this.#view.listsOf(group).find((list) => !this.#taken.has(list));
      if (!next || next.content.dueAt !== undefined || this.#budget <= 0) continue;
      this.#budget--;
      change.expect(next.key, next.modRevision);
      change.wait({ ...next.content, rank: Number(this.#view.revision) + 1 });
    }
  }

  #writeOffers(recipients: readonly Recipient[]): void {
    const hasBacklog = this.#hasBacklog || undefined;
    for (const { member, isOwn, stretches } of recipients)
      if (!isOwn && stretches.length > 0) this.#offer(member, { stretches, hasBacklog });
    // The answer of a worker that has no room does not depend on any job.
    for (const { member, entry, free } of recipients) if (free <= 0) this.#answer(member, entry, recipients);
  }

  /** Finds jobs for workers that still have room, or tells them that there are none. No waiting job may start. */
  #serveStarving(recipients: readonly Recipient[]): void {
    const starving = recipients.filter(({ free, room, count }) => Math.min(free, room) > count);
    if (starving.length === 0) return;
    const members = [...this.#view.members.values()].filter(({ offered }) => offered > 0);
    for (const member of members) {
      const { entry, offered, running, activeAt } = member;
      if (
        !entry ||
        this.#isBusy(member) ||
        recipients.some((each) => each.member === member && each.count > 0)
      )
        continue;
      const hasSurplus = offered > entry.capacity - running;
      if (hasSurplus && this.#hasElapsed(activeAt + idleShare * entry.patienceMs))
        this.#takeBack(withJobs(member));
    }
    // A job in an offer is still waiting, and may be taken back.
    const isDelayedKnown = this.#view.hasAllDelayed || this.#view.delayed.size > 0;
    if (members.length > 0 || this.#taken.size > 0 || this.#situation.isRecovering || !isDelayedKnown) return;
    for (const { member, entry } of starving) this.#answer(member, entry, recipients);
  }

  #answer(member: Member, { ask }: WorkerEntry, recipients: readonly Recipient[]): void {
    if (ask === undefined || member.offers.size > 0 || this.#isBusy(member) || this.#budget <= 0) return;
    if (recipients.some((each) => each.member === member && each.count > 0)) return;
    this.#budget--;
    this.#offer(member, { stretches: [], answers: ask });
  }

  #offer({ name, offers }: Member, offer: Offer): void {
    const key = firstUnused(offers, (index) => this.#view.keys.offer(name, index));
    this.#change.expect(key, 0n);
    this.#change.change(put(key, encodeValue(offer)));
  }

  /** Checks whether the rest of the transaction changes a worker's offers. */
  #isBusy({ name }: Member): boolean {
    return this.#situation.isClaiming && name === this.#situation.worker;
  }

  #addToGroup(group: string, count: number): void {
    this.#addedByGroup.set(group, (this.#addedByGroup.get(group) ?? 0) + count);
  }

  /** Checks a monotonic time, and asks for another plan at that time if it is still ahead. */
  #hasElapsed(at: number): boolean {
    const waitMs = at - this.#situation.now;
    if (waitMs > 0) this.#idleMs = Math.min(this.#idleMs, waitMs);
    return waitMs <= 0;
  }
}

function aheadOf({ isFast, capacity }: WorkerEntry): number {
  return isFast ? aheadFactor * capacity : 0;
}

function withJobs({ offers }: Member): readonly Stored<Offer>[] {
  return [...offers.values()].filter(({ content }) => content.stretches.length > 0);
}

/** Returns how many jobs of one size a claim can add. Its first job always fits. */
export function fittingIn(maxBytes: number, usedBytes: number, bytes: number): number {
  return Math.max(Number(usedBytes === 0), Math.floor((maxBytes - usedBytes) / bytes));
}
