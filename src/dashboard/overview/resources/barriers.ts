import { BarrierState } from '../../../barrier/round/barrier-state.js';
import { BarrierKeys } from '../../../barrier/round/layout.js';
import { toText } from '../../../base/bytes.js';
import { decodeName } from '../../../base/keys.js';
import { isoTime } from '../../../base/runtime.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import { compareTickets } from '../../../core/wait-queue/wait-queue.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { NamespaceCache } from '../cache/namespace-cache.js';
import type { BarrierViewKind, BarrierView, ResourceId } from '../views.js';
import { decodeEntries } from './decode-entries.js';
import { holderOf, sinceOf } from './tickets.js';

/** A barrier that has parties, or a latch. See `BarrierView`. */
export interface Barrier extends ResourceId, Progress {
  readonly kind: BarrierViewKind;
}

interface Progress extends Pick<BarrierView, 'phase' | 'required'> {
  /** The keys of the parties that have reached the phase, oldest first. */
  readonly parties: readonly KeyValue[];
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
  const tickets = state.tickets.all.map(({ kv }) => kv);
  for (const outcome of kind === 'doubleBarrier' ? state.outcomes : []) {
    const departure = state.departure(outcome.round);
    if (outcome.kind !== 'tripped' || departure.outcome) continue;
    const required = outcome.parties.length;
    const leaving = departure.tickets.all.map(({ kv }) => kv);
    if (leaving.length > 0) return { phase: 'leaving', required, parties: leaving };
    const inside = tickets.filter((ticket) => state.outcomeOf(ticket) === outcome);
    if (inside.length > 0 && !state.oldestUndecided()) return { phase: 'inside', required, parties: inside };
  }
  const parties = tickets.slice(state.tickets.countUpTo(state.decidedUpTo));
  const required = parties[0] && contentOf(parties[0])?.parties;
  return parties[0] && { phase: 'arriving', parties, ...(required !== undefined && { required }) };
}

function latchProgress(kvs: readonly KeyValue[]): Progress | undefined {
  const isArrival = ({ key }: KeyValue): boolean => toText(key).split('/').at(-2) === 'arrived';
  const count = kvs.find((kv) => toText(kv.key).endsWith('/count') && !isArrival(kv));
  const required = count && Number(toText(count.value));
  if (!required || !Number.isSafeInteger(required)) return undefined;
  const parties = kvs.filter((kv) => kv !== count && isArrival(kv)).sort(compareTickets);
  return { phase: parties.length >= required ? 'open' : 'arriving', required, parties };
}

export function barrierView({ parties, ...barrier }: Barrier, limit: number): BarrierView {
  const views = parties.slice(0, limit).map((party) => {
    const holder = holderOf(party);
    const since = sinceOf(party);
    return {
      ...(holder && { holder }),
      ...(since !== undefined && { since: isoTime(since) }),
      ...(barrier.kind === 'latch' && { id: decodeName(toText(party.key).split('/').at(-1) ?? '') }),
    };
  });
  const since = views[0]?.since;
  return { ...barrier, arrived: parties.length, parties: views, ...(since !== undefined && { since }) };
}
