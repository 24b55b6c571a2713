import type { WaitOptions } from '../../base/wait.js';

export interface BarrierOptions {
  /** The number of parties that must arrive, from 1 to 1000. All clients must specify the same number. */
  readonly parties: number;
}

/** The options of one party's arrival at a barrier. */
export interface ArrivalOptions extends WaitOptions {
  /**
   * Identifies the party, so that a round counts it only once even if its process restarts. The arrival
   * replaces a waiting party with the same id, in any process. If that party is still alive, its call rejects
   * with `ConflictError`. A party whose round has already tripped is not replaced.
   *
   * @default each call is a separate party
   */
  readonly id?: string | undefined;
}

/** The number of parties is limited because every waiting process is notified of every arrival. */
export const maxParties = 1_000;
