import { arrivalId, type IdentifiedParty } from '../../../barrier/party-text.js';
import { BarrierState, type EnteredRound } from '../../../barrier/round/barrier-state.js';
import { BarrierKeys } from '../../../barrier/round/layout.js';
import { toText } from '../../../base/bytes.js';
import { isoTime } from '../../../base/runtime.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import { compareTickets } from '../../../core/wait-queue/wait-queue.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { NamespaceCache } from '../cache/namespace-cache.js';
import type { BarrierViewKind, BarrierView, PartyView, ResourceId } from '../views.js';
import { decodeEntries } from './decode-entries.js';
import { holderOf, sinceOf } from './tickets.js';

/** A barrier that has parties, or a latch. See `BarrierView`. */
export interface Barrier extends ResourceId, Progress {
  readonly kind: BarrierViewKind;
}

interface Progress extends Pick<BarrierView, 'phase' | 'required' | 'brokenBy'> {
  /** The parties that have reached the phase, oldest first. */
  readonly parties: readonly IdentifiedParty[];
  /** In the phase `leaving`, the parties that are still inside. */
  readonly awaited: readonly IdentifiedParty[];
}

export function barriersIn(cache: NamespaceCache): readonly Barrier[] {
  const decode =
    (kind: BarrierViewKind) =>
    (name: string, kvs: readonly KeyValue[]): Barrier | undefined => {
      const id = { namespace: cache.name, kind, name };
      const progress = kind === 'latch' ? latchProgress(kvs) : barrierProgress(id, kvs);
      return progress && { ...id, ...progress };
    };
  return [
    ...decodeEntries(cache, 'cyclic-barrier', decode('cyclicBarrier')),
    ...decodeEntries(cache, 'double-barrier', decode('doubleBarrier')),
    ...decodeEntries(cache, 'latch', decode('latch')),
  ];
}

/** Reports the phase of the oldest round. Returns undefined if only the keys of finished rounds remain. */
function barrierProgress(
  { namespace, kind, name }: ResourceId,
  kvs: readonly KeyValue[],
): Progress | undefined {
  const keys = new BarrierKeys(
    namespace,
    kind === 'doubleBarrier' ? 'double barrier' : 'cyclic barrier',
    name,
  );
  const state = new BarrierState(keys, 0n, kvs);
  for (const outcome of kind === 'doubleBarrier' ? state.outcomes : []) {
    const progress = outcome.kind === 'tripped' && enteredProgress(state, outcome);
    if (progress) return progress;
  }
  const { tickets, decidedUpTo } = state;
  const parties = tickets.all.slice(tickets.countUpTo(decidedUpTo)).map((ticket) => state.identify(ticket));
  const required = parties[0] && contentOf(parties[0].kv)?.parties;
  return (
    parties[0] && { phase: 'arriving', parties, awaited: [], ...(required !== undefined && { required }) }
  );
}

/** A round of a double barrier lasts while a party is inside, even if it is broken, because it blocks the next. */
function enteredProgress(state: BarrierState, round: EnteredRound): Progress | undefined {
  const { tickets, outcome } = state.departure(round.round);
  const inside = [...state.partiesInside(round)];
  const leaving = tickets.all.map((ticket) => state.identify(ticket));
  if (inside.length === 0 && (outcome || leaving.length === 0)) return undefined;
  const broken = outcome?.kind === 'broken' ? outcome : undefined;
  const by = broken?.by ?? state.missingIn(round);
  return {
    required: round.parties.length,
    ...(by && { brokenBy: { name: by.holder, ...(broken?.hasThrown && { hasThrown: true }) } }),
    ...(leaving.length > 0
      ? { phase: 'leaving', parties: leaving, awaited: inside }
      : { phase: 'inside', parties: inside, awaited: [] }),
  };
}

function latchProgress(kvs: readonly KeyValue[]): Progress | undefined {
  const isArrival = ({ key }: KeyValue): boolean => toText(key).split('/').at(-2) === 'arrived';
  const count = kvs.find((kv) => toText(kv.key).endsWith('/count') && !isArrival(kv));
  const required = count && Number(toText(count.value));
  if (!required || !Number.isSafeInteger(required)) return undefined;
  const arrivals = kvs.filter((kv) => kv !== count && isArrival(kv)).sort(compareTickets);
  const parties = arrivals.map((kv) => ({ kv, id: arrivalId(kv) }));
  return { phase: parties.length >= required ? 'open' : 'arriving', required, parties, awaited: [] };
}

export function barrierView({ parties, awaited, ...barrier }: Barrier, limit: number): BarrierView {
  const views = parties.slice(0, limit).map(partyView);
  const since = views[0]?.since;
  return {
    ...barrier,
    arrived: parties.length,
    parties: views,
    ...(since !== undefined && { since }),
    ...(awaited.length > 0 && {
      awaited: awaited.slice(0, limit).map(partyView),
      awaitedCount: awaited.length,
    }),
  };
}

export function partyView({ kv, id }: IdentifiedParty): PartyView {
  const holder = holderOf(kv);
  const since = sinceOf(kv);
  return {
    ...(holder && { holder }),
    ...(since !== undefined && { since: isoTime(since) }),
    ...(id !== undefined && { id }),
  };
}
