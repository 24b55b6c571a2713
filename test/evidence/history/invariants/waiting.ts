import { admissions, describeGrant, grantsOf, type WaitQueueEvidence, ticketsOf } from '../wait-queue.js';
import type { Violation } from '../record.js';

/** The time limits within which clients must be notified after the last fault. */
export interface Bounds {
  /**
   * The time at which all faults were cleared.
   *
   * @default 0
   */
  readonly healedAt?: number;
  readonly boundMs: number;
  /**
   * Returns when a client was killed or started to shut down, or Infinity if it ran to the end.
   *
   * @default all clients ran to the end
   */
  readonly endedAt?: (client: string) => number;
}

/**
 * I9: checks that, once the faults have stopped, a waiter is notified soon after the rule admits it. The
 * wake-up must not come from the periodic resync, because that fallback would hide a lost wake-up.
 *
 * @param awaitsResponseUntil a fault on one request may outlast `healedAt`, because slow writes raise the timeout
 */
export function checkWakeUps(
  evidence: WaitQueueEvidence,
  { healedAt = 0, boundMs }: Omit<Bounds, 'endedAt'>,
  awaitsResponseUntil: (client: string) => number = () => 0,
): Violation[] {
  const { kind, operations, changes } = evidence;
  const seenAt = new Map(changes.map(({ revision, at }) => [revision, at]));
  const passedAt = new Map(
    [...admissions(kind, ticketsOf(evidence))].map(([{ key }, revision]) => [key, seenAt.get(revision)]),
  );
  const seen = new Set<string>();
  return grantsOf(operations).flatMap((grant) => {
    const { client, key, invokedAt, returnedAt } = grant;
    const passed = passedAt.get(key);
    if (passed === undefined || seen.has(key)) return []; // re-entrant
    seen.add(key);
    if (returnedAt <= Math.max(passed, invokedAt, healedAt, awaitsResponseUntil(client)) + boundMs) return [];
    const what = `${describeGrant(grant)} was admitted at ${passed}, but not notified until ${returnedAt}`;
    return [{ rule: 'I9', what }];
  });
}
