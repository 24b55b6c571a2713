import { counted } from '../../../base/format.js';
import { idOf } from '../resource-id.js';
import type { DecodedRateLimiter } from '../resources/rate-limiters.js';
import { holdersOf, sinceOf } from '../resources/tickets.js';
import { rateText } from './capacity.js';
import { ageText, type Finding, longBacklogMs, ownerName } from './finding.js';

/** Reports a rate limiter for which a call has waited a long time. */
export function checkRateLimiter(limiter: DecodedRateLimiter, now: number): Finding | undefined {
  const { name, rate, waiters } = limiter;
  const [first] = waiters;
  const ageMs = now - ((first && sinceOf(first)) ?? now);
  if (!first || ageMs < longBacklogMs) return undefined;
  const behind = waiters.length > 1 ? ` (${counted(waiters.length - 1, 'more waiter')})` : '';
  return {
    cause: 'rate-limited',
    title: 'Rate limit exhausted',
    severity: 'warning',
    about: limiter,
    ageMs,
    text: `${ownerName(first)} has been waiting ${ageText(ageMs)} for rate limiter ${name}${behind}${rate ? `, which allows ${rateText(rate)}` : ''}`,
    advice: 'Raise the rate in every client, or make fewer calls.',
    explains: [idOf(limiter)],
    processes: holdersOf([first]),
  };
}
