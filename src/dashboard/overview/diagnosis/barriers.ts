import { counted, numberText } from '../../../base/format.js';
import { fromIsoTime } from '../../../base/runtime.js';
import { idOf } from '../resource-id.js';
import type { Barrier } from '../resources/barriers.js';
import { holdersOf, sinceOf } from '../resources/tickets.js';
import type { GateView } from '../views.js';
import { ageText, type Finding, listText, longWaitMs, ownerName } from './finding.js';
import type { FirstSeen } from '../../../base/first-seen.js';
import { resourceText } from './waits.js';

/** Reports a barrier or latch at which no party has arrived for a long time. */
export function checkBarrier(barrier: Barrier, firstSeen: FirstSeen, now: number): Finding | undefined {
  const { kind, phase, parties, required } = barrier;
  if (phase === 'inside' || phase === 'open' || required === undefined || parties.length >= required)
    return undefined;
  const last = parties.at(-1);
  // A latch without arrivals has no time in etcd.
  const ageMs = now - ((last && sinceOf(last)) ?? firstSeen.since(`${parties.length} ${idOf(barrier)}`));
  if (ageMs < longWaitMs) return undefined;
  const missing = required - parties.length;
  const noun = kind === 'latch' ? 'arrival' : 'party';
  const count = (number: number): string => counted(number, noun, kind === 'latch' ? 'arrivals' : 'parties');
  const names = parties.length === 0 ? '' : ` (${listText(parties.slice(0, 100).map(ownerName))})`;
  const progress = `${numberText(parties.length)} of ${count(required)}`;
  const advice = {
    leaving: 'Check the parties that are still inside. The others wait until they leave.',
    arriving:
      kind === 'latch'
        ? 'Start the missing processes, or reset the latch if it is no longer used.'
        : 'Start the missing processes, or check that the number of parties is right.',
  };
  return {
    cause: 'missing-parties',
    severity: 'warning',
    about: barrier,
    ageMs,
    explains: [idOf(barrier)],
    title: `${count(missing)} missing`,
    text: `${resourceText(barrier)} has had ${progress}${phase === 'leaving' ? ' ready to leave' : ''} for ${ageText(ageMs)}${names}`,
    advice: advice[phase],
    processes: holdersOf(parties.slice(0, 5)),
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
