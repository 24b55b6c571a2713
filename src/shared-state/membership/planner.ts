import { ConflictError, isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { withOwnSignal } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { type TicketSpec, ticketSpec } from '../../core/wait-queue/ticket-spec.js';
import type { Hold } from '../../core/hold/hold.js';
import { type WaitQueueState, unread } from '../../core/wait-queue/wait-queue.js';
import { noOlderTicket, type Rule } from '../../core/wait-queue/rules.js';
import { contentOf } from '../../core/wait-queue/ticket-value.js';
import { compare, put } from '../../store/model/operations.js';
import { fastBackoff, retry, tryAgain } from '../../store/request/retry.js';
import { assign, type Assignment } from './assignment.js';
import { encodePlan, readPlan, shardCountOf } from './plan.js';
import { PlanWatch } from './plan-watch.js';
import { untilOtherCountsRelease } from './recount.js';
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
export function plannerSpec(layout: ShardsLayout, id: string): TicketSpec {
  return ticketSpec(oldestWithSameCount(layout), { value: id, parties: layout.shards });
}

/**
 * Assigns shards to members for as long as this process is the leader. Plans again when the members change,
 * and when another client deletes or overwrites the plan.
 */
export async function plan(client: ClientContext, layout: ShardsLayout, hold: Hold): Promise<void> {
  const { candidates, shards } = layout;
  const { signal } = hold;
  // The shared view saves each successive planner in a process from listing all candidates again. A state in
  // which this planner is the oldest candidate is newer than any that an earlier planner saw while it led.
  let state = unread;
  const isOldest = (now: WaitQueueState): boolean => {
    state = now;
    return now.tickets[0]?.createRevision === hold.fencingToken;
  };
  await client.views.view(candidates).until(state, isOldest, signal);
  const plans = new PlanWatch(client, layout);
  let last: Assignment = [];
  while (true) {
    const members = membersIn(state, shards);
    const { assignment, modRevision } = await writePlan(client, layout, { members, last }, hold);
    last = assignment;
    await sleep(client.runtime, minIntervalMs, { signal });
    const hasChanged = (now: WaitQueueState): boolean => {
      if (JSON.stringify(membersIn(now, shards)) === JSON.stringify(members)) return false;
      state = now;
      return true;
    };
    await withOwnSignal(signal, (ended) =>
      Promise.race([
        client.views.view(candidates).until(state, hasChanged, ended),
        plans.untilReplaced(modRevision, ended),
      ]),
    );
  }
}

interface PlanInputs {
  readonly members: readonly string[];
  /** This planner's previous assignment. It stands in for a deleted plan, so that no shard moves needlessly. */
  readonly last: Assignment;
}

interface StoredPlan {
  readonly assignment: Assignment;
  readonly modRevision: bigint;
}

/**
 * Writes a new plan unless the stored one fits the members. The transaction succeeds only if the previous
 * plan is unchanged and the planner's ticket still exists, so a delayed duplicate request has no effect. The
 * first plan for a shard count waits until the shards of other counts are released.
 */
async function writePlan(
  { store, runtime }: ClientContext,
  layout: ShardsLayout,
  { members, last }: PlanInputs,
  hold: Hold,
): Promise<StoredPlan> {
  const { signal } = hold;
  const { planKey, shards } = layout;
  const attempt = async (): Promise<StoredPlan> => {
    const [stored] = (await store.get(planKey, { signal })).kvs;
    const modRevision = stored?.modRevision ?? 0n;
    const before = readPlan(stored, shards);
    const isFirst = before.length === 0;
    const assignment = assign(shards, isFirst ? last : before, members);
    const text = encodePlan(assignment);
    if (!isFirst && text === encodePlan(before)) return { assignment, modRevision };
    const planned = stored && shardCountOf(stored);
    const released = isFirst ? [await untilOtherCountsRelease(store, layout, { planned, signal })] : [];
    const { succeeded, header } = await store.commitAlone(
      {
        if: [...hold.guard(), compare.modRevision(planKey, '=', modRevision), ...released],
        then: [put(planKey, text)],
      },
      { signal },
    );
    // Another process has written a plan, requested a shard or become the leader. In the last case, the
    // signal aborts shortly.
    if (!succeeded) throw tryAgain;
    runtime.probe('shards.planned');
    return { assignment, modRevision: header.revision };
  };
  return retry(runtime, attempt, { signal, backoff: fastBackoff, shouldRetry: isRetryable });
}

function isRetryable(error: unknown): boolean {
  return isConclaveError(error, 'UNAVAILABLE', 'OUTCOME_UNKNOWN', 'RESOURCE_EXHAUSTED');
}

/**
 * Returns the ids of the members that accept shards, oldest first. A member that re-registers briefly has two
 * tickets and is counted once. A member with a different number of shards is skipped, because it is about to
 * be rejected.
 */
function membersIn({ tickets }: WaitQueueState, shards: number): readonly string[] {
  const contents = tickets.map(contentOf).filter((content) => content?.parties === shards);
  return [...new Set(contents.map((content) => content?.value))].filter((id) => id !== undefined);
}
