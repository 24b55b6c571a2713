import type { JSX } from 'preact';
import { numberText, plural } from '../../../base/format.js';
import type { QueueView } from '../../overview/views.js';
import { Age } from './age.js';
import { Name, ProcessLink, ResourceLink } from './names.js';
import { whyColumn } from './problems.js';
import { resourceKey } from './route.js';
import { type Column, Table } from './table.js';

/** Lists queues with the reason why each one is stuck. The bars compare their waiting jobs. */
export function QueueTable({ queues }: { readonly queues: readonly QueueView[] }): JSX.Element {
  return <Table label="Queues" columns={columns(queues)} rows={queues} keyOf={resourceKey} />;
}

/** Counts the jobs that `queue.jobs` lists as `waiting`. */
export function waitingJobs({ jobs }: Pick<QueueView, 'jobs'>): number {
  return jobs.ready + jobs.grouped + jobs.delayed + jobs.held;
}

function columns(queues: readonly QueueView[]): Column<QueueView>[] {
  const deepest = Math.max(1, ...queues.map(waitingJobs));
  return [
    {
      title: 'Queue',
      cell: (queue) => (
        <>
          <ResourceLink resource={queue} />
          {queue.isPaused && <PausedBy queue={queue} />}
          <PausedGroups queue={queue} />
        </>
      ),
    },
    ...whyColumn(queues),
    { title: 'Waiting jobs', cell: (queue) => <Depth count={waitingJobs(queue)} deepest={deepest} /> },
    {
      title: 'Oldest',
      cell: ({ oldestSince, oldestGroupedSince }) => {
        const [since] = [oldestSince, oldestGroupedSince].sort();
        return since && <Age since={since} />;
      },
    },
    { title: 'Running', isNumber: true, cell: ({ jobs }) => numberText(jobs.running) },
    { title: 'Worker processes', isNumber: true, cell: ({ processes }) => numberText(processes) },
    {
      title: 'Completed per minute',
      isNumber: true,
      cell: ({ perMinute }) => (perMinute ? numberText(Math.round(perMinute.completed)) : '–'),
    },
    {
      title: 'Dead letters',
      isNumber: true,
      cell: ({ jobs }) => (jobs.dead > 0 ? <b class="dead">{numberText(jobs.dead)}</b> : '0'),
    },
  ];
}

function PausedBy({ queue: { pausedBy, pausedSince } }: { readonly queue: QueueView }): JSX.Element {
  return (
    <small class="paused">
      {' '}
      paused
      {pausedBy && (
        <>
          {' '}
          by <ProcessLink process={pausedBy} />
        </>
      )}
      {pausedSince && (
        <>
          {' '}
          <Age since={pausedSince} /> ago
        </>
      )}
    </small>
  );
}

function PausedGroups({ queue: { pausedGroups } }: { readonly queue: QueueView }): JSX.Element | null {
  if (!pausedGroups) return null;
  const { names, count } = pausedGroups;
  return (
    <small>
      {' '}
      paused {plural(count, 'group')}: <Name>{names.join(', ')}</Name>
      {count > names.length && ` and ${numberText(count - names.length)} more`}
    </small>
  );
}

function Depth({ count, deepest }: { readonly count: number; readonly deepest: number }): JSX.Element {
  return (
    <span class="depth">
      <span class="count">{numberText(count)}</span>
      <span class="bar" aria-hidden="true">
        <i style={{ width: `${(100 * count) / deepest}%` }} />
      </span>
    </span>
  );
}
