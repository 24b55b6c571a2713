import type { JSX } from 'preact';
import { counted } from '../../../../base/format.js';
import type { JobGroupDetails, JobGroupView, JobView, QueueView } from '../../../overview/views.js';
import type { UiAction, UiTarget } from '../../action.js';
import { ActionButton } from '../confirmation.js';
import { Name } from '../names.js';
import { waitingJobs } from '../queues.js';

// The buttons that change a queue, with the text of their confirmations. They render nothing unless the
// server allows changes.

interface QueueProps {
  readonly queue: QueueView;
}

export function PauseButton({ queue }: QueueProps): JSX.Element {
  const verb = queue.isPaused ? 'Resume' : 'Pause';
  return (
    <ActionButton
      about={queue.name}
      confirmation={{
        title: (
          <>
            {verb} <Name>{queue.name}</Name>?
          </>
        ),
        consequence: queue.isPaused
          ? `Workers will start claiming jobs again. The queue has ${counted(waitingJobs(queue), 'waiting job')}.`
          : `Workers will not claim jobs until the queue is resumed. ${counted(queue.jobs.running, 'running job')} will continue.`,
        verb,
        action: { do: queue.isPaused ? 'resume' : 'pause', thing: targetOf(queue) },
      }}
    >
      {verb}
    </ActionButton>
  );
}

export function PauseGroupButton({
  queue,
  group,
}: QueueProps & { readonly group: JobGroupView }): JSX.Element {
  const verb = group.isPaused ? 'Resume' : 'Pause';
  return (
    <ActionButton
      about={`group ${group.name}`}
      confirmation={{
        title: (
          <>
            {verb} <Subject queue={queue} group={group} />?
          </>
        ),
        consequence: group.isPaused
          ? `Its jobs will start again, within the limits of the group and the queue. It has ${counted(group.grouped, 'grouped job')}.`
          : 'No job of this group will start until the group is resumed. Running jobs and other groups will continue.',
        verb: `${verb} group`,
        action: { do: group.isPaused ? 'resume' : 'pause', thing: targetOf(queue), group: group.name },
      }}
    >
      {verb}
    </ActionButton>
  );
}

export function ClearGroupButton({
  queue,
  group,
}: QueueProps & { readonly group: JobGroupDetails }): JSX.Element {
  return (
    <ActionButton
      about={`group ${group.name}`}
      confirmation={{
        title: (
          <>
            Clear <Subject queue={queue} group={group} />?
          </>
        ),
        describeScope: ({ jobs }) => `This applies to ${counted(jobs, 'waiting job')}.`,
        consequence:
          'They will be permanently deleted, whether they are delayed, held, grouped or ready, and regardless of the ' +
          'selected tab or search. Jobs that depend on them may be dead-lettered. Running jobs, dead letters and ' +
          'jobs that arrive after this count stay.',
        verb: 'Clear group',
        action: { do: 'cancel', thing: targetOf(queue), id: '*', scope: 'all', group: group.name },
      }}
    >
      Clear
    </ActionButton>
  );
}

function Subject({ queue, group }: QueueProps & { readonly group: JobGroupView | undefined }): JSX.Element {
  return (
    <>
      {group && (
        <>
          group <Name>{group.name}</Name> of{' '}
        </>
      )}
      queue <Name>{queue.name}</Name>
    </>
  );
}

const dependentsNote = 'Jobs that depend on it may be dead-lettered.';

const bulkActions = [
  {
    do: 'retry',
    verb: 'Retry all',
    effect:
      'They will run again, with their attempt counts reset, unless a dependency was canceled or dropped.',
  },
  {
    do: 'drop',
    verb: 'Drop all',
    effect: 'They will be permanently deleted, and jobs that depend on them may be dead-lettered.',
  },
] as const;

/** Offers to retry or drop all dead letters of a queue, or of one of its groups. */
export function DeadLetterButtons({
  queue,
  group,
}: QueueProps & { readonly group?: JobGroupDetails }): JSX.Element {
  return (
    <>
      {bulkActions.map(({ do: name, verb, effect }) => (
        <ActionButton
          key={name}
          about={`dead-letter jobs of ${(group ?? queue).name}`}
          confirmation={{
            title: (
              <>
                {verb} dead-letter jobs of <Subject queue={queue} group={group} />?
              </>
            ),
            describeScope: ({ jobs }) => `This applies to ${counted(jobs, 'dead-letter job')}.`,
            consequence: `${effect} Jobs that are dead-lettered after this count stay.`,
            verb,
            action: {
              do: name,
              thing: targetOf(queue),
              id: '*',
              scope: 'all',
              ...(group && { group: group.name }),
            },
          }}
        >
          {verb}
        </ActionButton>
      ))}
    </>
  );
}

