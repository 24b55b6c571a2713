import type { Ticket } from '../core/wait-queue/ticket.js';
import { compare, get, prefix, put } from '../store/model/operations.js';
import { kvsOf, type OpResult } from '../store/model/results.js';
import { fastBackoff, isUnavailableOrUnknown, retry } from '../store/request/retry.js';
import type { TrippedRound } from './arrival-decision.js';
import type { BarrierKeys } from './barrier-keys.js';
import { encodeOutcome, type Outcome, readOutcome, type WrittenOutcome } from './outcome-value.js';

/** A party that has left a double barrier and is waiting for the others to leave. */
export interface LeavingParty {
  readonly keys: BarrierKeys;
  readonly entered: TrippedRound;
  /** The party's ticket in the wait queue for leaving. */
  readonly ticket: Ticket;
}

/**
 * Decides the leave outcome for a party that stops waiting, unless it is already decided: `tripped` if all
 * parties have left, and otherwise `broken` by this party. If the party only deleted its ticket, the others
 * could still write either outcome, and it would not know which. Retries until etcd responds.
 *
 * @returns the stored outcome, or undefined if this party broke the round or its ticket is gone
 * @throws the signal's reason; AuthError
 */
export async function stopLeaving(party: LeavingParty, signal: AbortSignal): Promise<Outcome | undefined> {
  const { entered, ticket } = party;
  const turning = ticket.session.options.runtime.untilLoopTurns?.(); // 1,000 parties may give up in one turn
  if (turning) await turning;
  const outcome = await retry(ticket.session.options.runtime, () => decideOnce(party, signal), {
    signal,
    backoff: fastBackoff,
    shouldRetry: (error) => ticket.session.isAlive() && isUnavailableOrUnknown(error),
  });
  const isMine = outcome?.kind === 'broken' && outcome.by.ticket === entered.parties[entered.index]?.ticket;
  return isMine ? undefined : outcome;
}

async function decideOnce(
  { keys, entered: { round, parties, index }, ticket }: LeavingParty,
  signal: AbortSignal,
): Promise<Outcome | undefined> {
  const { store, requestTimeoutMs: timeoutMs } = ticket.session;
  const key = keys.departureOutcome(round);
  const count = get(prefix(keys.departures(round)), { countOnly: true });
  const seen = await store.txn({ then: [count, get(key)] }, { timeoutMs, signal });
  const [counted] = seen.responses;
  const stored = outcomeIn(seen.responses);
  const by = parties[index];
  if (stored || !by) return stored;
  const haveAllLeft = counted?.kind === 'get' && counted.count >= parties.length;
  // No reader needs the names, and 1,000 parties that close together would each send 1,000 of them.
  const outcome: WrittenOutcome = haveAllLeft ? { kind: 'tripped', parties: [] } : { kind: 'broken', by };
  const { succeeded, responses } = await store.commitAlone(
    {
      if: [...ticket.guards(), compare.createRevision(key, '=', 0n)],
      then: [put(key, encodeOutcome(outcome))],
      else: [get(key)],
    },
    { timeoutMs, signal },
  );
  return succeeded ? outcome : outcomeIn(responses);
}

function outcomeIn(responses: readonly OpResult[]): Outcome | undefined {
  const [kv] = kvsOf(responses);
  return kv && readOutcome(kv);
}
