import { waitQueuePrefix } from '../../../src/base/keys.js';
import { grouped } from '../workload/grouped.js';
import { textOf } from './facts.js';
import { checkHolding } from './invariants/holding.js';
import { checkRegister } from './invariants/register.js';
import { checkTokens } from './invariants/tokens.js';
import { checkGrantOrder } from './invariants/grant-order.js';
import type { WaitQueueEvidence } from './wait-queue.js';
import { lockCalls } from './lock-calls.js';
import type { LockKind } from './lock-kinds.js';
import { lockModel } from './models/lock.js';
import type { Violation } from './record.js';
import { checkLinearizable } from './wgl.js';

/**
 * Checks the properties of one lock that hold at all times and under any fault: I1 to I4, and
 * linearizability.
 */
export function checkLock(evidence: WaitQueueEvidence): Violation[] {
  const { kind, operations, changes } = evidence;
  return [
    ...checkHolding(evidence),
    ...checkTokens(operations),
    ...checkGrantOrder(evidence),
    ...checkRegisters(evidence),
    ...checkLinearizable(lockModel(kind), lockCalls(kind, operations, changes)),
  ];
}

/** Checks the writes that the lock guards. */
function checkRegisters(evidence: WaitQueueEvidence): Violation[] {
  const writes = evidence.operations.filter(({ call }) => call === 'write');
  return [...grouped(writes, ({ input }) => textOf(input, 'register'))].flatMap(([register, operations]) =>
    checkRegister({ ...evidence, operations }, register),
  );
}

const keyPrefixes = {
  mutex: 'lock',
  'read/write lock': 'rw',
  semaphore: 'semaphore',
  election: 'election',
} as const;

/** Returns the prefix of a lock's tickets. */
export function ticketPrefixOf({ name: kind }: LockKind, namespace: string, name: string): string {
  const ticketPrefix = waitQueuePrefix(namespace, keyPrefixes[kind], name);
  return kind === 'semaphore' ? `${ticketPrefix}t/` : ticketPrefix;
}
