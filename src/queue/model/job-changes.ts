import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import type { KeyRole } from './keys.js';
import type { FinishedLocation, RunningLocation, WaitingLocation } from './location.js';

/** The start of a delivery. `modRevision` is its fencing token. */
export type Started = Pick<RunningLocation, 'id' | 'record' | 'modRevision'>;
/** The state in which a job waits after a move, and its record. */
export type Entered = Pick<WaitingLocation, 'id' | 'state' | 'record' | 'runAt'>;
/** Where a move has taken a job. */
export type MovedTo = WaitingLocation | RunningLocation | FinishedLocation;

/** What one revision did to one job: the events of its own keys, and what they and other keys show. */
export interface JobChanges extends Partial<Record<KeyRole, StoreEvent>> {
  started?: Started;
  entered?: Entered;
  left?: 'running' | 'waiting' | undefined;
  progress?: KeyValue;
}

/**
 * Decodes the revisions that one watch of a queue reports, in order.
 *
 * @returns the changes by job id, or undefined if that needs history that is compacted
 * @throws ConflictError if a newer version of Conclave wrote a job
 */
export type ChangeDecoder = (
  revision: bigint,
  events: readonly StoreEvent[],
) => Promise<ReadonlyMap<string, JobChanges> | undefined> | ReadonlyMap<string, JobChanges>;
