import type { JobView, QueueView } from '../../../overview/views.js';
import type { UiAction } from '../../action.js';

/** An action on one job, and the words that offer and explain it. */
export interface JobAction {
  readonly do: Extract<UiAction, { readonly id: string }>['do'];
  /** The text of the button that opens the confirmation. */
  readonly label: string;
  /** The text of the button that confirms. It must differ from the dialog's own "Cancel". */
  readonly verb: string;
  /** Everything that the action changes. */
  readonly consequence: string;
}

/** Returns the actions that apply to a job in its current state. */
export function actionsOn(job: JobView, queue: QueueView): readonly JobAction[] {
  if (job.isRecordOnly || job.state === 'completed' || job.state === 'cancelled') return [];
  // Canceling a job again has no effect, except that it drops a next run that was requested since.
  if (job.isCancelled && job.nextValue === undefined) return [];
  if (job.state === 'dead') return [retry(job, queue), drop];
  if (job.isNextRun) return [cancelNextRun];
  return job.state === 'delayed' ? [run(job, queue), cancel(job)] : [cancel(job)];
}

const dependents =
  "jobs that depend on it will be dead-lettered, or will start if this job has dependentsIfFailed: 'run'.";

const drop: JobAction = {
  do: 'drop',
  label: 'Drop',
  verb: 'Drop job',
  consequence: `The job and its value will be permanently deleted, which frees its id. Any ${dependents}`,
};

const cancelNextRun: JobAction = {
  do: 'cancel',
  label: 'Cancel',
  verb: 'Cancel next run',
  consequence:
    'Only the next run and its value will be permanently deleted. The current run is not affected, and its ' +
    'outcome then decides whether dependent jobs start.',
};

function retry(job: JobView, queue: QueueView): JobAction {
  const consequence = sentences(
    `The job will be enqueued again, behind the waiting jobs of its ${job.group === undefined ? 'priority' : 'group'}. Its attempts, errors and expiry are reset, and its completed steps are kept.`,
    // Only a job that never started can still have dependencies, and lists do not read them.
    job.failures === 0 &&
      'If it has dependencies, it waits for those that are unfinished or dead, but may run without those that are gone.',
    queue.isPaused && pausedNote,
  );
  return { do: 'retry', label: 'Retry', verb: 'Retry job', consequence };
}

function run({ group }: JobView, queue: QueueView): JobAction {
  const consequence = sentences(
    'The job will skip the rest of its delay, and wait for a worker like any other job.',
    group !== undefined && 'The order, limits and pause of its group still apply.',
    queue.isPaused && pausedNote,
  );
  return { do: 'run', label: 'Run now', verb: 'Run job', consequence };
}

function cancel({ state, group, nextValue }: JobView): JobAction {
  const isRunning = state === 'running';
  const consequence = sentences(
    isRunning
      ? 'The running handler will be signaled to stop. The job will not be retried, but may still complete.'
      : 'The job and its value will be permanently deleted, which frees its id.',
    nextValue !== undefined && 'Its pending next run will be deleted too.',
    `${isRunning ? 'Unless it completes, any' : 'Any'} ${dependents}`,
    group !== undefined && 'Later jobs of its group will run without it.',
  );
  return { do: 'cancel', label: 'Cancel', verb: 'Cancel job', consequence };
}

const pausedNote = 'The queue is paused, so the job will not start until it is resumed.';

function sentences(...parts: readonly (string | false)[]): string {
  return parts.filter(Boolean).join(' ');
}
