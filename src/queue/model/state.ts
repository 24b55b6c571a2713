/**
 * The state of an unfinished job:
 *
 * - `ready`: waiting for a worker.
 * - `grouped`: waiting for a free slot in its group.
 * - `delayed`: waiting for its due time.
 * - `held`: waiting for other jobs to finish.
 * - `running`: claimed by a worker.
 */
export type JobState = 'ready' | 'grouped' | 'delayed' | 'held' | 'running';

/** The states in which no worker has claimed the job. Together they are reported as `waiting`. */
export type WaitingState = Exclude<JobState, 'running'>;

/** The state of a finished job. `completed` and `cancelled` jobs are retained for `keepMs`. */
export type FinishedState = 'completed' | 'cancelled' | 'dead';

/** Every state of the job model. `absent` means that nothing is stored under the job's id. */
export type State = JobState | FinishedState | 'absent';

/** In the order in which a job passes through them. */
export const waitingStates: readonly WaitingState[] = ['held', 'delayed', 'grouped', 'ready'];
export const finishedStates: readonly FinishedState[] = ['completed', 'cancelled', 'dead'];
