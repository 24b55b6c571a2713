/**
 * Compacts an etcd that nobody else compacts, before its history fills the quota. A compaction affects every client
 * of the cluster, so this is a last resort.
 *
 * All clients share one plan, which they change by compare-and-swap:
 *
 * 1. A client records the current revision as a checkpoint, with a limit halfway between the size in use and the
 *    quota.
 * 2. Beyond that limit, a client drops the older half of the history, but nothing after the checkpoint. What remains
 *    took as long to write as the rest of the quota would take to fill, so no clocks are needed.
 * 3. If that frees too little, because the older revisions were small, further growth repeats it. Reaching the
 *    checkpoint starts a new plan, and so does a size that has fallen.
 *
 * If live data fills etcd, a compaction frees nothing, and none follows until half of the remaining space is used. It
 * cannot stop permanently, because a backlog that was deleted looks the same until the next compaction.
 *
 * The plan names a compaction before it runs, so a history that starts anywhere else proves that someone else compacts.
 */
import { toText } from '../base/bytes.js';
import { isConclaveError } from '../base/errors.js';
import { compactionKey } from '../base/keys.js';
import { compare, get, put, txn } from './model/operations.js';
import type { Caller } from './request/caller.js';

/** The stored plan. JSON has its revisions as decimal strings. */
interface Plan {
  /** The start of the history until the latest compaction has run. */
  readonly from: bigint;
  /** The start of the history after that. 1n if there has been none. */
  readonly to: bigint;
  /** No compaction goes beyond this revision. */
  readonly checkpoint: bigint;
  /** The size in use when the plan was written. */
  readonly inUseBytes: number;
  /** The size in use beyond which the next compaction runs. */
  readonly limitBytes: number;
}

type Revisions = 'from' | 'to' | 'checkpoint';

export interface Space {
  readonly inUseBytes: number;
  readonly quotaBytes: number;
}

/** What a step did. `foreign` means that someone else compacts, and a revision that it compacted up to there. */
export type CompactionStep = 'waiting' | 'foreign' | bigint;

/** Keeps the fluctuations of the size from rewriting the plan. */
const minFall = 0.05;

export class Compactor {
  readonly #caller: Caller;
  /** The target of the latest compaction that is known not to be pending. */
  #checkedTarget: bigint | undefined;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /** Advances the plan. It costs one read unless the plan is new or something is due. @throws the error of any request */
  async step(space: Space): Promise<CompactionStep> {
    const { kvs, header } = await this.#caller.call('get', get(compactionKey));
    const [stored] = kvs;
    const plan = stored && decodePlan(stored.value);
    const next = nextPlan(plan, space, header.revision);
    if (plan && (next || plan.to !== this.#checkedTarget)) {
      // The plan has already raised the limit, so an interrupted compaction must not wait until the next is due.
      const wasInterrupted = plan.from !== plan.to && (await this.#startsAt(plan.from));
      if (wasInterrupted) return this.#compact(plan.to);
      this.#checkedTarget = plan.to;
    }
    if (!next) return 'waiting';

    const { to } = plan ?? next;
    if (!(await this.#startsAt(to))) return 'foreign';
    const isUnchanged = compare.modRevision(compactionKey, '=', stored?.modRevision ?? 0n);
    const write = txn({ if: [isUnchanged], then: [put(compactionKey, encodePlan(next))] });
    const { succeeded } = await this.#caller.call('txn', write);
    return succeeded && next.to > to ? this.#compact(next.to) : 'waiting';
  }

  /** Checks whether etcd still has this revision. @param key any key that the user may read */
  async isRetained(revision: bigint, key: string = compactionKey): Promise<boolean> {
    try {
      await this.#caller.call('get', get(key, { revision, countOnly: true }));
      return true;
    } catch (error) {
      if (isConclaveError(error, 'COMPACTED')) return false;
      throw error;
    }
  }

  async #startsAt(revision: bigint): Promise<boolean> {
    return (await this.isRetained(revision)) && (revision === 1n || !(await this.isRetained(revision - 1n)));
  }

  async #compact(revision: bigint): Promise<bigint> {
    await this.#caller.call('compact', { revision, physical: false });
    return revision;
  }
}

/** Returns undefined if nothing is due. */
function nextPlan(plan: Plan | undefined, space: Space, revision: bigint): Plan | undefined {
  const { inUseBytes, quotaBytes } = space;
  const restart = { checkpoint: revision, inUseBytes, limitBytes: Math.round((inUseBytes + quotaBytes) / 2) };
  if (!plan) return { from: 1n, to: 1n, ...restart };
  const hasFallen = inUseBytes < plan.inUseBytes - minFall * quotaBytes;
  const hasRoom = inUseBytes <= quotaBytes / 2 || restart.limitBytes < plan.limitBytes;
  if (hasFallen && hasRoom) return { ...plan, ...restart };
  if (inUseBytes <= Math.max(plan.limitBytes, quotaBytes / 2)) return undefined;
  const middle = (plan.to + revision) / 2n;
  if (middle >= plan.checkpoint) return { from: plan.to, to: plan.checkpoint, ...restart };
  // etcd frees the space gradually. Without the margin, other clients would halve the history again meanwhile.
  const limitBytes = Math.round(inUseBytes + (quotaBytes - inUseBytes) / 20);
  return { from: plan.to, to: middle, checkpoint: plan.checkpoint, inUseBytes, limitBytes };
}

function encodePlan(plan: Plan): string {
  return JSON.stringify(plan, (_, value: unknown) => (typeof value === 'bigint' ? String(value) : value));
}

/** Returns undefined for a value that another application wrote. */
function decodePlan(value: Uint8Array): Plan | undefined {
  try {
    const plan = JSON.parse(toText(value)) as Omit<Plan, Revisions> & Record<Revisions, string>;
    return { ...plan, from: BigInt(plan.from), to: BigInt(plan.to), checkpoint: BigInt(plan.checkpoint) };
  } catch {
    return undefined;
  }
}

/** Returns the revision up to which Conclave last compacted, given the value of `compactionKey`. */
export function lastCompactionIn(value: Uint8Array): bigint | undefined {
  return decodePlan(value)?.to;
}
