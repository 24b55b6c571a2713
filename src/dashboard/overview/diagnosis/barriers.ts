import { describeParty, listParties, partyName, readableArrivalId } from '../../../barrier/party-text.js';
import { counted, numberText, plural } from '../../../base/format.js';
import { fromIsoTime } from '../../../base/runtime.js';
import { idOf } from '../resource-id.js';
import type { Barrier } from '../resources/barriers.js';
import { holdersOf, sinceOf } from '../resources/tickets.js';
import type { GateView } from '../views.js';
import { ageText, type Finding, listText, longWaitMs, ownerName } from './finding.js';
import type { FirstSeen } from '../../../base/first-seen.js';
import { resourceText } from './waits.js';

/** The number of parties that a finding names. The barrier's page has more. */
const maxNamed = 5;

/** Reports a barrier or latch that has made no progress for a long time, unless all its parties are working. */
export function checkBarrier(barrier: Barrier, firstSeen: FirstSeen, now: number): Finding | undefined {
  const { phase, parties, required, brokenBy } = barrier;
  if (required === undefined || parties.length >= required || (phase === 'inside' && !brokenBy))
    return undefined;
  const last = parties.at(-1);
  // A latch without arrivals has no time in etcd.
  const ageMs = now - ((last && sinceOf(last.kv)) ?? firstSeen.since(`${parties.length} ${idOf(barrier)}`));
  if (ageMs < longWaitMs) return undefined;
  const details = (phase === 'arriving' ? notArrived : stillInside)(barrier, required, ageMs);
  return (
    details && {
      cause: 'missing-parties',
      severity: 'warning',
      about: barrier,
      ageMs,
      explains: [idOf(barrier)],
      ...details,
    }
  );
}

type Details = Pick<Finding, 'title' | 'text' | 'advice' | 'processes'>;

/** etcd has no trace of a party that has not arrived, so this names the others. */
function notArrived(barrier: Barrier, required: number, ageMs: number): Details {
  const { kind, parties } = barrier;
  const isLatch = kind === 'latch';
  const count = (number: number): string =>
    isLatch ? counted(number, 'arrival') : counted(number, 'party', 'parties');
  const named = parties.values().map(({ kv, id }) => ({ kv, id: isLatch ? readableArrivalId(kv) : id }));
  const shown = named.take(maxNamed).toArray();
  const names = listParties(shown.map(partyName), parties.length);
  const arrived =
    parties.length === 0 ? '' : `; so far, ${names} ${plural(parties.length, 'has', 'have')} arrived`;
  return {
    title: `${count(required - parties.length)} missing`,
    text: `${resourceText(barrier)} has had ${numberText(parties.length)} of ${count(required)} for ${ageText(ageMs)}${arrived}`,
    advice: isLatch
      ? 'Start the missing processes, or reset the latch if it is no longer used.'
      : 'Start the missing processes, or check that the number of parties is right.',
    processes: holdersOf(shown.map(({ kv }) => kv)),
  };
}

function stillInside(barrier: Barrier, required: number, ageMs: number): Details | undefined {
  const { phase, parties, awaited, brokenBy } = barrier;
  const isLeaving = phase === 'leaving';
  const inside = isLeaving ? awaited : parties;
  if (inside.length === 0) return undefined;
  const shown = inside.slice(0, maxNamed);
  const names = listParties(shown.map(describeParty), inside.length);
  const ready = `${numberText(parties.length)} of ${counted(required, 'party', 'parties')} ready to leave`;
  const effect = isLeaving ? `which has had ${ready} for ${ageText(ageMs)}` : 'so no new round can start';
  const broken = brokenBy
    ? `. The round is broken, because ${brokenBy.name} ${brokenBy.hasThrown ? 'threw an error' : 'died or stopped waiting'}`
    : '';
  return {
    title: isLeaving ? `${counted(inside.length, 'party', 'parties')} still inside` : 'Broken round',
    text: `${names} ${plural(inside.length, 'is', 'are')} still inside ${resourceText(barrier)}, ${effect}${broken}`,
    advice: `Check on ${listText(shown.map(({ kv }) => ownerName(kv)))}. If a party hangs, terminate its process${brokenBy ? '' : ', which fails the round for the other parties'}.`,
    processes: holdersOf(shown.map(({ kv }) => kv)),
  };
}

export function checkGate(gate: GateView, now: number): Finding | undefined {
  const { name, closedBy, since } = gate;
  const ageMs = since === undefined ? undefined : now - fromIsoTime(since);
  if (ageMs !== undefined && ageMs < longWaitMs) return undefined;
  return {
    cause: 'closed-gate',
    title: 'Closed',
    severity: 'warning',
    about: gate,
    ageMs: ageMs ?? 0,
    text: `gate ${name} was closed${closedBy ? ` by ${closedBy.name}` : ''}${ageMs === undefined ? '' : ` ${ageText(ageMs)} ago`}`,
    advice: 'Open the gate when it is safe to do so. Until then, every process that reaches it waits.',
    processes: closedBy ? [closedBy] : [],
  };
}
