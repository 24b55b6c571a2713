import type { Rate } from '../../core/rate-tokens/rate.js';
import { type GroupLimits, groupLimitsOf } from '../limits/limits.js';
import type { Scope } from './limits-view.js';
import type { Stretch } from './stretch.js';
import type { Terms } from './terms.js';
import type { Offer, WorkerEntry } from './values.js';
import type { QueueView } from './view.js';

/** The jobs that the transaction of a plan also finishes. One that it returns still counts, or others would pass it. */
export interface Finishing {
  readonly finished: number;
  /** Their groups, once for each job. */
  readonly finishing: readonly string[];
}

/** Computes how many jobs the limits let one plan assign. Offers count as running and as started. */
export class Allowance {
  /** When a rate that holds jobs back may have room again. */
  freeAt: number;
  readonly #view: QueueView;
  readonly #now: number;
  readonly #running: number;
  readonly #offered: number;
  readonly #finishing: ReadonlyMap<string, readonly string[]>;

  constructor(view: QueueView, { now, finished, finishing }: Finishing & { readonly now: number }) {
    this.freeAt = view.limits.parkedUntil;
    this.#view = view;
    this.#now = now;
    this.#running = view.members.values().reduce((sum, { running }) => sum + running, -finished);
    this.#offered = view.members.values().reduce((sum, { offered }) => sum + offered, 0);
    this.#finishing = Map.groupBy(finishing, (group) => group);
  }

  /** Returns how many jobs the plan may assign in all, if this worker is to get the last. */
  ofQueue(entry: WorkerEntry): number {
    const { limits } = this.#view;
    const { concurrency, rate } = this.#queueLimits(entry);
    if (limits.queue.pause) return 0;
    return Math.min(concurrency - this.#running - this.#offered, this.#freeStarts(limits.queue, rate));
  }

  /** Returns the same for the jobs of a group that is not paused. */
  ofGroup(entry: WorkerEntry, group: string): number {
    const { limits, assignedByGroup } = this.#view;
    const { concurrency, rate } = this.#groupLimits(entry, group);
    const finishing = this.#finishing.get(group)?.length ?? 0;
    const room = concurrency + finishing - (assignedByGroup.get(group) ?? 0);
    return Math.min(room, this.#freeStarts(limits.scope(group), rate));
  }

  /** Returns the limit of the queue that allows this worker no job, even if all offers are taken back. */
  reachedBy(entry: WorkerEntry): Offer['reached'] {
    const { limits } = this.#view;
    const { concurrency, rate } = this.#queueLimits(entry);
    if (limits.queue.pause) return 'pause';
    if (this.#running >= concurrency) return concurrency;
    return rate && limits.queue.usage(rate, this.#now).count >= rate.max ? 'rate' : undefined;
  }

  /** Returns undefined if no limit needs the claim's attention. */
  termsOf(entry: WorkerEntry, stretches: readonly Stretch[]): Terms | undefined {
    const { limits } = this.#view;
    const { revision } = limits.queue;
    if (!entry.limits && !limits.hasKeys) return undefined;
    const { concurrency, rate } = this.#queueLimits(entry);
    const groups = [...new Set(stretches.flatMap(({ group }) => group ?? []))]
      .map((group) => {
        const { rate: ofGroup } = this.#groupLimits(entry, group);
        return [group, limits.scope(group)?.revision ?? 0, ofGroup?.perMs ?? 0] as const;
      })
      .filter(([, overrides, perMs]) => overrides + perMs > 0);
    return {
      revision: revision || undefined,
      isLimited: concurrency < Infinity || undefined,
      perMs: rate?.perMs,
      groups: groups.length > 0 ? groups : undefined,
    };
  }

  #queueLimits({ limits }: WorkerEntry): GroupLimits {
    const { concurrency = limits?.maxRunning ?? Infinity, rate = limits?.rate } =
      this.#view.limits.queue.overrides;
    return { concurrency, rate };
  }

  /** While workers disagree, each keeps to its own `max` only if starts count for the longest of their windows. */
  #groupLimits({ groupConcurrency, limits: own }: WorkerEntry, group: string): GroupLimits {
    const { limits } = this.#view;
    const groupRate = own?.groupRate && { max: own.groupRate.max, perMs: limits.groupWindowMs };
    const defaults = { groupConcurrency, groupRate, strictGroupOrder: own?.strictGroupOrder === true };
    return groupLimitsOf(defaults, limits.scope(group)?.overrides);
  }

  #freeStarts(scope: Scope | undefined, rate: Rate | undefined): number {
    if (!rate || !scope) return rate?.max ?? Infinity;
    const { count, until } = scope.usage(rate, this.#now);
    const free = rate.max - count - scope.reserved;
    if (free <= 0) this.freeAt = Math.min(this.freeAt, until);
    return free;
  }
}

/** Returns a key that is the same for workers that have the same default limits. */
export function limitsKeyOf({ groupConcurrency, limits }: WorkerEntry): string | number {
  return limits ? JSON.stringify([groupConcurrency, limits]) : groupConcurrency;
}

/** Checks whether the defaults of one worker let it start every job that another may start. */
export function isAsLoose(entry: WorkerEntry, other: WorkerEntry): boolean {
  return entry.limits
    ? limitsKeyOf(entry) === limitsKeyOf(other)
    : entry.groupConcurrency >= other.groupConcurrency;
}
