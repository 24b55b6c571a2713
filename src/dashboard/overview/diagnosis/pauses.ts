import { pauseEndIn } from '../../../queue/limits/pause.js';
import type { KeyValue } from '../../../store/model/results.js';
import { backlogOf, type PolledQueue } from '../queues/queue-state.js';
import { holdersOf, sinceOf } from '../resources/tickets.js';
import { ageText, backlogText, type Finding, longBacklogMs, ownerName } from './finding.js';

/** Reports a paused queue. A timed pause, as for Retry-After, is a problem only once jobs have waited long. */
export function checkPause(queue: PolledQueue, now: number): Finding | undefined {
  const { name, paused, oldestSince = now, groups } = queue;
  if (!paused || backlogOf(queue) === 0) return undefined;
  const ageMs = now - (sinceOf(paused) ?? now);
  const groupWaitMs = groups.longest.find(({ stored }) => !stored.pause)?.waitMs ?? 0;
  if (isTimed(paused) && Math.max(ageMs, now - oldestSince, groupWaitMs) < longBacklogMs) return undefined;
  return {
    cause: 'paused',
    title: 'Paused',
    about: queue,
    ageMs,
    processes: holdersOf([paused]),
    severity: isTimed(paused) ? 'warning' : 'critical',
    text: `queue ${name} ${pauseText(paused, now)} and has ${backlogText(queue)}`,
    advice: pauseAdvice(paused, 'queue'),
  };
}

/** Describes a pause, such as `was paused by ops 3 m ago (ends in 2 h)`. */
export function pauseText(pause: KeyValue, now: number): string {
  const since = sinceOf(pause);
  const ago = since === undefined ? '' : ` ${ageText(now - since)} ago`;
  const end = isTimed(pause) ? ` (ends in ${ageText(pauseEndIn(pause).until - now)})` : '';
  return `was paused by ${ownerName(pause)}${ago}${end}`;
}

export function pauseAdvice(pause: KeyValue, what: 'queue' | 'group'): string {
  return isTimed(pause)
    ? `Wait for the pause to end, or resume the ${what}. If handlers keep pausing it after HTTP 429, lower its rate.`
    : `Resume the ${what} once the pause is no longer needed.`;
}

export function isTimed(pause: KeyValue): boolean {
  return pauseEndIn(pause).until < Infinity;
}
