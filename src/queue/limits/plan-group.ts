import { toText } from '../../base/bytes.js';
import type { KeyValue } from '../../store/model/results.js';
import type { SlotAdmission } from '../model/records.js';
import type { WaitingJob } from '../model/search.js';
import {
  countOf,
  type GroupLimitState,
  hasObsoleteRate,
  hasRateKeys,
  isExhausted,
  type Starts,
} from './group-state.js';
import { type GroupLimits, isSameRate } from './limits.js';
import type { KeeperView } from './queue-limits.js';

/** A group at one revision. */
export interface GroupSnapshot {
  readonly name: string;
  readonly revision: bigint;
  readonly state: GroupLimitState;
  readonly limits: GroupLimits;
  /** The starts in `state` that are not known to have expired. */
  readonly starts: readonly Starts[];
  /** Set if this process is the limit keeper. */
  readonly keeper: KeeperView | undefined;
  /** The occupied slots, by index. */
  readonly slots: ReadonlyMap<number, { readonly id: string; readonly modRevision: bigint }>;
  /** The first jobs that are waiting for a slot, in order. */
  readonly waiting: readonly WaitingJob[];
  /** The ready jobs by key, if they were read. Any other job that has a slot keeps it. */
  readonly ready: readonly WaitingJob[];
}

export interface AdmittedJob {
  readonly job: WaitingJob;
  readonly slot: number;
  readonly admission: SlotAdmission;
}

export interface GroupPlan {
  /** The ready jobs that must yield their slots, in order. The rest of the plan applies only if there are none. */
  readonly demoted: readonly WaitingJob[];
  /** The jobs that get a slot, or keep theirs with a new admission. */
  readonly admitted: readonly AdmittedJob[];
  /** The limits allow no further job. */
  readonly isLimited: boolean;
}

export function slotsIn(kvs: readonly KeyValue[]): GroupSnapshot['slots'] {
  return new Map(
    kvs.map(({ key, value, modRevision }, i) => {
      const index = Number(/\/(\d+)$/.exec(toText(key))?.[1] ?? -1 - i);
      return [index, { id: toText(value), modRevision }];
    }),
  );
}

/** Decides which jobs of a group are ready: the first ones that its limits allow to start. Performs no I/O. */
export function planGroup(group: GroupSnapshot): GroupPlan {
  const { name, state, limits, slots, waiting } = group;
  const ready = new Set(group.ready);
  // A job that has started keeps its slot against any priority, as `strictGroupOrder` promises.
  const rank = (job: WaitingJob): number => job.lane.priority + (ready.has(job) && hasStarted(job) ? 10 : 0);
  const ordered = [...ready, ...waiting].sort((a, b) => rank(b) - rank(a));
  const capacity = capacityOf(group);
  const mustYield = (job: WaitingJob, position: number): boolean => {
    const { slot = Infinity } = job.record;
    return position >= capacity || slot >= limits.concurrency || slots.get(slot)?.id !== job.id;
  };
  const firstDemoted = ordered.findIndex((job, position) => ready.has(job) && mustYield(job, position));
  const demoted = firstDemoted < 0 ? [] : ordered.slice(firstDemoted).filter((job) => ready.has(job));

  const basis = {
    group: name,
    ...(state.overridesRevision > 0n && {
      overrides: { ...state.overrides, revision: String(state.overridesRevision) },
    }),
    ...(limits.rate && { rate: limits.rate }),
  };
  const admitted: AdmittedJob[] = [];
  let occupied = slots.size;
  let free = 0;
  for (const job of ordered.slice(0, capacity)) {
    if (ready.has(job) && isAdmitted(job, group)) continue;
    while (slots.has(free)) free++;
    let slot = job.record.slot ?? 0;
    if (!ready.has(job)) {
      slot = free;
      free++;
      occupied++;
    }
    admitted.push({ job, slot, admission: { ...basis, slots: Math.max(occupied, slot + 1) } });
  }
  return { demoted, admitted, isLimited: ordered.length >= capacity };
}

/** Checks whether the plan could change if the ready jobs were read. */
export function needsReadyJobs(group: GroupSnapshot, lowestPriority: number): boolean {
  const { state, limits, slots, waiting } = group;
  const capacity = capacityOf(group);
  const mayOvertake = ({ lane, modRevision }: WaitingJob): boolean =>
    lane.priority > lowestPriority && [...slots.values()].some((slot) => slot.modRevision <= modRevision);
  if (waiting.slice(capacity).some(mayOvertake)) return true;
  // The first job of an idle group has no reserved token, and needs one as soon as another job has one.
  return (
    limits.rate !== undefined && slots.size > 0 && !hasRateKeys(state) && capacity > 0 && waiting.length > 0
  );
}

/** Returns the slots and ids of the reserved tokens that count, because their jobs still have those slots. */
export function reservedTokensOf({ state, slots }: GroupSnapshot): readonly (readonly [number, string])[] {
  return [...slots].flatMap(([slot, { id }]) => (state.tokens.get(slot) === id ? [[slot, id] as const] : []));
}

/** Checks whether the keeper has tokens for a group that other processes may see as exhausted. */
export function returnsTokens({ state, starts, keeper }: GroupSnapshot): boolean {
  if (!keeper) return false;
  const rate = state.overrides.rate ?? keeper.groupRate;
  if (hasObsoleteRate(state, keeper.groupRate)) return true;
  return (
    rate !== undefined && countOf(starts, rate) < countOf(state.starts, rate) && isExhausted(state, rate)
  );
}

/** Returns the number of tokens for the ready and waiting jobs. */
export function freeTokens(group: GroupSnapshot): number {
  const {
    limits: { rate },
    starts,
  } = group;
  return rate
    ? rate.max - countOf(starts, rate) - countUnlessReady(group, reservedTokensOf(group))
    : Infinity;
}

/** Returns how many of the ready and waiting jobs may start. */
function capacityOf(group: GroupSnapshot): number {
  const { state, limits, slots } = group;
  if (state.pause) return 0;
  const holders = [...slots].map(([slot, { id }]) => [slot, id] as const);
  return Math.max(0, Math.min(limits.concurrency - countUnlessReady(group, holders), freeTokens(group)));
}

function countUnlessReady({ ready }: GroupSnapshot, holders: readonly (readonly [number, string])[]): number {
  const readySlots = new Map(ready.map(({ id, record }) => [id, record.slot]));
  return holders.filter(([slot, id]) => readySlots.get(id) !== slot).length;
}

function hasStarted({ record: { because } }: WaitingJob): boolean {
  return because !== undefined && because !== 'retried';
}

function isAdmitted({ id, record }: WaitingJob, { name, state, limits }: GroupSnapshot): boolean {
  const { admission, slot = 0 } = record;
  if (admission?.group !== name || !(admission.slots <= limits.concurrency)) return false;
  if ((admission.overrides?.revision ?? '0') !== String(state.overridesRevision)) return false;
  if (admission.rate && state.tokens.get(slot) !== id) return false;
  return !limits.rate || isSameRate(admission.rate, limits.rate);
}