export function ClearFinishedButton({ queue }: QueueProps): JSX.Element {
  return (
    <ActionButton
      about={queue.name}
      confirmation={{
        title: (
          <>
            Clear the finished jobs of queue <Name>{queue.name}</Name>?
          </>
        ),
        describeScope: ({ jobs, records }) =>
          `This applies to ${counted(jobs, 'retained outcome')} and ${counted(records, 'record')} of recent jobs.`,
        consequence:
          'The outcomes and results of completed and canceled jobs, and all records on the Recent tab, will be ' +
          "permanently deleted. This frees their ids early, so a producer's retry can create a second job. " +
          'Dead letters stay, as do outcomes that other jobs depend on, and jobs that finish after this count.',
        verb: 'Clear finished jobs',
        action: { do: 'drop', thing: targetOf(queue), id: '*', scope: 'all', state: 'finished' },
      }}
    >
      Clear finished jobs
    </ActionButton>
  );
}

export function DeleteScheduleButton({
  queue,
  schedule,
}: QueueProps & { readonly schedule: string }): JSX.Element {
  return (
    <ActionButton
      about={`schedule ${schedule}`}
      confirmation={{
        title: (
          <>
            Delete schedule <Name>{schedule}</Name> of queue <Name>{queue.name}</Name>?
          </>
        ),
        consequence:
          'The schedule will enqueue no more jobs. Jobs that it already enqueued stay in the queue. An ' +
          'application that calls schedule() when it starts will create the schedule again.',
        verb: 'Delete schedule',
        action: { do: 'cancel', thing: targetOf(queue), id: schedule, scope: 'schedule' },
      }}
    >
      Delete
    </ActionButton>
  );
}

interface JobAction {
  readonly do: Extract<UiAction, { readonly id: string }>['do'];
  /** The text of the button that opens the confirmation. */
  readonly label: string;
  /** The text of the button that confirms. It must differ from the dialog's own "Cancel". */
  readonly verb: string;
  readonly consequence: string;
}

const retry: JobAction = {
  do: 'retry',
  label: 'Retry',
  verb: 'Retry job',
  consequence: 'The job will run again, with its attempt count reset.',
};
const drop: JobAction = {
  do: 'drop',
  label: 'Drop',
  verb: 'Drop job',
  consequence: `The job and its value will be permanently deleted. ${dependentsNote}`,
};
const run: JobAction = {
  do: 'run',
  label: 'Run now',
  verb: 'Run job',
  consequence: 'The job will skip its delay and run as soon as a worker is free.',
};
const cancel: JobAction = {
  do: 'cancel',
  label: 'Cancel',
  verb: 'Cancel job',
  consequence: `The job will be permanently deleted. If it is running, its handler is signaled to stop, but may still complete. ${dependentsNote}`,
};
const actionsByState: Readonly<Record<JobView['state'], readonly JobAction[]>> = {
  delayed: [run, cancel],
  held: [cancel],
  grouped: [cancel],
  ready: [cancel],
  running: [cancel],
  completed: [],
  cancelled: [],
  dead: [retry, drop],
};

/** Offers the actions that apply to a job in its current state. */
export function JobButtons({ queue, job }: QueueProps & { readonly job: JobView }): JSX.Element {
  return (
    <>
      {actionsByState[job.state].map(({ do: name, label, verb, consequence }) => (
        <ActionButton
          key={name}
          about={job.id}
          confirmation={{
            title: (
              <>
                {verb} <Name>{job.id}</Name> in queue <Name>{queue.name}</Name>?
              </>
            ),
            consequence,
            verb,
            action: { do: name, thing: targetOf(queue), id: job.id },
          }}
        >
          {label}
        </ActionButton>
      ))}
    </>
  );
}

function targetOf({ namespace, kind, name }: QueueView): UiTarget {
  return { namespace, kind, name };
}
