/**
 * Defines which tickets of a wait queue may hold together. Every kind of lock is expressed in weights: the
 * total weight of the holders must be within the capacity. A ticket is admitted when its weight plus the
 * weights of all older tickets fits, so no ticket overtakes another.
 */
export interface LockKind {
  readonly name: 'mutex' | 'read/write lock' | 'semaphore' | 'election';
  readonly capacity: number;
  /** @param demand the input of a call, or the value of a ticket */
  weightOf(demand: Demand): number;
}

export interface Demand {
  readonly mode?: unknown;
  /** The weight, as workloads record it. */
  readonly permits?: unknown;
  /** The weight, as tickets store it. */
  readonly weight?: unknown;
}

/** More readers than any run has. */
const writerWeight = 2 ** 30;

export const mutex: LockKind = { name: 'mutex', capacity: 1, weightOf: () => 1 };

export const election: LockKind = { name: 'election', capacity: 1, weightOf: () => 1 };

export const rwLock: LockKind = {
  name: 'read/write lock',
  capacity: writerWeight,
  weightOf: ({ mode }) => (mode === 'read' ? 1 : writerWeight),
};

export function semaphore(capacity: number): LockKind {
  return {
    name: 'semaphore',
    capacity,
    weightOf: ({ permits, weight }) => Number(permits ?? weight ?? 1),
  };
}
