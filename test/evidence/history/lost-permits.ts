import { grouped } from '../workload/grouped.js';
import { parseFacts, textOf } from './facts.js';
import type { Change } from './record.js';

/**
 * A job's permit and its claim can be on different leases of one session, which do not expire at the same time. The
 * process has lost all of them before the first expires, so the claim that remains no longer counts as running.
 *
 * @param prefix of the queue's keys
 * @returns a function that gives the revision at which a lease's session lost a permit of the queue, or Infinity
 */
export function permitLossesIn(changes: readonly Change[], prefix: string): (lease: string) => number {
  const sessionOf = new Map<string, string>();
  const lostAt = new Map<string, number>();
  for (const [revision, transaction] of grouped(changes, (change) => change.revision)) {
    const deletesPermit = transaction.some(
      ({ type, key }) => type === 'delete' && key.startsWith(`${prefix}permits/`),
    );
    for (const { type, key, value } of transaction) {
      const lease = /\/session\/([\da-f]+)$/.exec(key)?.[1];
      if (lease === undefined) continue;
      if (type === 'put') sessionOf.set(lease, textOf(parseFacts(value), 'extends') || lease);
      const session = sessionOf.get(lease) ?? lease;
      if (type === 'delete' && deletesPermit && !lostAt.has(session)) lostAt.set(session, revision);
    }
  }
  return (lease) => lostAt.get(sessionOf.get(lease.padStart(16, '0')) ?? '') ?? Infinity;
}
