import type { ClientContext } from '../../core/context/client-context.js';
import { remove } from '../../store/model/operations.js';
import { type PreparedNextJob, requestBytes } from '../enqueue/next-job.js';
import type { PauseWrite } from '../limits/pause.js';
import type { PreparedJob } from '../model/prepared-job.js';
import type { Finishing } from './allowance.js';
import { forgetOps, ListChange } from './change.js';
import type { RunClaim } from './claim.js';
import { ListIntake } from './intake.js';
import { positionsFor } from './positions.js';
import type { RunSettlement } from './settlement.js';
import { scopesOf } from './terms.js';
import type { Refund } from './values.js';

/** The most jobs that one transaction settles, apart from those that it only deletes. Each may need a new position. */
const maxWrittenJobs = 200;
/** Leaves room in the request for the rest. The first settlement may be larger, and then goes alone. */
const maxSettledBytes = 256 * 1024;
/** The most operations of those jobs. */
const maxOps = 4 * maxWrittenJobs;

/** The part of a transaction that rewrites runs. */
export interface Settling extends Finishing {
  readonly settlements: readonly RunSettlement[];
  /** The number of jobs that leave the runs. */
  readonly leaving: number;
  /** The starts that the jobs leave unused. */
  readonly refunds: readonly Refund[];
  /** The pauses that postponed jobs request. No job may be claimed beside them. */
  readonly pauses: readonly PauseWrite[];
  /** The transaction must have nothing else. */
  readonly isAlone: boolean;
}

/** The settlements of one transaction. */
export class SettlementBatch implements Settling {
  readonly settlements: RunSettlement[] = [];
  readonly finishing: string[] = [];
  readonly refunds: Refund[] = [];
  readonly pauses: PauseWrite[] = [];
  leaving = 0;
  finished = 0;
  isAlone = false;
  #isFull = false;
  readonly #change: ListChange;
  readonly #client: ClientContext;
  readonly #maxCompares: number;
  readonly #nextPosition: () => string;
  /** What the transaction does with each chosen id, by the key of its body. It may write a key only once. */
  readonly #uses = new Map<string, 'settle' | 'enqueue' | 'reuseId'>();
  #written = 0;
  #bytes = 0;

  constructor(change: ListChange, { client, maxCompares }: { client: ClientContext; maxCompares: number }) {
    this.#change = change;
    this.#client = client;
    this.#maxCompares = maxCompares;
    this.#nextPosition = positionsFor(client);
  }

  hasRoom(): boolean {
    return !this.#isFull;
  }

  /** Settles the claims that are due, as far as they fit. @returns the other claims */
  takeFrom(claims: readonly RunClaim[]): RunClaim[] {
    const change = this.#change;
    const rest: RunClaim[] = [];
    const deleted: RunClaim[] = [];
    for (const claim of claims) {
      const { settlement, state } = claim;
      if (this.#isFull || (state !== 'gone' && !settlement?.isReady)) rest.push(claim);
      else if (state === 'gone') change.add(...forgetOps(change.keys, claim));
      else if (!settlement || !this.#add(settlement, claim)) rest.push(claim);
      else if (settlement.onlyDeletes) deleted.push(claim);
      if (rest.at(-1) !== claim) this.#onLeaving(claim);
    }
    for (const [first, last] of spansOf(deleted))
      change.add(remove(change.keys.bodies(first.name, last.name)));
    this.#isFull ||= change.size > maxOps;
    return rest;
  }

  #onLeaving({ stretch: { group }, state, settlement, hasStarted, run }: RunClaim): void {
    this.leaving++;
    const finishes = state === 'gone' || settlement?.finishes;
    if (finishes) this.finished++;
    if (finishes && group !== undefined) this.finishing.push(group);
    if (settlement?.pause) this.pauses.push(settlement.pause);
    if (hasStarted) return;
    for (const scope of scopesOf(group))
      if (run.counted?.has(scope)) this.refunds.push([scope, Number(run.token)]);
  }

  #add(settlement: RunSettlement, { id }: RunClaim): boolean {
    const change = this.#change;
    const { next } = settlement;
    let isLarge = false;
    let own: ListChange | undefined;
    if (!settlement.onlyDeletes) {
      own = new ListChange(change.keys);
      settlement.addTo(own, this.#nextPosition);
      this.#bytes += own.bytes + requestBytes(next);
      isLarge = this.#bytes > maxSettledBytes;
    }
    const key = own && change.keys.layout.job(id);
    const hasConflict =
      (key !== undefined && this.#uses.has(key)) || next.some((each) => this.#conflicts(each));
    this.#isFull = isLarge || hasConflict || settlement.mustGoAlone;
    if (this.#isFull && this.settlements.length > 0) return false;
    this.isAlone = this.#isFull;
    this.settlements.push(settlement);
    change.isSettlement = true;
    if (!own || key === undefined) return true;
    change.include(own);
    this.#uses.set(key, 'settle');
    for (const each of next) this.#enqueue(each);
    this.#written++;
    this.#isFull ||=
      this.#written === maxWrittenJobs || change.size > maxOps || change.if.length >= this.#maxCompares;
    return true;
  }

  #conflicts({ context, job }: PreparedNextJob): boolean {
    const use = useOf(job);
    return (this.#uses.get(context.layout.job(job.id)) ?? use) !== use;
  }

  /** Skips a job whose id an earlier settlement enqueues, because it would find that id taken. */
  #enqueue({ context: { layout }, job }: PreparedNextJob): void {
    const change = this.#change;
    const key = layout.job(job.id);
    if (this.#uses.has(key)) return;
    this.#uses.set(key, useOf(job));
    change.intake ??= new ListIntake(this.#client);
    change.add(change.intake.enqueue(layout, job));
  }
}

function useOf({ reusesId }: PreparedJob): 'enqueue' | 'reuseId' {
  return reusesId ? 'reuseId' : 'enqueue';
}

/** Returns the first and last claim of each sequence of consecutive jobs. */
export function spansOf(claims: readonly RunClaim[]): readonly (readonly [RunClaim, RunClaim])[] {
  const spans: [RunClaim, RunClaim][] = [];
  for (const claim of claims) {
    const span = spans.at(-1);
    if (span?.[1].stretch === claim.stretch && span[1].offset + 1 === claim.offset) span[1] = claim;
    else spans.push([claim, claim]);
  }
  return spans;
}
