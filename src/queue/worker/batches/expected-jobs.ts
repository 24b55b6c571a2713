import type { Runtime } from '../../../base/runtime.js';
import type { Delivery } from '../delivery.js';
import type { ClaimListener, ClaimReport, Runner } from '../receive-call.js';

/**
 * How long to wait for the next claim, in round trips. That covers acquiring a token, a permit or a group slot
 * that is free, so a longer silence means that a limit is reached.
 */
const claimGapRoundTrips = 8;
const minClaimGapMs = 10;

/** Predicts whether more jobs are about to join the batch that is filling. No guarantee depends on it. */
export class ExpectedJobs implements ClaimListener {
  readonly #runtime: Runtime;
  readonly #onChange: () => void;
  /** The receives whose job is claimed, and is being read or validated. */
  readonly #arriving = new Set<Runner>();
  /** The groups whose slots were freed by a recent batch, and whose next job has not arrived. */
  readonly #groups = new Set<string>();
  /** The time until which the next jobs of `#groups` are expected. */
  #groupsUntil = -Infinity;
  /** The time until which more of the jobs that were already waiting are expected. */
  #backlogUntil = -Infinity;
  /** The revision of the batch's first claim. Jobs that become ready later are no reason to wait. */
  #firstRevision: bigint | undefined;
  /** How long to wait for the next claim. */
  #claimGapMs = minClaimGapMs;
  /** The duration of the longest validation that has missed its batch. */
  #missedMs = 0;

  /** @param onChange called when `until` may have decreased although no job has arrived */
  constructor(runtime: Runtime, onChange: () => void) {
    this.#runtime = runtime;
    this.#onChange = onChange;
  }

  /** The time until which another job is expected. */
  get until(): number {
    if (this.#arriving.size > 0) return Infinity;
    return Math.max(this.#backlogUntil, this.#groups.size > 0 ? this.#groupsUntil : -Infinity);
  }

  /**
   * How long the validations in progress are worth waiting for. A job that misses its batch returns to the front
   * of the queue, so with a fixed limit it would delay and miss every later batch too.
   */
  get validationMs(): number {
    return this.#arriving.size > 0 ? 2 * this.#missedMs : 0;
  }

  claimed(runner: Runner, { revision, readyRevision, roundTripMs, mayLeaveJobs }: ClaimReport): void {
    const now = this.#runtime.now();
    this.#firstRevision ??= revision;
    const wasWaiting = readyRevision < this.#firstRevision;
    const expectsGroups = this.#groups.size > 0 && now < this.#groupsUntil;
    if (wasWaiting || expectsGroups) this.#arriving.add(runner);
    this.#claimGapMs = Math.max(minClaimGapMs, claimGapRoundTrips * roundTripMs);
    const hasBacklog = mayLeaveJobs && wasWaiting;
    this.#backlogUntil = hasBacklog ? now + this.#claimGapMs : -Infinity;
  }

  dropped(runner: Runner): void {
    this.#arriving.delete(runner);
    this.#onChange();
  }

  missed(tookMs: number): void {
    this.#missedMs = Math.max(this.#missedMs, tookMs);
  }

  idle(): void {
    this.#backlogUntil = -Infinity;
    this.#onChange();
  }

  arrived(runner: Runner, { job }: Delivery): void {
    this.#arriving.delete(runner);
    if (job.body.group !== undefined) this.#groups.delete(job.body.group);
  }

  /** Forgets the first claim if all of its jobs were rejected or returned. */
  batchEmpty(): void {
    if (this.#arriving.size === 0) this.#firstRevision = undefined;
  }

  batchStarted(): void {
    this.#arriving.clear(); // a validation that hangs delays only one batch
    this.#groups.clear();
    this.#firstRevision = undefined;
  }

  batchHandled(deliveries: readonly Delivery[]): void {
    for (const { job } of deliveries) if (job.body.group !== undefined) this.#groups.add(job.body.group);
    this.#groupsUntil = this.#runtime.now() + this.#claimGapMs;
  }
}
