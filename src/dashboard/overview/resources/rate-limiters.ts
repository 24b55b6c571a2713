import { isWaitingForTokens } from '../../../core/rate-tokens/rate.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import { compareTickets } from '../../../core/wait-queue/wait-queue.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { NamespaceCache } from '../cache/namespace-cache.js';
import type { RateLimiterView, ResourceId } from '../views.js';
import { decodeEntries } from './decode-entries.js';
import { permitsOf, ticketView } from './tickets.js';

/** See `RateLimiterView`. */
export interface DecodedRateLimiter extends ResourceId, Pick<RateLimiterView, 'kind' | 'rate' | 'used'> {
  readonly kind: 'rateLimiter';
  /** The tickets that have received their tokens. */
  readonly granted: readonly KeyValue[];
  readonly waiters: readonly KeyValue[];
}

export function rateLimitersIn(cache: NamespaceCache): readonly DecodedRateLimiter[] {
  return decodeEntries(cache, 'rate', (name, kvs) => {
    const tickets = kvs.toSorted(compareTickets);
    const rate = tickets.map((ticket) => contentOf(ticket)?.rate).findLast((each) => each !== undefined);
    const granted = tickets.filter((ticket) => !isWaitingForTokens(ticket));
    return {
      namespace: cache.name,
      kind: 'rateLimiter',
      name,
      ...(rate && { rate }),
      used: permitsOf(granted),
      granted,
      waiters: tickets.filter(isWaitingForTokens),
    };
  });
}

export function rateLimiterView(
  { granted: _granted, waiters, ...limiter }: DecodedRateLimiter,
  limit: number,
): RateLimiterView {
  const shown = waiters.slice(0, limit).map((ticket) => ticketView(limiter.kind, ticket));
  return { ...limiter, waiters: shown, waiterCount: waiters.length };
}
