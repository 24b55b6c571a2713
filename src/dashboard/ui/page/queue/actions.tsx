import type { ComponentChildren, JSX } from 'preact';
import { counted } from '../../../../base/format.js';
import type {
  GroupPauseView,
  JobGroupDetails,
  JobGroupView,
  JobView,
  QueueView,
  ScheduleView,
} from '../../../overview/views.js';
import { Until } from '../age.js';
import { ActionButton, targetOf } from '../confirmation.js';
import { ExactName, Name } from '../names.js';
import { waitingJobs } from '../queues.js';
import { actionsOn } from './job-actions.js';

// The buttons that change a queue, with the text of their confirmations. They render nothing unless the
// server allows changes.

interface QueueProps {
  readonly queue: QueueView;
}

export const noJobsNote =
  'This group has no waiting, running or dead jobs. Check its name, which must match exactly.';

export function hasNoJobs(group: GroupPauseView | JobGroupDetails): boolean {
  return 'jobs' in group && Object.values(group.jobs).every((count) => count === 0);
}

interface PauseProps extends QueueProps {
  /** @default the whole queue */
  readonly group?: GroupPauseView | JobGroupView;
}

/** Offers to pause or resume a queue or group. A timed pause can be ended early, or made to last. */
export function PauseButtons({ queue, group }: PauseProps): JSX.Element {
  const { isPaused, pausedUntil, pauseVersion } = group ?? queue;
  const button = (
    verb: 'Pause' | 'Resume',
    consequence: ComponentChildren,
    label: string = verb,
  ): JSX.Element => (
    <ActionButton
      about={group ? `group ${group.name}` : queue.name}
      confirmation={{
        title: (
          <>
            {verb} <Subject queue={queue} group={group} />?
          </>
        ),
        consequence,
        verb: group ? `${verb} group` : verb,
        action: {
          do: verb === 'Pause' ? 'pause' : 'resume',
          thing: targetOf(queue),
          ...(group && { group: group.name }),
          ...versionOf(pauseVersion),
        },
      }}
    >
      {label}
    </ActionButton>
  );
  return (
    <>
      {isPaused
        ? button('Resume', <ResumeConsequence queue={queue} {...(group && { group })} />)
        : button('Pause', pauseConsequence(group))}
      {pausedUntil !== undefined &&
        button(
          'Pause',
          <>
            This replaces the pause that ends <Until time={pausedUntil} />. {pauseConsequence(group)}
          </>,
          'Keep paused',
        )}
    </>
  );
}

function pauseConsequence(group: GroupPauseView | undefined): string {
  if (!group)
    return 'Workers will not claim jobs until the queue is resumed. Running jobs will continue, and producers and schedules will keep enqueueing.';
  return hasNoJobs(group)
    ? `${noJobsNote} Jobs that join it later will not start until it is resumed.`
    : 'No job of this group will start until the group is resumed. Running jobs and other groups will continue.';
}

function resumeEffect(queue: QueueView, group: PauseProps['group']): string {
  if (!group)
    return `Workers will start claiming jobs again, except in paused groups. The queue has ${counted(waitingJobs(queue), 'waiting job')}.`;
  if (queue.isPaused) return 'Its jobs will not start yet, because the whole queue is paused too.';
  return 'Its jobs will start again, within the limits of the group and the queue.';
}

function ResumeConsequence({ queue, group }: PauseProps): JSX.Element {
  const { pausedBy, pausedUntil } = group ?? queue;
  return (
    <>
      This ends the pause{pausedBy && [' that ', <Name>{pausedBy.name}</Name>, ' set']}
      {pausedUntil !== undefined && [', which would end ', <Until time={pausedUntil} />]}.{' '}
      {resumeEffect(queue, group)}
    </>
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
          'All its delayed, held, grouped and ready jobs will be permanently deleted, regardless of any search. Jobs ' +
          'that depend on them may be dead-lettered. Running jobs, dead letters and jobs that arrive after this count stay.',
        verb: 'Clear group',
        action: { do: 'cancel', thing: targetOf(queue), id: '*', scope: 'all', group: group.name },
      }}
    >
      Clear
    </ActionButton>
  );
}

function Subject({ queue, group }: QueueProps & { readonly group: GroupPauseView | undefined }): JSX.Element {
  return (
    <>
      {group && (
        <>
          group <ExactName>{group.name}</ExactName> of{' '}
        </>
      )}
      queue <ExactName>{queue.name}</ExactName>
    </>
  );
}

const bulkActions = [
  {
    do: 'retry',
    verb: 'Retry all',
    effect: 'Each job will run again with its attempts reset, unless a dependency was canceled or dropped.',
  },
  {
    do: 'drop',
    verb: 'Drop all',
    effect: 'Each job will be permanently deleted, and jobs that depend on it may be dead-lettered.',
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
            Clear the finished jobs of queue <ExactName>{queue.name}</ExactName>?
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
  schedule: { name, timing, version },
}: QueueProps & { readonly schedule: ScheduleView }): JSX.Element {
  return (
    <ActionButton
      about={`schedule ${name}`}
      confirmation={{
        title: (
          <>
            Delete schedule <ExactName>{name}</ExactName> of queue <ExactName>{queue.name}</ExactName>?
          </>
        ),
        consequence: (
          <>
            The schedule (<Name>{timing}</Name>) will enqueue no more jobs. Jobs that it already enqueued stay
            in the queue. An application that calls schedule() or scheduleAll() when it starts will create the
            schedule again.
          </>
        ),
        verb: 'Delete schedule',
        action: { do: 'cancel', thing: targetOf(queue), id: name, scope: 'schedule', ...versionOf(version) },
      }}
    >
      Delete
    </ActionButton>
  );
}

/** Offers the actions that apply to a job in its current state. */
export function JobButtons({ queue, job }: QueueProps & { readonly job: JobView }): JSX.Element {
  return (
    <>
      {actionsOn(job, queue).map(({ do: name, label, verb, consequence }) => (
        <ActionButton
          key={name}
          about={job.isNextRun ? `next run of ${job.id}` : job.id}
          confirmation={{
            title: (
              <>
                {verb} {job.isNextRun && 'of '}
                <ExactName>{job.id}</ExactName> in queue <ExactName>{queue.name}</ExactName>?
              </>
            ),
            consequence,
            verb,
            action: { do: name, thing: targetOf(queue), id: job.id, ...versionOf(job.version) },
          }}
        >
          {label}
        </ActionButton>
      ))}
    </>
  );
}

function versionOf(version: string | undefined): { readonly version?: string } {
  return version === undefined ? {} : { version };
}
