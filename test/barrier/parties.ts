import { type ArrivalOptions, type Conclave, type Op, prefix, toText } from '../../src/index.js';
import type { RequestTo, World } from '../../src/testing/index.js';

/** Returns the keys under a prefix, with the prefix removed. */
export async function keysBelow(world: World, start: string): Promise<string[]> {
  const { kvs } = await world.store.get(prefix(start));
  return kvs.map(({ key }) => toText(key).slice(start.length));
}

export const doubleAt = (name: string): string => `conclave/double-barrier/${name}/`;
export const cyclicAt = (name: string): string => `conclave/cyclic-barrier/${name}/`;

type Arrive = (client: Conclave, parties: number, options?: ArrivalOptions) => Promise<unknown>;

/** The call that arrives at the barrier "b", for each kind of barrier. */
export const arrivals: readonly (readonly [kind: string, arrive: Arrive])[] = [
  ['cyclic', (client, parties, options) => client.cyclicBarrier('b', { parties }).wait(options)],
  ['double', (client, parties, options) => client.doubleBarrier('b', { parties }).enter(options)],
];

type Txn = RequestTo<'txn'>;

const putsAt = (part: string, [op]: readonly Op[]): boolean =>
  op?.kind === 'put' && toText(op.key).includes(part);

/** Matches a transaction that writes the outcome of a round, or of its departure phase. */
export const isProposal = ({ then }: Txn): boolean => putsAt('/out', then);
/** Matches a transaction that withdraws a party before the outcome is decided. */
export const isWithdrawal = ({ then: [op] }: Txn): boolean =>
  op?.kind === 'txn' && putsAt('/left', op.else.slice(1));
/** Matches a transaction that records an arrival. */
export const isEntry = ({ then: [op] }: Txn): boolean =>
  op?.kind === 'txn' ? putsAt('/in/', op.then) : putsAt('/in/', op ? [op] : []);
/**
 * Matches a transaction that moves a party from inside the barrier to the parties that are waiting to leave.
 */
export const isLeave = ({ then }: Txn): boolean => putsAt('/leave/', then.slice(1));
/** Matches a transaction that fences the session of an abandoned ticket. */
export const isFence = ({ then: [op] }: Txn): boolean => op?.kind === 'txn' && putsAt('/session/', op.then);
/** Matches a transaction that withdraws the ticket of another call. */
export const isEviction = ({ then: [op] }: Txn): boolean =>
  op?.kind === 'txn' && op.then[0]?.kind === 'txn' && isWithdrawal(op.then[0]);
