import { backlogOf, type PauseInfo, type QueueSample } from '../../../queue/read/index.js';
import { ageText, backlogText, type Finding, longBacklogMs } from './finding.js';

/** Reports a paused queue. A timed pause, as for Retry-After, is a problem only once jobs have waited long. */
export function checkPause(queue: QueueSample, now: number): Finding | undefined {
  const { name, paused, oldestSince = now, groups } = queue;
  if (!paused || backlogOf(queue) === 0) return undefined;
  const ageMs = now - (paused.since?.getTime() ?? now);
  const groupWaitMs = groups.longest.find((group) => !group.paused)?.waitMs ?? 0;
  if (paused.until && Math.max(ageMs, now - oldestSince, groupWaitMs) < longBacklogMs) return undefined;
  return {
    cause: 'paused',
    title: 'Paused',
    about: queue,
    ageMs,
    processes: paused.by ? [paused.by] : [],
    severity: paused.until ? 'warning' : 'critical',
    text: `queue ${name} ${pauseText(paused, now)} and has ${backlogText(queue)}`,
    advice: pauseAdvice(paused, 'queue'),
  };
}

/** Describes a pause, such as `was paused by ops 3 m ago (ends in 2 h)`. */
export function pauseText({ by, since, until }: PauseInfo, now: number): string {
  const ago = since === undefined ? '' : ` ${ageText(now - since.getTime())} ago`;
  const end = until ? ` (ends in ${ageText(until.getTime() - now)})` : '';
  return `was paused by ${by?.name ?? 'an unnamed process'}${ago}${end}`;
}

export function pauseAdvice({ until }: PauseInfo, what: 'queue' | 'group'): string {
  return until
    ? `Wait for the pause to end, or resume the ${what}. If handlers keep pausing it after HTTP 429, lower its rate.`
    : `Resume the ${what} once the pause is no longer needed.`;
}
