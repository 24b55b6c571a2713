import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { durationText, numberText } from '../../../../base/format.js';
import type { QueueView, WorkerView } from '../../../overview/views.js';
import { Age } from '../age.js';
import { HolderName } from '../names.js';
import { processRowKey } from '../route.js';
import { type Column, Table } from '../table.js';
import { rateText } from './limits.js';

/** More rows than this would push the jobs off the first screen. */
const collapsedRows = 3;

interface WorkersProps {
  readonly queue: QueueView;
  readonly workers: readonly WorkerView[];
}

export function Workers({ queue, workers }: WorkersProps): JSX.Element | null {
  const [isExpanded, setIsExpanded] = useState(false);
  if (workers.length === 0) return null;
  const rows = workers.map((worker, index) => ({ ...worker, key: keyOf(worker, workers.slice(0, index)) }));
  const isTruncated = queue.processes > workers.length;
  return (
    <section class="workers" aria-labelledby="workers">
      <h2 id="workers">Workers</h2>
      <Table
        label="Workers"
        columns={columns}
        rows={isExpanded ? rows : rows.slice(0, collapsedRows)}
        keyOf={({ key }) => key}
      />
      {workers.length > collapsedRows && (
        <button
          type="button"
          class="expander"
          aria-expanded={isExpanded}
          onClick={() => setIsExpanded(!isExpanded)}
        >
          {isExpanded
            ? 'Show fewer workers'
            : `Show ${isTruncated ? 'the first' : 'all'} ${numberText(workers.length)} workers`}
        </button>
      )}
    </section>
  );
}

/** Returns a unique key, even if a process has several workers or the process is unknown. */
function keyOf(worker: WorkerView, earlier: readonly WorkerView[]): string {
  const process = ({ holder }: WorkerView): string => (holder ? processRowKey(holder) : '');
  return `${process(worker)} ${earlier.filter((other) => process(other) === process(worker)).length}`;
}

const columns: readonly Column<WorkerView & { readonly key: string }>[] = [
  { title: 'Worker', cell: ({ holder }) => <HolderName holder={holder} /> },
  {
    title: 'Running',
    cell: ({ running, concurrency }) =>
      concurrency === undefined
        ? numberText(running)
        : `${numberText(running)} of ${numberText(concurrency)}`,
  },
  {
    title: 'Oldest running job',
    cell: ({ runningSince }) => (runningSince ? <Age since={runningSince} /> : '–'),
  },
  {
    title: 'Usual duration',
    cell: ({ usualMs }) => (usualMs === undefined ? '–' : preciseDurationText(usualMs)),
  },
  {
    title: 'Default rate',
    cell: ({ rate }) => (rate ? rateText(rate) : '–'),
  },
  {
    title: 'maxRunning',
    cell: ({ maxRunning }) => (maxRunning === undefined ? '–' : numberText(maxRunning)),
  },
];

function preciseDurationText(ms: number): string {
  if (ms < 1) return 'under 1 ms';
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  return ms < 10_000 ? `${(ms / 1_000).toFixed(1)} s` : durationText(ms);
}
