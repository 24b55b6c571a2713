import type { JobRecord } from './records.js';
import { finishedStates, type State, waitingStates } from './state.js';

/** A row of the transition table: the legal edges for one cause, and what they do with the job's data. */
export interface TransitionRule {
  readonly from: readonly State[];
  /** `same`: the job stays at its key. */
  readonly to: readonly State[] | 'same';
  /** `update`: the value changes if the caller supplies one. */
  readonly value: 'new' | 'update' | 'keep';
  /** `update`: the priority changes if the caller supplies one. */
  readonly options: 'new' | 'update' | 'clear expiry' | 'keep';
  /** `follow value`: the steps are dropped if the value changes, because they were computed from it. */
  readonly steps: 'drop' | 'follow value' | 'add' | 'keep';
  readonly failures: 'reset' | 'count failure' | 'count crash' | 'keep';
  /** The effect on a pending next run. `forbid`: the transition does not apply while there is one. */
  readonly nextRun: 'forbid' | 'set' | 'start' | 'drop' | 'keep';
  /** Stored in the record, so that `events()` can report why the job is waiting again. */
  readonly because?: NonNullable<JobRecord['because']>;
}

/** The operation or event that causes a transition. */
export type TransitionCause =
  | 'enqueue'
  | 'reuseId'
  | 'replace'
  | 'change'
  | 'setNextRun'
  | 'replaceNextRun'
  | 'startNextRun'
  | 'dropNextRun'
  | 'unblock'
  | 'failDependent'
  | 'becomeDue'
  | 'correctDueTime'
  | 'takeSlot'
  | 'readmit'
  | 'yieldSlot'
  | 'claim'
  | 'deferSuspect'
  | 'claimSuspect'
  | 'step'
  | 'ack'
  | 'fail'
  | 'crash'
  | 'release'
  | 'deferUnknownType'
  | 'yieldToNextRun'
  | 'reject'
  | 'requestCancel'
  | 'stop'
  | 'cancel'
  | 'clear'
  | 'retryDead'
  | 'dropDead'
  | 'discard';

const keep = { value: 'keep', options: 'keep', steps: 'keep', failures: 'keep', nextRun: 'keep' } as const;
const fresh = { value: 'new', options: 'new', steps: 'drop', failures: 'reset' } as const;

const waiting = waitingStates;
const notQueued: readonly State[] = ['absent', ...finishedStates];
const unblocked: readonly State[] = ['delayed', 'grouped', 'ready'];

/**
 * Every legal transition of a job. `transition()` rejects any other edge and applies the columns, the
 * simulation checks observed edges against the rows, and the manual's state diagram is generated from them.
 *
 * A job that finishes as `completed` or `cancelled` is `absent` as soon as its outcome is not retained, which
 * can be immediately.
 */
export const transitions: Readonly<Record<TransitionCause, TransitionRule>> = {
  // Producers. An id is free after a cancel only if the job was waiting.
  enqueue: { ...fresh, from: ['absent', 'cancelled'], to: waiting, nextRun: 'forbid' },
  reuseId: { ...fresh, from: notQueued, to: waiting, nextRun: 'forbid' },
  replace: { ...fresh, from: waiting, to: waiting, nextRun: 'drop' },
  setNextRun: { ...keep, from: ['running', ...notQueued], to: 'same', nextRun: 'set' },
  replaceNextRun: { ...fresh, from: notQueued, to: unblocked, nextRun: 'drop' },

  // Workers.
  claim: { ...keep, from: ['ready'], to: ['running'] },
  deferSuspect: { ...keep, from: ['ready'], to: ['delayed'] },
  claimSuspect: { ...keep, from: ['delayed'], to: ['running'] },
  step: { ...keep, from: ['running'], to: 'same', steps: 'add' },
  ack: { ...keep, from: ['running'], to: ['completed'] },
  fail: {
    ...keep,
    from: ['running'],
    to: ['delayed', 'ready', 'dead'],
    failures: 'count failure',
    because: 'failed',
  },
  release: { ...keep, from: ['running'], to: ['delayed', 'ready'], because: 'returned' },
  deferUnknownType: { ...keep, from: ['running'], to: ['delayed'], because: 'unknown type' },
  yieldToNextRun: { ...fresh, from: ['running'], to: unblocked, nextRun: 'start' },
  reject: { ...keep, from: ['running'], to: ['dead'] },
  stop: { ...keep, from: ['running'], to: ['cancelled'] },

  // Maintenance.
  crash: {
    ...keep,
    from: ['running'],
    to: ['delayed', 'ready', 'dead'],
    failures: 'count crash',
    because: 'crashed',
  },
  unblock: { ...keep, from: ['held'], to: unblocked, failures: 'reset' },
  failDependent: { ...keep, from: ['held'], to: ['dead'], failures: 'reset' },
  becomeDue: { ...keep, from: ['delayed'], to: ['grouped', 'ready'] },
  correctDueTime: { ...keep, from: ['delayed'], to: ['delayed'] },
  takeSlot: { ...keep, from: ['grouped'], to: ['ready'] },
  readmit: { ...keep, from: ['ready'], to: ['ready'] },
  yieldSlot: { ...keep, from: ['ready'], to: ['grouped'] },
  startNextRun: { ...fresh, from: notQueued, to: unblocked, nextRun: 'start' },
  discard: { ...keep, from: [...waiting, 'running'], to: ['absent'] },

  // Operators.
  change: { ...keep, from: waiting, to: waiting, value: 'update', options: 'update', steps: 'follow value' },
  requestCancel: { ...keep, from: ['running'], to: 'same', nextRun: 'drop' },
  cancel: { ...keep, from: waiting, to: ['cancelled'], nextRun: 'drop' },
  clear: { ...keep, from: waiting, to: ['absent'] },
  dropNextRun: { ...keep, from: [...unblocked, 'running', ...notQueued], to: 'same', nextRun: 'drop' },
  retryDead: {
    ...keep,
    from: ['dead'],
    to: ['held', 'grouped', 'ready'],
    options: 'clear expiry',
    failures: 'reset',
    because: 'retried',
  },
  dropDead: { ...keep, from: ['dead'], to: ['absent'] },
};
