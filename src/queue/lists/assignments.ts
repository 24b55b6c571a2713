import { toText } from '../../base/bytes.js';
import type { Timer } from '../../base/runtime.js';
import type { TicketEntry, TicketRequest } from '../../core/wait-queue/ticket.js';
import { unread } from '../../core/wait-queue/wait-queue.js';
import type { Compare } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { QueueContext } from '../model/context.js';
import { ifReadable } from '../model/if-readable.js';
import type { JobRun } from '../model/records.js';
import type { ListChange } from './change.js';
import { type ClaimedRun, RunClaim } from './claim.js';
import { firstUnused, type ListKeys } from './keys.js';
import { fittingIn, maxOffers } from './planner.js';
import type { RunSettlement } from './settlement.js';
import { SettlementBatch, type Settling, spansOf } from './settlement-batch.js';
import { countOf, inOrder, namesOf, offsetOf, slice, type Stretch } from './stretch.js';
import type { Suspects } from './suspects.js';
import { queueGuards } from './terms.js';
import { listIn, type Offer, type Run } from './values.js';
import type { Stored } from './view.js';

/** The longest that a run is left unchanged for an edit, whose client may have crashed. */
const maxYieldMs = 1_000;

/** The worker that the assignments belong to. */
export interface Assignee {
  readonly context: QueueContext;
  readonly keys: ListKeys;
  readonly name: string;
  readonly ticketRequest: TicketRequest;
  readonly isRegistered: Compare;
  /** Called when a run has to be rewritten. */
  wake(): void;
}

/**
 * A worker's own offers and runs. Its writes, its watch and its reads all report them, and for each key, the report
 * with the highest revision wins.
 *
 * The `add` methods build a transaction, and change nothing until `onApplied` is called with its revision. No report
 * may come in between, because the worker could not tell its own write from another's.
 */
export class Assignments {
  readonly offers: Map<string, Stored<Offer>> = new Map();
  readonly #runs = new Map<string, OwnRun>();
  readonly #due = new Set<OwnRun>();
  readonly #worker: Assignee;
  readonly #seenAt = new Map<string, bigint>();
  /** The offers that were made under earlier limits. The dispatcher takes them back. */
  #outdated = new WeakSet<Stored<Offer>>();
  /** The offers that the latest transaction takes from. */
  #touched: Stored<Offer>[] = [];
  /** What the transaction that is being built or sent changes. */
  #effects: ((revision: bigint) => void)[] = [];

  constructor(worker: Assignee) {
    this.#worker = worker;
  }

