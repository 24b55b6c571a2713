import type { JSX } from 'preact';
import { numberText } from '../../base/format.js';
import type { QueueView } from '../../overview/views.js';
import { Age } from './age.js';
import { Name, ResourceLink } from './names.js';
import { resourceKey } from './route.js';
import { type Column, Table } from './table.js';

/** Queues, with a bar for the jobs of each that wait: its length compares them. */
export function QueueTable({ queues }: { readonly queues: readonly QueueView[] }): JSX.Element {
  const deepest = Math.max(1, ...queues.map(waitingJobs));
  return <Table label="Queues" columns={columns(deepest)} rows={queues} keyOf={resourceKey} />;
}

export function waitingJobs({ jobs }: QueueView): number {
  return jobs.ready + jobs.grouped + jobs.delayed + jobs.held;
}

function columns(deepest: number): Column<QueueView>[] {
  return [
    {
      title: 'Queue',
      cell: (queue) => (
        <>
          <ResourceLink resource={queue} />
          {queue.isPaused && <PausedBy queue={queue} />}
        </>
      ),
    },
    { title: 'Waiting jobs', cell: (queue) => <Depth count={waitingJobs(queue)} deepest={deepest} /> },
    { title: 'Oldest', cell: ({ oldestSince }) => oldestSince && <Age since={oldestSince} /> },
    { title: 'Running', isNumber: true, cell: ({ jobs }) => numberText(jobs.running) },
    {
      title: 'Dead-letter',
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
          by <Name>{pausedBy.name}</Name>
        </>
      )}
      {pausedSince && (
        <>
          {' '}
          for <Age since={pausedSince} />
        </>
      )}
    </small>
  );
}

export function Depth({ count, deepest }: { readonly count: number; readonly deepest: number }): JSX.Element {
  return (
    <span class="depth">
      <span class="count">{numberText(count)}</span>
      <span class="bar" aria-hidden="true">
        <i style={{ width: `${(100 * count) / deepest}%` }} />
      </span>
    </span>
  );
}
