/*
 * The *planner* decides who gets which job. It is a pure function from a view and the time to one transaction:
 *
 *     if   `turn` and every list that it takes from are as in the view, and no new offer exists yet
 *     then put `turn`, and:
 *          1. Take back the offers that their workers cannot use. If there are any, the other steps wait for the
 *             next plan, which offers those jobs first.
 *          2. End timed pauses, move delayed jobs whose time has come or is wrong, and offer waiting jobs within the
 *             limits (allowance.ts): first for the free slots of all workers in equal shares, and then ahead to workers
 *             whose handlers are short.
 *          3. If a worker is still *starving*, with a free slot and no job for it, take back another's surplus. If
 *             it has polled and no job is left, respond with an empty offer.
 *          4. Log the starts that count against rates (starts.ts).
 *
 * If no step has anything to do, there is no transaction, except to record in `turn` that nothing waits (backup.ts),
 * and to delete expired keys of limits.
 *
 * Comparing the lists keeps each job in exactly one list, whatever the view has missed. Comparing `turn` shows that no
 * other decision has added to the offers and runs of the view, so the limits that the planner counts from them hold.
 * The dispatcher's own jobs need no offer: it puts them into a run in the same transaction, unless one has
 * crashed a worker before (suspects.ts).
 */
import { put, remove } from '../../store/model/operations.js';
import { dueTimeOf } from '../model/keys.js';
import { Allowance, type Finishing, isAsLoose, limitsKeyOf } from './allowance.js';
import { ListChange } from './change.js';
import { firstUnused } from './keys.js';
import { dropUnusedOverrides, endPauses, logStarts, sweepAt, type Upkeep } from './limit-upkeep.js';
import { inOrder, namesOf, positionIn, slice, type Stretch } from './stretch.js';
import { countedIn } from './terms.js';
import { encodeValue, isPending, type Offer, type Turn, type WorkerEntry } from './values.js';
import type { Member, QueueView, Stored, Waiting } from './view.js';

/** The number of workers that always keep a mirror. */
export const seniors = 2;
/** The most jobs in one offer or run. It bounds the range of bodies that etcd reads or deletes at a time. */
export const maxJobsPerList = 256;
/** The most offers that a worker has, and claims from in one transaction. */
export const maxOffers = 8;
/** How many times its capacity a worker with short handlers is offered ahead: for this round trip and the next. */
const aheadFactor = 2;
/** The share of a worker's patience after which jobs that it has no room for go to a worker that has. */
const idleShare = 0.1;
/** The share of its patience that the dispatcher lets pass before it takes a turn only to record that nothing waits. */
const quietShare = 0.4;

/** What the dispatcher's own worker can take in the same transaction. */
export interface Demand extends Finishing {
  readonly jobs: number;
  /** The bytes that the bodies may have. The first job is exempt, unless this is 0. */
  readonly bytes: number;
  /** The transaction changes the worker's offers, so the plan must not. */
  readonly isClaiming: boolean;
  /** The number of jobs that the worker has seen in its offers. It gets no others until it has seen all. */
  readonly offered: number;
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
  /** The dispatcher that this plan replaces. It gets no jobs until it has written again. */
  readonly stalled: Member | undefined;
}

export interface Plan {
  /** Undefined if there is nothing to do. */
  readonly change: ListChange | undefined;
  /** The jobs that the change takes for the dispatcher. It must store them in a run, under their terms. */
  readonly own: Offer;
  /** The time until the same view would give another plan. */
  readonly idleMs: number;
}

export function plan(view: QueueView, situation: Situation): Plan {
  return new Planner(view, situation).plan();
}

/** A registered worker that has room for jobs, or waits for a response. */
interface Recipient {
  readonly member: Member;
  readonly entry: WorkerEntry;
  readonly isOwn: boolean;
  /** Its jobs need no offer. */
  isDirect: boolean;
  /** The jobs that it could start beyond those it has been offered. It is negative if it has jobs ahead. */
  readonly free: number;
  /** The most jobs that it may get. */
  readonly room: number;
  /** What this plan gives it. */
  readonly stretches: Stretch[];
  count: number;
}

