import { ConflictError, isConclaveError } from '../base/errors.js';
import { sleep } from '../base/runtime.js';
import type { ClientContext } from '../hold/client-context.js';
import { type TicketSpec, ticketSpec } from '../line/ticket-spec.js';
import type { Hold } from '../hold/hold.js';
import type { LineState } from '../line/line.js';
import { type RangeState, readRange } from '../store/read/mirror.js';
import { noOlderTicket, type Rule } from '../line/rules.js';
import { contentOf } from '../line/ticket-value.js';
import { compare, put } from '../store/model/operations.js';
import { fastBackoff, retry } from '../store/request/retry.js';
import { assign } from './assignment.js';
import { encodePlan, readPlan } from './plan.js';
import type { ShardsLayout } from './shards-layout.js';

/** The minimum interval between plans, because a deploy changes many members in quick succession. */
const minIntervalMs = 100;

/** Thrown when a client specifies a different number of shards than the leader. */
export class ShardCountMismatchError extends ConflictError {}

/**
 * Returns the rule that makes the oldest candidate the planner, and rejects a candidate whose number of
 * shards differs from the oldest candidate's.
 */
export function oldestWithSameCount({ shards, title }: Pick<ShardsLayout, 'shards' | 'title'>): Rule {
  return (older, mine) => {
    // Compare only with the leader's shard count, because the candidates between the leader and this one may
    // be about to be rejected too.
    const other = older[0] && contentOf(older[0])?.parties;
    if (other !== undefined && other !== shards) {
      throw new ShardCountMismatchError(
        `${title}: this client specifies ${shards} shards, but the running members use ${other}. Use the same number in every client`,
      );
    }
    return noOlderTicket(older, mine);
  };
}

/**
 * Returns the ticket spec for a member that accepts shards. The member with the oldest ticket is the planner.
 *
 * @param id the member id
 */
export function candidateSpec(layout: ShardsLayout, id: string): TicketSpec {
  return ticketSpec(oldestWithSameCount(layout), { value: id, parties: layout.shards });
}

/** Assigns shards to members for as long as this process is the leader. */
export async function plan(
  connection: ClientContext,
  layout: ShardsLayout,
  { signal, guard }: PlannerHold,
): Promise<void> {
  const { candidates, shards } = layout;
  const { revision, kvs } = await readRange(connection.store, candidates.range, { signal });
  let state = candidates.stateOf(revision, kvs);
  while (true) {
    const members = membersIn(state, shards);
    await writePlan(connection, layout, members, { signal, guard });
    await sleep(connection.runtime, minIntervalMs, { signal });
    const hasChanged = (now: LineState): boolean => {
      if (JSON.stringify(membersIn(now, shards)) === JSON.stringify(members)) return false;
      state = now;
      return true;
    };
    await connection.views.view(candidates).until(state, hasChanged, signal);
  }
}

type PlannerHold = Pick<Hold, 'signal' | 'guard'>;

/**
 * Writes a new plan if the member list requires one. The transaction succeeds only if the previous plan is
 * unchanged and the planner's ticket still exists, so a delayed duplicate request has no effect. Safety does
 * not depend on plans, because a shard is owned by the holder of its mutex.
 */
async function writePlan(
  { store, runtime }: ClientContext,
  { planKey, shards }: ShardsLayout,
  members: readonly string[],
  { signal, guard }: PlannerHold,
): Promise<void> {
  const attempt = async (): Promise<void> => {
    const { kvs } = await store.get(planKey, { signal });
    const before = readPlan(kvs[0], shards);
    const text = encodePlan(assign(shards, before, members));
    if (before.length > 0 && text === encodePlan(before)) return;
    const { succeeded } = await store.txn(
      {
        if: [...guard(), compare.modRevision(planKey, '=', kvs[0]?.modRevision ?? 0n)],
        then: [put(planKey, text)],
      },
      { signal },
    );
    if (!succeeded) throw planConflict;
    runtime.probe('shards.planned');
  };
  await retry(runtime, attempt, {
    signal,
    backoff: fastBackoff,
    shouldRetry: (error) => !signal.aborted && (error === planConflict || isRetryable(error)),
  });
}

/**
 * Signals that another process has written a plan or become the leader. In the second case, the signal aborts
 * shortly.
 */
const planConflict = new Error('the plan has changed');

function isRetryable(error: unknown): boolean {
  return isConclaveError(error, 'UNAVAILABLE', 'OUTCOME_UNKNOWN', 'RESOURCE_EXHAUSTED');
}

/**
 * Returns the ids of the members that accept shards, oldest first. A member that re-registers briefly has two
 * tickets and is counted once. A member with a different number of shards is skipped, because it is about to
 * be rejected.
 */
function membersIn({ tickets }: LineState, shards: number): readonly string[] {
  const contents = tickets.map(contentOf).filter((content) => content?.parties === shards);
  return [...new Set(contents.map((content) => content?.value))].filter((id) => id !== undefined);
}

/**
 * Returns the shards that the plan assigns to a member.
 *
 * @throws ConflictError if a newer version of Conclave wrote the plan
 */
export function shardsOf(id: string, { shards }: ShardsLayout, { kvs }: RangeState): Set<number> {
  const mine = readPlan(kvs[0], shards).flatMap((owner, shard) => (owner === id ? [shard] : []));
  return new Set(mine);
}