  /** The number of jobs in the runs. */
  get running(): number {
    let count = 0;
    for (const { claims, orphans } of this.#runs.values()) count += claims.length + countOf(orphans);
    return count;
  }

  /** The jobs in the offers, in the order in which they are claimed. */
  get offered(): readonly Stretch[] {
    return this.#usableOffers().flatMap(({ content }) => content.stretches);
  }

  get hasDueRuns(): boolean {
    return this.#due.size > 0;
  }

  /** The settlements that wait for a transaction, including those for which the current one has no room. */
  get readySettlements(): readonly RunSettlement[] {
    const claims = [...this.#due].flatMap((run) => run.claims);
    return claims.flatMap(({ settlement }) => (settlement?.isReady ? [settlement] : []));
  }

  /** Records the value of a key at a revision. @returns the offer, if it is a new one */
  observe(key: string, revision: bigint, kv: KeyValue | undefined): Offer | undefined {
    if (revision <= (this.#seenAt.get(key) ?? 0n)) return undefined;
    this.#seenAt.set(key, revision);
    if (this.#worker.keys.assignmentIn(key).isRun) {
      this.#observeRun(key, revision, kv);
      return undefined;
    }
    if (kv?.modRevision === this.offers.get(key)?.modRevision) return undefined;
    const content = kv && ifReadable(() => listIn<Offer>(kv));
    if (content) this.offers.set(key, { key, modRevision: kv.modRevision, content });
    else this.offers.delete(key);
    // The dispatcher would have taken them back first, so the limits are the same again.
    if (content?.stretches.length) this.#outdated = new WeakSet();
    return content;
  }

  /** Pairs a read of all of the worker's keys with the known keys that it lacks. */
  withDeleted(kvs: readonly KeyValue[]): ReadonlyMap<string, KeyValue | undefined> {
    const all = new Map<string, KeyValue | undefined>(this.#seenAt.keys().map((key) => [key, undefined]));
    for (const kv of kvs) all.set(toText(kv.key), kv);
    return all;
  }

  /** Ends every claim, because the worker or its session is gone. */
  loseAll(): void {
    const runs = [...this.#runs.values()];
    this.#runs.clear();
    this.#due.clear();
    for (const run of runs) run.lose();
  }

  /** Starts a transaction with the runs that have to be rewritten. One comparison fences all jobs of a run. */
  addSettlements(change: ListChange, maxCompares: number): Settling {
    this.#effects = [];
    this.#touched = [];
    const batch = new SettlementBatch(change, { client: this.#worker.context.client, maxCompares });
    for (const run of this.#due) {
      if (change.if.length >= maxCompares || !batch.hasRoom()) break;
      if (run.yielding) continue;
      const rest = batch.takeFrom(run.claims);
      if (rest.length === run.claims.length && !run.isStale) {
        if (batch.hasRoom()) this.#due.delete(run);
        continue;
      }
      const isAbandoned = (claim: RunClaim): boolean => claim.state === 'abandoned';
      const abandoned = rest.filter(isAbandoned).map(({ listed }) => change.markLost(listed, true));
      const claims = abandoned.length > 0 ? rest.filter((claim) => !isAbandoned(claim)) : rest;
      const orphans = [...run.orphans, ...abandoned];
      change.expect(run.key, run.modRevision);
      change.rewrite(run.key, { by: run.by, stretches: [...stretchesOf(claims), ...orphans] });
      this.#effects.push((modRevision) => {
        Object.assign(run, { modRevision, claims, orphans, hasUnmarkedOrphans: false });
        if (claims.length === 0) run.onEmpty();
        this.#seenAt.set(run.key, modRevision);
        if (!claims.some(isDue)) this.#due.delete(run);
        if (claims.length + orphans.length === 0) this.#runs.delete(run.key);
      });
    }
    this.#effects.push(() => batch.settlements.forEach((each) => each.onApplied()));
    return batch;
  }

  /**
   * Takes the first jobs from the offers, and deletes those that have none.
   *
   * @returns what it took from each offer. The caller must add their guards, for which it leaves room.
   */
  addClaims(change: ListChange, wanted: Record<'jobs' | 'bytes' | 'maxCompares', number>): Offer[] {
    const parts: Offer[] = [];
    let { jobs } = wanted;
    let bytes = 0;
    let room = wanted.maxCompares - change.if.length - queueGuards;
    const maxKeys = this.#worker.ticketRequest.session.store.txnLimit.scale(2 * maxOffers);
    for (const offer of this.#usableOffers().slice(0, Math.max(1, maxKeys))) {
      const { content } = offer;
      const claimed: Stretch[] = [];
      const rest: Stretch[] = [];
      room--;
      for (const stretch of content.stretches) {
        if (stretch.group !== undefined && content.terms?.revision !== undefined) room--;
        if (room < 0 && bytes > 0) jobs = 0;
        const count = Math.min(jobs, stretch.count, fittingIn(wanted.bytes, bytes, stretch.bytes));
        if (count > 0) claimed.push(slice(stretch, 0, count));
        if (count < stretch.count) rest.push(slice(stretch, count));
        jobs = count < stretch.count ? 0 : jobs - count;
        bytes += count * stretch.bytes;
      }
      if (rest.length > 0 && claimed.length === 0) break;
      this.#shorten(change, offer, rest);
      const isLast = rest.length === 0 ? content.isLast : undefined;
      if (claimed.length > 0) parts.push({ stretches: claimed, terms: content.terms, isLast });
    }
    return parts;
  }

  /** Takes the suspects from the first offer that has jobs. */
  addDeferrals(change: ListChange, suspects: Suspects): void {
    const offer = this.#usableOffers().find(({ content }) => content.stretches.length > 0);
    if (!offer) return;
    const { rest, onApplied } = suspects.defer(change, offer.content);
    this.#shorten(change, offer, rest);
    this.#effects.push(onApplied);
  }

  /**
   * Records that a transaction was refused that had only claims. Unless an offer has changed, the limits have.
   *
   * @param found the worker's keys at that revision
   */
  onClaimRefused(found: ReadonlyMap<string, KeyValue>): void {
    if (this.#touched.some(({ key, modRevision }) => found.get(key)?.modRevision !== modRevision)) return;
    for (const offer of this.#touched) if (offer.content.stretches.length > 0) this.#outdated.add(offer);
  }

  /** Stores a new run. @param onClaimed called with its jobs if the transaction is applied */
  addRun(change: ListChange, run: Run & RunFacts, onClaimed: (claims: readonly RunClaim[]) => void): void {
    const { by, stretches } = run;
    const { context, keys, name: worker } = this.#worker;
    const key = firstUnused(this.#runs, (index) => keys.run(worker, index));
    change.expect(key, 0n);
    change.rewrite(key, { by, stretches });
    this.#effects.push((token) => {
      const own = this.#open(key, { token, by });
      own.counted = run.counted;
      own.onEmpty = run.onEmpty;
      for (const stretch of stretches)
        namesOf(stretch).forEach((name, offset) =>
          own.claims.push(new RunClaim(context, own, { stretch, offset, name })),
        );
      this.#seenAt.set(key, token);
      onClaimed(own.claims);
    });
  }

  onApplied(revision: bigint): void {
    for (const effect of this.#effects.splice(0)) effect(revision);
  }

  #usableOffers(): readonly Stored<Offer>[] {
    return [...this.offers.values()].filter((offer) => !this.#outdated.has(offer)).sort(byFirstJob);
  }

  #shorten(change: ListChange, offer: Stored<Offer>, stretches: readonly Stretch[]): void {
    const { key, modRevision, content } = offer;
    const left = { ...content, stretches };
    change.expect(key, modRevision);
    change.rewrite(key, left);
    this.#touched.push(offer);
    this.#effects.push((revision) => {
      this.#seenAt.set(key, revision);
      if (stretches.length > 0) this.offers.set(key, { key, modRevision: revision, content: left });
      else this.offers.delete(key);
    });
  }

  #open(key: string, { token, by }: Pick<ClaimedRun, 'token' | 'by'>): OwnRun {
    const run = new OwnRun(this.#worker, { key, token, by }, () => {
      if (this.#runs.get(key) === run) this.#due.add(run);
      this.#worker.wake();
    });
    this.#runs.set(key, run);
    return run;
  }

  /** Follows a cancel, a force-release or a recovery. A restore can also revive jobs that the worker has settled. */
  #observeRun(key: string, revision: bigint, kv: KeyValue | undefined): void {
    const known = this.#runs.get(key);
    if (kv?.modRevision === known?.modRevision) return;
    this.#worker.wake(); // its capacity may change
    const stored = kv && ifReadable(() => listIn<Run>(kv));
    const isSame = stored !== undefined && kv?.createRevision === known?.token;
    if (known && !isSame) {
      this.#runs.delete(key);
      this.#due.delete(known);
      known.lose();
    }
    if (!kv || !stored) return;
    const run = (isSame && known) || this.#open(key, { token: kv.createRevision, by: stored.by });
    run.follow(stored, kv.modRevision, revision);
  }
}

/** What a worker knows of a run that it has claimed, without storing it. */
interface RunFacts {
  /** The scopes whose rates count its jobs. */
  readonly counted: ReadonlySet<string>;
  /** Called when the worker holds none of its jobs any more. It must be idempotent. */
  readonly onEmpty: () => void;
}

/** A run as its worker last wrote or saw it. */
class OwnRun implements ClaimedRun {
  readonly keys: ListKeys;
  readonly key: string;
  readonly token: bigint;
  readonly by: JobRun;
  readonly isRegistered: Compare;
  readonly ticketRequest: TicketRequest;
  readonly ticketEntries: readonly TicketEntry[];
  readonly markDue: () => void;
  modRevision: bigint;
  counted: RunFacts['counted'] | undefined;
  onEmpty: RunFacts['onEmpty'] = () => {};
  /** The jobs that the worker holds, in the order of the run. */
  claims: RunClaim[] = [];
  /** The jobs that wait for recovery. */
  orphans: readonly Stretch[] = [];
  hasUnmarkedOrphans = false;
  /** Set while the worker leaves the run unchanged for an edit. See `entry-edits.ts`. */
  yielding: Timer | undefined;

  constructor(
    worker: Assignee,
    { key, token, by }: Pick<ClaimedRun, 'key' | 'token' | 'by'>,
    markDue: () => void,
  ) {
    const { keys, isRegistered, ticketRequest } = worker;
    this.keys = keys;
    this.key = key;
    this.token = token;
    this.modRevision = token;
    this.by = by;
    this.isRegistered = isRegistered;
    this.ticketRequest = ticketRequest;
    this.ticketEntries = ticketRequest.waitQueues.map((waitQueue) => ({
      waitQueue,
      key,
      initialState: unread,
      isFirst: true,
    }));
    this.markDue = markDue;
  }

  /** Whether the stored run lacks a mark. */
  get isStale(): boolean {
    return this.hasUnmarkedOrphans || this.claims.some(({ state }) => state === 'abandoned');
  }

  lose(): void {
    this.yielding?.cancel();
    this.onEmpty();
    for (const claim of this.claims) claim.lose();
  }

  /** Adopts what another process has stored. A write that changed nothing announces an edit. */
  follow({ stretches }: Run, modRevision: bigint, revision: bigint): void {
    const resume = (): void => {
      this.yielding?.cancel();
      this.yielding = undefined;
      this.markDue();
    };
    if (this.yielding) resume();
    if (summaryOf(stretches) === summaryOf([...stretchesOf(this.claims), ...this.orphans]))
      this.yielding = this.ticketRequest.session.options.runtime.setTimer(maxYieldMs, resume);
    const found = this.claims.map((claim) => {
      const offsets = stretches.map((each) => offsetOf(each, claim.name, claim.stretch.born));
      const index = offsets.findIndex((offset) => offset >= 0);
      return { claim, stretch: stretches[index], offset: offsets[index] ?? 0 };
    });
    const held = found.filter(({ stretch }) => stretch && !stretch.lost);
    const orphans = stretches.flatMap((stretch) => {
      const offsets = new Set(held.flatMap((each) => (each.stretch === stretch ? [each.offset] : [])));
      const unheld = Array.from({ length: stretch.count }, (_, i) => i).filter((i) => !offsets.has(i));
      return unheld.map((offset) => slice(stretch, offset, offset + 1));
    });
    this.modRevision = modRevision;
    this.claims = held.map(({ claim }) => claim);
    if (held.length === 0) this.onEmpty();
    this.hasUnmarkedOrphans = orphans.some(({ lost }) => !lost);
    this.orphans = orphans.map((each) => ({ ...each, lost: each.lost ?? true }));
    for (const { claim, stretch, offset } of found) claim.observe(stretch, offset, revision);
    if (this.hasUnmarkedOrphans) this.markDue();
  }
}

function isDue({ state, settlement }: RunClaim): boolean {
  return state !== 'held' || settlement?.isReady === true;
}

/** Returns what every edit or recovery of a run changes. */
function summaryOf(stretches: readonly Stretch[]): string {
  return [stretches, stretches.filter(({ cancel }) => cancel), stretches.filter(({ lost }) => lost)]
    .map(countOf)
    .join();
}

function byFirstJob({ content: a }: Stored<Offer>, { content: b }: Stored<Offer>): number {
  const [first] = a.stretches;
  const [second] = b.stretches;
  return first && second
    ? Number(!first.reservedBy) - Number(!second.reservedBy) || inOrder(first, second)
    : Number(first !== undefined) - Number(second !== undefined);
}

function stretchesOf(claims: readonly RunClaim[]): readonly Stretch[] {
  return spansOf(claims).map(([first, last]) => slice(first.stretch, first.offset, last.offset + 1));
}
