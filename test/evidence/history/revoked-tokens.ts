import { leaseTtlSeconds } from '../../../src/core/rate-tokens/block-leases.js';
import type { InjectedFaults } from './injected-faults.js';

/** The use of one token of a rate. */
export interface TokenUse {
  readonly client: string;
  readonly at: number;
  readonly perMs: number;
}

/**
 * Checks whether a token may no longer count at `now`, because a fault has ended the lease of its block. The client
 * is not notified of that, so it also uses such tokens after the fault, until the lease would have expired.
 */
export function mayBeRevoked(faults: InjectedFaults, { client, at, perMs }: TokenUse, now: number): boolean {
  return faults.mayHaveRevoked({ from: at - 1_000 * leaseTtlSeconds(perMs), to: now }, client);
}