class Planner {
  readonly #view: QueueView;
  readonly #situation: Situation;
  readonly #change: ListChange;
  readonly #recipients: readonly Recipient[];
  readonly #allowance: Allowance;
  /** The number of jobs that this plan takes from each list. */
  readonly #taken = new Map<Waiting, number>();
  /** The groups that it takes jobs from. Each costs a comparison, for the rank of its next job. */
  readonly #groups = new Set<string>();
  /** The lists with a due time that it moves. */
  readonly #moved = new Set<string>();
  /** The comparisons that are left, after that of `turn`. */
  #budget: number;
  #ownBytes = 0;
  #own: Offer = { stretches: [] };
  #idleMs = Infinity;
  /** Jobs may be left that could start. */
  #hasBacklog = false;

  constructor(view: QueueView, situation: Situation) {
    this.#view = view;
    this.#situation = situation;
    this.#change = new ListChange(view.keys);
    this.#recipients = recipientsIn(view, situation);
    this.#allowance = new Allowance(view, situation);
    this.#budget = situation.maxCompares - 1;
  }

  plan(): Plan {
    const change = this.#change;
    const view = this.#view;
    const { turn, heads, ready, delayed } = view;
    const { worker, now, clock, stalled, maxCompares } = this.#situation;
    // A standby would do this at other times, which is no reason to take over.
    if (!stalled) this.#hasElapsed(dropUnusedOverrides(view, this.#upkeep(0)));
    if (change.isEmpty) this.#takeBackUnusable();
    if (change.isEmpty) this.#offerReserved();
    // Jobs that were taken back come first, so the next plan has to see them.
    const isDrained = change.isEmpty && this.#dispatch();
    const own = this.#own;
    const mustSweep = !stalled && this.#hasElapsed(sweepAt(view));
    if (change.isEmpty && !mustSweep && !(isDrained && this.#mustReassure()))
      return { change: undefined, own, idleMs: this.#idleMs };
    logStarts(view, this.#upkeep(maxCompares));
    if (stalled?.offers.size === 0 && this.#spend(1)) this.#offer(stalled, { stretches: [] });
    const dueAt = delayed.values().find(({ key }) => !this.#moved.has(key))?.content.dueAt;
    const blocked = heads.size + ready.size > 0 ? 'blocked' : undefined;
    const waiting = isDrained ? blocked : 'startable';
    const emptyAt =
      isDrained && view.waitingLists === 0 && view.arrivals ? Number(view.arrivals.modRevision) : undefined;
    const freeAt = Math.min(this.#allowance.freeAt, view.limits.pausedUntil);
    const limitedForMs =
      this.#leavesJobs() && freeAt < Infinity ? Math.max(0, Math.ceil(freeAt - now)) : undefined;
    const starving = this.#recipients.filter(isStarving).length;
    change.isArrival = false; // the turn shows its own moves
    change.expect(turn.key, turn.modRevision);
    change.change(
      put(turn.key, encodeValue({ worker, clock, dueAt, limitedForMs, waiting, emptyAt, starving })),
    );
    return { change, own, idleMs: this.#idleMs };
  }

  /** @returns whether the queue is *drained*: no job is left that is due, offered or being recovered */
  #dispatch(): boolean {
    const { members, delayedBound } = this.#view;
    const { clock, isRecovering, stalled } = this.#situation;
    // The clock of a standby must not end a pause. If the dispatcher stalls, the lease does.
    if (!stalled) this.#hasElapsed(endPauses(this.#view, this.#upkeep(Math.ceil(this.#budget / 4))));
    const endedPauses = this.#change.size;
    this.#budget -= endedPauses;
    this.#moveDelayed();
    this.#distribute(0, equalShares);
    // A small offer costs its worker as much as a large one, and no slot is waiting for these jobs.
    for (let ahead = 1; ahead <= aheadFactor; ahead++) this.#distribute(ahead, wholeShares);
    this.#writeLists();
    this.#hasElapsed(this.#allowance.freeAt);
    this.#hasBacklog ||= this.#recipients.every(({ room }) => room <= 0); // no list was checked
    const hasMore =
      this.#hasBacklog || endedPauses + this.#moved.size > 0 || clock.now >= delayedBound || isRecovering;
    const served = this.#recipients.filter(({ count }) => count > 0);
    for (const { member, entry, stretches, isDirect } of served) {
      const offer = {
        stretches,
        terms: this.#allowance.termsOf(entry, stretches),
        isLast: !hasMore || undefined,
      };
      if (isDirect) this.#own = offer;
      else this.#offer(member, offer);
    }
    if (!hasMore) this.#takeBackSurplus();
    // A job in an offer is still waiting, and may be taken back. Only the next turn can date the starts of this one.
    const isDrained =
      (countedIn(this.#own).length === 0 || !this.#leavesJobs()) &&
      !hasMore &&
      served.every(({ isDirect }) => isDirect) &&
      members.values().every(({ offered }) => !offered);
    if (endedPauses === 0) for (const each of this.#recipients) this.#respond(each, isDrained);
    return isDrained;
  }

  // 1. Take back

  /** Takes back the offers that new limits forbid, or whose worker is gone, has no room, or has left them unclaimed. */
  #takeBackUnusable(): void {
    for (const member of this.#view.members.values()) {
      const { entry, offers, offered, running } = member;
      if (offers.size === 0 || this.#isClaiming(member)) continue;
      if (!entry) this.#takeBack([...offers.values()]);
      else if (withJobs(member).some(({ content }) => !this.#view.limits.allows(content)))
        this.#takeBack(withJobs(member));
      else if (
        offered > Math.max(0, entry.capacity - running) + aheadOf(entry) &&
        this.#isQuiet(member, entry)
      )
        this.#takeBack(withJobs(member));
      else if (offered > 0 && this.#hasElapsed(member.activeAt + entry.patienceMs))
        this.#takeBack(withJobs(member), { stretches: [] });
    }
  }

  /** @param notice replaces the first offer, so that the worker gets no other until it has deleted that */
  #takeBack(offers: readonly Stored<Offer>[], notice?: Offer): void {
    const change = this.#change;
    for (const [i, { key, modRevision, content }] of offers.entries()) {
      if (change.size > maxJobsPerList || !this.#spend(1)) return;
      change.expect(key, modRevision);
      change.change(notice && i === 0 ? put(key, encodeValue(notice)) : remove(key));
      for (const stretch of content.stretches) change.wait(stretch);
    }
  }

  // 2. Move and offer

  /** Offers a suspect to the worker that has recalled it. Without room for it, the job is moved like any other. */
  #offerReserved(): void {
    const { keys, delayed, limits } = this.#view;
    const list = delayed
      .values()
      .take(maxOffers)
      .find(({ content }) => content.reservedBy !== undefined);
    const recipient = list && this.#recipients.find(({ member }) => member.name === list.content.reservedBy);
    if (!list || !recipient || this.#isClaiming(recipient.member)) return;
    const { member, entry, room } = recipient;
    const stretch = { ...list.content, dueAt: undefined, keepsPosition: undefined };
    const { name = '', born, group } = stretch;
    const fitsGroup =
      group === undefined || (!limits.holdsBack(group) && this.#allowance.ofGroup(entry, group) > 0);
    if (!fitsGroup || Math.min(room, this.#allowance.ofQueue(entry)) <= 0 || !this.#spend(2)) return;
    this.#change.expect(list.key, list.modRevision);
    this.#change.change(remove(list.key));
    this.#change.add(put(keys.pointer(name, born), keys.listOf(stretch)));
    this.#offer(member, { stretches: [stretch], terms: this.#allowance.termsOf(entry, [stretch]) });
  }

  /** Uses at most half of the budget, so that a burst of due jobs does not stop the offers. */
  #moveDelayed(): void {
    const { skewed, delayed } = this.#view;
    const maxMoves = Math.ceil(this.#budget / 2);
    for (const { list, dueAt } of skewed.values().take(maxMoves)) this.#move(list, dueTimeOf(dueAt));
    for (const list of delayed.values()) {
      if (skewed.has(list.key)) continue;
      const waitMs = (list.content.dueAt ?? 0) - this.#situation.clock.now;
      if (!this.#hasElapsed(this.#situation.now + waitMs)) return;
      if (this.#moved.size >= maxMoves) {
        this.#hasBacklog = true;
        return;
      }
      this.#move(list, undefined);
    }
  }

  /** A job that is due joins the back of its lane, unless it blocks its group. */
  #move({ key, modRevision, content: stretch }: Waiting, dueAt: number | undefined): void {
    const change = this.#change;
    const { isFirst } = stretch;
    const [name = ''] = namesOf(stretch);
    const position =
      isFirst || dueAt !== undefined ? undefined : positionIn(this.#situation.block, this.#moved.size);
    this.#budget--;
    this.#moved.add(key);
    change.expect(key, modRevision);
    if (change.move({ stretch, name }, { position, dueAt, isFirst }) !== key) change.change(remove(key));
  }

  /**
   * Deals the first startable jobs. Workers may disagree on the default limits, and each gets only the
   * jobs that its own allow.
   *
   * @param ahead how many times its capacity a recipient may have afterwards, beyond its free slots
   */
  #distribute(ahead: number, divide: typeof equalShares): void {
    const wantOf = ({ entry, free, room, count }: Recipient): number =>
      Math.min(room, free + ahead * entry.capacity) - count;
    const wanting = this.#recipients.filter((each) => wantOf(each) > 0);
    for (const recipients of Map.groupBy(wanting, ({ entry }) => limitsKeyOf(entry)).values()) {
      const [{ entry }] = recipients as [Recipient];
      const limit = this.#allowance.ofQueue(entry);
      const allowed = (): number => limit - sum(this.#recipients.map(({ count }) => count));
      if (allowed() <= 0) continue;
      const wants = recipients.map(wantOf);
      const { lists, hasMore } = this.#firstStartable(Math.min(allowed(), sum(wants)), entry);
      const total = Math.min(allowed(), sum(lists.reverse().map((list) => this.#leftIn(list))));
      const shares = divide(total, wants);
      for (const [i, recipient] of recipients.entries()) this.#give(recipient, shares[i] ?? 0, lists);
      this.#hasBacklog ||= allowed() > 0 && (hasMore || lists.length > 0);
    }
  }

  /** Returns the first lists whose jobs may start. Stops when it has enough, or at the edge of the view. */
  #firstStartable(wanted: number, entry: WorkerEntry): { lists: Waiting[]; hasMore: boolean } {
    const { readyBound } = this.#view;
    const lists: Waiting[] = [];
    let count = 0;
    for (const list of this.#view.candidates()) {
      const isKnown = !readyBound || inOrder(list.content, readyBound) < 0;
      if (!isKnown || count >= wanted || lists.length >= this.#budget) return { lists, hasMore: true };
      for (const each of this.#startableFrom(list, entry)) {
        count += this.#leftIn(each);
        lists.push(each);
      }
    }
    return { lists, hasMore: readyBound !== undefined };
  }

  /** Returns what is left of a ready list, or the lists that a group may start. */
  #startableFrom(head: Waiting, entry: WorkerEntry): readonly Waiting[] {
    const { group, priority } = head.content;
    if (group === undefined) return this.#leftIn(head) > 0 ? [head] : [];
    const room = this.#allowance.ofGroup(entry, group);
    const lists: Waiting[] = [];
    for (const list of this.#view.listsOf(group).take(Math.max(0, room))) {
      if (list.content.dueAt !== undefined) continue;
      // The next plan orders another priority among the other groups.
      if (list.content.priority !== priority || lists.length > this.#budget) {
        this.#hasBacklog = true;
        break;
      }
      if (!this.#taken.has(list)) lists.push(list);
    }
    return lists;
  }

  /** Moves up to `share` jobs from the end of `lists` to a recipient. */
  #give(recipient: Recipient, share: number, lists: Waiting[]): void {
    const { isOwn } = recipient;
    const total = recipient.count + share;
    for (let list = lists.at(-1); list; list = lists.at(-1)) {
      const { bytes, group, crashed, count: length } = list.content;
      const from = this.#taken.get(list) ?? 0;
      const fitting = isOwn ? fittingIn(this.#situation.bytes, this.#ownBytes, bytes) : Infinity;
      const count = Math.min(total - recipient.count, length - from, fitting);
      const isNewOffer = recipient.isDirect ? crashed !== undefined : recipient.count === 0;
      const needsGuard = isOwn && group !== undefined && this.#view.limits.queue.revision > 0;
      const isNewGroup = group !== undefined && !this.#groups.has(group);
      const compares = Number(from === 0) + Number(isNewOffer) + Number(isNewGroup) + Number(needsGuard);
      // The name of a new offer could be one that the transaction deletes.
      if (count === 0 || (crashed && this.#isClaiming(recipient.member)) || !this.#spend(compares)) return;
      recipient.isDirect &&= !crashed;
      if (isOwn) this.#ownBytes += count * bytes;
      if (group !== undefined) this.#groups.add(group);
      this.#taken.set(list, from + count);
      recipient.stretches.push(slice(list.content, from, from + count));
      recipient.count += count;
      if (from + count === length) lists.pop();
    }
  }

  /** Shortens the lists that jobs were taken from, and sends each of their groups to the back. */
  #writeLists(): void {
    const change = this.#change;
    for (const [{ key, modRevision, content }, count] of this.#taken) {
      change.expect(key, modRevision);
      if (count < content.count) change.wait(slice(content, count));
      else change.change(remove(key));
    }
    for (const group of this.#groups) {
      const next = this.#view
        .listsOf(group)
        .find((list) => !this.#taken.has(list) && list.content.dueAt === undefined);
      if (!next) continue;
      change.expect(next.key, next.modRevision);
      change.wait({ ...next.content, rank: Number(this.#view.revision) + 1 });
    }
  }

  #offer({ name, offers }: Member, offer: Offer): void {
    const { keys, foreign } = this.#view;
    const used = { has: (key: string): boolean => offers.has(key) || foreign.has(key) };
    const key = firstUnused(used, (index) => keys.offer(name, index));
    this.#change.expect(key, 0n);
    this.#change.change(put(key, encodeValue(offer)));
  }

  // 3. Serve the starving

  /** Takes back the offers of workers that have no room for them yet, if a starving worker could start their jobs. */
  #takeBackSurplus(): void {
    const starving = this.#recipients.filter(
      (each) => isStarving(each) && this.#allowance.reachedBy(each.entry) === undefined,
    );
    for (const member of starving.length > 0 ? this.#view.members.values() : []) {
      const { entry, offered, running } = member;
      if (!entry || offered <= Math.max(0, entry.capacity - running) || this.#isClaiming(member)) continue;
      if (this.#recipients.some((each) => each.member === member && each.count > 0)) continue;
      const isUseful = starving.some((each) => isAsLoose(each.entry, entry));
      if (isUseful && this.#isQuiet(member, entry)) this.#takeBack(withJobs(member));
    }
  }

  /** Reports to a worker that has polled that there is no job for it. */
  #respond({ member, entry, count, free }: Recipient, isDrained: boolean): void {
    const { poll } = entry;
    if (poll === undefined || count > 0 || member.offers.size > 0 || this.#isClaiming(member)) return;
    const hasJobs = !this.#view.candidates().next().done;
    const reached = hasJobs && !this.#situation.isRecovering ? this.#allowance.reachedBy(entry) : undefined;
    if (!isDrained && free > 0 && reached === undefined) return;
    const isLast = this.#view.waitingLists === 0 || undefined;
    if (this.#spend(1)) this.#offer(member, { stretches: [], respondsTo: poll, reached, isLast });
  }

  /** Checks whether a starving worker without a mirror would conclude from `turn` that no dispatcher is left. */
  #mustReassure(): boolean {
    const { turn, turnAt, arrivals, members } = this.#view;
    const starving = this.#recipients.find(isStarving);
    if (!starving || members.size <= seniors || !isPending(turn, arrivals)) return false;
    return this.#hasElapsed(turnAt + quietShare * starving.entry.patienceMs);
  }

  /** A worker that keeps claiming uses up its surplus soon, and would make every plan fail that takes it back. */
  #isQuiet({ activeAt }: Member, { capacity, patienceMs }: WorkerEntry): boolean {
    return capacity === 0 || this.#hasElapsed(activeAt + idleShare * patienceMs);
  }

  /** Checks whether the rest of the transaction changes a worker's offers. */
  #isClaiming({ name }: Member): boolean {
    return this.#situation.isClaiming && name === this.#situation.worker;
  }

  #upkeep(maxKeys: number): Upkeep {
    return { change: this.#change, now: this.#situation.now, maxKeys };
  }

  /** Checks whether any job is still ready or grouped after this plan. */
  #leavesJobs(): boolean {
    return (
      this.#view.waitingLists > this.#taken.size || this.#taken.keys().some((list) => this.#leftIn(list) > 0)
    );
  }

  #leftIn(list: Waiting): number {
    return list.content.count - (this.#taken.get(list) ?? 0);
  }

  /** Reserves comparisons. @returns false if too few are left */
  #spend(count: number): boolean {
    if (count > this.#budget) return false;
    this.#budget -= count;
    return true;
  }

  /** Checks whether a monotonic time has passed. If not, it requests another plan at that time. */
  #hasElapsed(at: number): boolean {
    const waitMs = at - this.#situation.now;
    if (waitMs > 0) this.#idleMs = Math.min(this.#idleMs, waitMs);
    return waitMs <= 0;
  }
}

/** Returns the workers in the order in which they are served: those that wait for a response, and then the idlest. */
function recipientsIn(view: QueueView, { worker, jobs, stalled, ...own }: Situation): readonly Recipient[] {
  const recipients: Recipient[] = [];
  for (const member of view.members.values()) {
    const { entry, offers, offered, running } = member;
    if (!entry || member === stalled) continue;
    const isOwn = member.name === worker;
    const free = isOwn ? jobs : entry.capacity - running - offered;
    const isBlocked = isOwn
      ? offered > own.offered
      : offers.size >= maxOffers || withJobs(member).length < offers.size;
    const room = isBlocked ? 0 : Math.min(maxJobsPerList, isOwn ? free : free + aheadOf(entry));
    if (room > 0 || entry.poll !== undefined)
      recipients.push({ member, entry, isOwn, isDirect: isOwn, free, room, stretches: [], count: 0 });
  }
  const loadOf = ({ free, entry }: Recipient): number => 1 - Math.min(1, free / (entry.capacity || 1));
  // Idle workers take turns with a job that came back, or a dispatcher that cannot run it would get it every time.
  const isRepeat =
    recipients.length > 1 && view.candidates().next().value?.content.attemptsMade !== undefined;
  return recipients.sort(
    (a, b) =>
      Number(b.entry.poll !== undefined) - Number(a.entry.poll !== undefined) ||
      loadOf(a) - loadOf(b) ||
      (isRepeat ? a.member.activeAt - b.member.activeAt : Number(b.isOwn) - Number(a.isOwn)) ||
      a.entry.patienceMs - b.entry.patienceMs ||
      a.member.activeAt - b.member.activeAt,
  );
}

/** Divides a total as evenly as the wants allow. The first get what cannot be divided. */
function equalShares(total: number, wants: readonly number[]): readonly number[] {
  const shares = wants.map(() => 0);
  let left = Math.min(total, sum(wants));
  while (left > 0) {
    const step = Math.floor(left / wants.filter((want, i) => want !== shares[i]).length) || 1;
    for (const [i, share] of shares.entries()) {
      const count = Math.min(step, left, (wants[i] ?? 0) - share);
      shares[i] = share + count;
      left -= count;
    }
  }
  return shares;
}

/** Satisfies the wants in their order, as far as a total lasts. */
function wholeShares(total: number, wants: readonly number[]): readonly number[] {
  let left = total;
  return wants.map((want) => {
    const share = Math.min(want, left);
    left -= share;
    return share;
  });
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}

function isStarving({ free, room, count }: Recipient): boolean {
  return Math.min(free, room) > count;
}

function aheadOf({ isFast, capacity }: WorkerEntry): number {
  return isFast ? aheadFactor * capacity : 0;
}

function withJobs({ offers }: Member): readonly Stored<Offer>[] {
  return [...offers.values()].filter(({ content }) => content.stretches.length > 0);
}

/** Returns how many jobs of one size a claim can add. Its first job fits any limit above 0. */
export function fittingIn(maxBytes: number, usedBytes: number, bytes: number): number {
  return Math.max(Number(usedBytes === 0 && maxBytes > 0), Math.floor((maxBytes - usedBytes) / bytes));
}
