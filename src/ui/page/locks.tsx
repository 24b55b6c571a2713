import type { JSX } from 'preact';
import { counted, numberText } from '../../base/format.js';
import type { LineView, TicketView } from '../../overview/views.js';
import { Age } from './age.js';
import { HolderName, kindLabels, ResourceLink } from './names.js';
import { type Column, Table } from './table.js';
import { resourceKey } from './route.js';

/** More dots than that say no more than the number beside them. */
const mostDots = 12;

/** Locks or elections: who has each, for how long, and who stands behind. */
export function LockTable({
  label,
  lines,
}: {
  readonly label: string;
  readonly lines: readonly LineView[];
}): JSX.Element {
  return (
    <Table
      label={label}
      columns={label === 'Elections' ? elections : locks}
      rows={lines}
      keyOf={resourceKey}
    />
  );
}

const name: Column<LineView>['cell'] = (line) => (
  <>
    <ResourceLink resource={line} />
    {(line.kind === 'rwLock' || line.kind === 'semaphore') && <small> {kindLabels[line.kind]}</small>}
  </>
);
const age: Column<LineView> = {
  title: 'Held for',
  cell: ({ holders: [first] }) => <HeldFor ticket={first} />,
};
const waiting: Column<LineView> = { title: 'Waiters', cell: (line) => <WaiterDots line={line} /> };

const locks: readonly Column<LineView>[] = [
  { title: 'Lock', cell: name },
  { title: 'Holder', cell: (line) => <HeldBy line={line} /> },
  age,
  waiting,
];
const elections: readonly Column<LineView>[] = [
  { title: 'Election', cell: name },
  { title: 'Leader', cell: (line) => <HeldBy line={line} /> },
  age,
  { ...waiting, title: 'Candidates' },
];

/** Since when it holds, or stands in line if that is not known. */
export function HeldFor({ ticket }: { readonly ticket: TicketView | undefined }): JSX.Element | null {
  if (ticket?.heldSince !== undefined) return <Age since={ticket.heldSince} />;
  if (ticket?.since === undefined) return null;
  return (
    <span class="nowrap">
      <abbr title="Upper bound: the time since the holder joined the wait queue">≤</abbr>{' '}
      <Age since={ticket.since} />
    </span>
  );
}

function HeldBy({
  line: { holders, holderCount, limit, used = holderCount },
}: {
  readonly line: LineView;
}): JSX.Element {
  const [first] = holders;
  if (first === undefined) return <span class="muted">none</span>;
  return (
    <>
      <HolderName holder={first.holder} />
      {holderCount > 1 && <small> and {numberText(holderCount - 1)} more</small>}
      {limit !== undefined && <small> ({permitsText(used, limit)})</small>}
    </>
  );
}

export function permitsText(used: number, limit: number): string {
  return `${numberText(used)} of ${counted(limit, 'permit')}`;
}

/** A dot for each that waits, and the number. */
function WaiterDots({ line: { waiters, waiterCount } }: { readonly line: LineView }): JSX.Element | null {
  if (waiterCount === 0) return null;
  const [first] = waiters;
  return (
    <>
      <span class="nowrap">
        <span class="dots" aria-hidden="true">
          {Array.from({ length: Math.min(waiterCount, mostDots) }, (_, index) => (
            <i key={index} />
          ))}
        </span>{' '}
        {numberText(waiterCount)}
      </span>
      {first?.since !== undefined && (
        <small class="nowrap">
          {' '}
          longest <Age since={first.since} />
        </small>
      )}
    </>
  );
}
