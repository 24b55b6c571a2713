import { compare, get, prefix, put } from '../../store/model/operations.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { reservedToken, spentToken } from '../limits/group-state.js';
import { type GroupDefaults, groupLimitsOf, isSameRate } from '../limits/limits.js';
import { QueueLimits } from '../limits/queue-limits.js';
import { type Move, noMove } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { ifReadable } from '../model/if-readable.js';
import { bodyIn } from '../model/records.js';
import type { WaitingJob } from '../model/search.js';

/** Makes a group's ready jobs, which include those at these keys, conform to its limits. */
export type RecheckGroup = (group: string, keys: readonly string[], signal: AbortSignal) => Promise<void>;

/**
 * Applies the limits of groups to claims. The process that gave a job its slot recorded the limits that it applied,
 * so a claim needs no read, and only compares that they are still current.
 */
export class Admissions {
  readonly #context: QueueContext;
  readonly #defaults: GroupDefaults;
  readonly #recheckGroup: RecheckGroup;
  /** The mod revisions of jobs that the latest claim did not get. If one is still ready, its limits changed. */
  #missed = new Map<string, bigint>();
  /** The mod revisions of jobs that have a slot, but no readable body that names a group. */
  #ungrouped = new Map<string, bigint>();

  constructor(context: QueueContext, defaults: GroupDefaults, recheckGroup: RecheckGroup) {
    this.#context = context;
    this.#defaults = defaults;
    this.#recheckGroup = recheckGroup;
  }

  /** Returns the leading jobs that need no `recheck`, each with what its claim must add. */
  screen(jobs: readonly WaitingJob[]): ReadonlyMap<WaitingJob, Move> {
    const moves = new Map<WaitingJob, Move>();
    for (const job of jobs) {
      const move = this.#moveFor(job);
      if (!move) break;
      moves.set(job, move);
    }
    return moves;
  }

  /** @param jobs those whose claim depended on their group's limits */
  recordTried(jobs: readonly WaitingJob[]): void {
    this.#missed = revisionsByKey(jobs);
  }

  /** Renews the admissions that are missing or outdated, or returns their jobs to their groups. */
  async recheck(candidates: readonly WaitingJob[], signal: AbortSignal): Promise<void> {
    const { client, layout } = this.#context;
    const jobs = candidates.filter((job) => !this.#moveFor(job));
    const reads = jobs.map(({ key }) => [get(layout.relatedTo(key).body)]);
    const bodies = await new ReadPacer(client.store).readAll(reads, { signal });
    const groups = jobs.map((_, i) => ifReadable(() => bodyIn(bodies[i]?.kvs[0])?.group));
    const recheck = async (group: string | undefined): Promise<void> => {
      const members = jobs.filter((_, i) => groups[i] === group);
      const keys = members.map(({ key }) => key);
      if (group === undefined) this.#ungrouped = revisionsByKey(members);
      else await this.#recheckGroup(group, keys, signal);
    };
    await Promise.all([...new Set(groups)].map(recheck));
    this.#missed.clear();
  }

  #moveFor({ id, key, modRevision, record: { slot, admission } }: WaitingJob): Move | undefined {
    if (slot === undefined || this.#ungrouped.get(key) === modRevision) return noMove;
    if (this.#missed.get(key) === modRevision) return undefined;
    const { client, layout } = this.#context;
    const { concurrency, rate } = groupLimitsOf(this.#defaults, admission?.overrides);
    if ((admission?.slots ?? slot + 1) > concurrency) return undefined;
    if (!rate && !admission?.overrides && !QueueLimits.of(this.#context).key) return noMove;
    if (!admission) return undefined;

    const { group, overrides } = admission;
    const isCurrent = [
      compare.modRevision(layout.overridesOf(group), '=', BigInt(overrides?.revision ?? 0)),
      compare.createRevision(layout.pauseOf(group), '=', 0n),
    ];
    if (!rate) return { if: isCurrent, then: [] };

    const token = layout.tokenOf(group, slot);
    const spend = put(token, spentToken(client.runtime.wallNow(), this.#defaults.groupRate));
    if (isSameRate(admission.rate, rate))
      return { if: [...isCurrent, compare.value(token, '=', reservedToken(id))], then: [spend] };
    // A group without recent starts has a token for its first job, even if the producer knew of no rate.
    if (slot !== 0 || overrides || admission.rate) return undefined;
    return { if: [compare.createRevision(prefix(layout.limitsOf(group)), '=', 0n)], then: [spend] };
  }
}

function revisionsByKey(jobs: readonly WaitingJob[]): Map<string, bigint> {
  return new Map(jobs.map(({ key, modRevision }) => [key, modRevision]));
}
