import { admissions, describeGrant, grantsOf, type WaitQueueEvidence, ticketsOf } from '../wait-queue.js';
import type { Violation } from '../record.js';
import { revisionBy } from '../witness.js';

/**
 * I4: checks first come, first served. When a client receives a grant, its ticket is already admitted: all
 * older tickets, including those of waiters, are deleted or leave enough capacity for it.
 */
export function checkGrantOrder(evidence: WaitQueueEvidence): Violation[] {
  const { kind, operations } = evidence;
  const tickets = ticketsOf(evidence);
  const admitted = new Map<string, number>();
  for (const [{ key }, revision] of admissions(kind, tickets)) admitted.set(key, revision);
  return grantsOf(operations).flatMap((grant) => {
    const passed = admitted.get(grant.key) ?? Infinity;
    const now = revisionBy(evidence, grant.returnedAt);
    if (passed <= now) return [];
    const older = tickets.filter((each) => each.createRevision < grant.token && now < each.deleteRevision);
    const behind = older.map(({ key }) => key).join(', ');
    const what = `${describeGrant(grant)} was granted at revision ${now} while queued behind ${behind}`;
    return [{ rule: 'I4', what }];
  });
}
