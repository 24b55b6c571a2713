import type { Timer } from '../../base/runtime.js';
import { type GetOp, put } from '../../store/model/operations.js';
import { pauseOps } from '../limits/pause.js';
import { isolationPollMs } from '../worker/isolation.js';
import type { Assignee, Assignments } from './assignments.js';
import { bodyReads } from './bodies.js';
import type { Calls } from './calls.js';
import type { ListChange } from './change.js';
import type { RunClaim } from './claim.js';
import type { Dispatcher } from './dispatcher.js';
import { maxJobsPerList } from './planner.js';
import type { Settling } from './settlement-batch.js';
import { countOf } from './stretch.js';
import { Suspects } from './suspects.js';
import { type Counted, countedIn, guardsOf, queueGuards } from './terms.js';
import { encodeValue, type Offer, type WorkerSettings } from './values.js';

/** Every etcd member loads the bodies of a claim while writes wait. */
const maxClaimBytes = 512 * 1024;

/** The part of a worker's transaction that takes jobs. */
export interface Claiming extends Omit<Taken, 'parts'> {
  /** The number of jobs. */
  readonly count: number;
  /** The reads of their bodies. */
  readonly reads: readonly GetOp[];
  /** What it takes from the last of its offers. */
  readonly last: Offer | undefined;
  /** Stops counting the jobs as running. The caller must call it unless the transaction is applied. */
  readonly untrack: () => void;
  /** Set once the transaction is applied. */
  claims: readonly RunClaim[];
}

interface Taken {
  /** What the transaction takes from each offer, and from its own plan. */
  readonly parts: readonly Offer[];
  readonly hasPlan: boolean;
  /** Only the claims have comparisons. */
  readonly hasOnlyClaims: boolean;
}

interface Circumstances {
  /** The most comparisons of the whole transaction. */
  readonly budget: number;
  readonly dispatcher: Dispatcher | undefined;
  readonly wasRefused: boolean;
}

const nothing: Taken = { parts: [], hasPlan: false, hasOnlyClaims: false };

/** Adds to a worker's settlements what its calls may claim, its plan, and the writes that limits need. */
export class ListClaimer {
  readonly #worker: Assignee;
  readonly #settings: WorkerSettings;
  readonly #calls: Calls;
  readonly #assignments: Assignments;
  readonly #suspects: Suspects;
  /** Runs while a suspect keeps the runners from getting jobs. */
  #timer: Timer | undefined;
  /** The number of the latest note. */
  #notes = 0;

  constructor(
    worker: Assignee,
    { settings, calls, assignments }: { settings: WorkerSettings; calls: Calls; assignments: Assignments },
  ) {
    this.#worker = worker;
    this.#settings = settings;
    this.#calls = calls;
    this.#assignments = assignments;
    this.#suspects = new Suspects(worker.context, settings);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  addTo(change: ListChange, settling: Settling, circumstances: Circumstances): Claiming {
    const {
      keys,
      ticketRequest: { session },
    } = this.#worker;
    const { holder, runtime } = session.options;
    const { parts, hasPlan, hasOnlyClaims } = settling.isAlone
      ? nothing
      : this.#take(change, settling, circumstances);
    const stretches = parts.flatMap((part) => part.stretches);
    const starts = parts.flatMap(countedIn);
    change.if.push(...guardsOf(keys.layout, parts));
    this.#addLimits(change, settling, starts);
    let stopCounting = stretches.length > 0 ? this.#suspects.track(stretches) : undefined;
    const untrack = (): void => {
      stopCounting?.();
      stopCounting = undefined;
    };
    const reads = bodyReads(keys, stretches);
    const claiming: Claiming = {
      count: countOf(stretches),
      reads,
      last: parts.at(-1),
      hasPlan,
      hasOnlyClaims,
      untrack,
      claims: [],
    };
    if (stretches.length === 0) return claiming;
    const by = { holder, session: session.id, since: runtime.wallNow(), ...this.#settings };
    const counted = new Set(starts.map(([scope]) => scope));
    this.#assignments.addRun(change, { by, stretches, counted, onEmpty: untrack }, (claims) => {
      claiming.claims = claims;
    });
    return claiming;
  }

  #take(change: ListChange, settling: Settling, { budget, dispatcher, wasRefused }: Circumstances): Taken {
    const assignments = this.#assignments;
    const calls = this.#calls;
    const isRecall = !wasRefused && this.#suspects.recall(change, this.#worker.name);
    const { offered } = assignments;
    const { count, blocksRunners, isExclusive, mustDefer } = this.#suspects.screen(offered, calls.counts);
    this.#blockRunners(blocksRunners);
    if (isRecall || settling.pauses.length > 0 || (wasRefused && settling.leaving > 0)) return nothing;
    if (mustDefer) {
      assignments.addDeferrals(change, this.#suspects);
      return nothing;
    }
    const before = change.size;
    const wanted = { jobs: Math.min(count, maxJobsPerList), bytes: maxClaimBytes, maxCompares: budget - 1 };
    const parts = assignments.addClaims(change, wanted);
    if (wasRefused || !dispatcher) return { parts, hasPlan: false, hasOnlyClaims: before === 0 };
    const claimed = countOf(parts.flatMap(({ stretches }) => stretches));
    const servable = isExclusive ? 0 : calls.countServable(maxJobsPerList, dispatcher.freeSlots);
    const guards = Math.max(queueGuards, guardsOf(change.keys.layout, parts).length);
    const maxCompares = budget - change.if.length - guards - 1;
    const plan =
      maxCompares < 1
        ? undefined
        : dispatcher.decide({
            jobs: Math.max(0, servable - claimed),
            bytes: claimed > 0 ? 0 : maxClaimBytes,
            finished: settling.finished,
            finishing: settling.finishing,
            isClaiming: change.size > before,
            offered: countOf(offered),
            maxCompares,
          });
    if (plan?.change) change.include(plan.change);
    if (plan?.own.stretches.length) parts.push(plan.own);
    return { parts, hasPlan: plan !== undefined, hasOnlyClaims: !plan && before === 0 };
  }

  #blockRunners(isBlocked: boolean): void {
    this.#calls.blocksRunners = isBlocked;
    if (!isBlocked || this.#timer) return;
    const recheck = (): void => {
      this.#timer = undefined;
      this.#worker.wake();
    };
    this.#timer = this.#worker.context.client.runtime.setTimer(isolationPollMs, recheck, {
      background: true,
    });
  }

  /** Adds the pauses of the settlements, and the note that rates need. */
  #addLimits(change: ListChange, { pauses, refunds }: Settling, starts: readonly Counted[]): void {
    const { context, keys, name } = this.#worker;
    if (pauses.length > 0) {
      change.add(...pauseOps(keys.layout, pauses));
      change.isArrival = true;
    }
    if (starts.length + refunds.length === 0) return;
    this.#notes++;
    const note = { at: context.client.runtime.wallNow(), starts, refunds };
    change.change(put(keys.note(name, this.#notes), encodeValue(note)));
  }
}
