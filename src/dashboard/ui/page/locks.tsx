import type { JSX } from 'preact';
import { counted, numberText } from '../../../base/format.js';
import type { WaitReason } from '../../../index.js';
import type { LockView, TicketView } from '../../overview/views.js';
import { Age, TimeLeft } from './age.js';
import { HolderName, kindLabels, ResourceLink, withCommas } from './names.js';
import { whyColumn } from './problems.js';
import { resourceKey } from './route.js';
import { type Column, Table } from './table.js';

/** The maximum number of dots that illustrate the number of waiters. */
const maxDots = 8;

export function LockTable({ locks }: { readonly locks: readonly LockView[] }): JSX.Element {
  return (
    <Table
      label="Locks"
      columns={columns(locks, ['Lock', 'Holder', 'Waiters'])}
      rows={locks}
      keyOf={resourceKey}
    />
  );
}

export function ElectionTable({ elections }: { readonly elections: readonly LockView[] }): JSX.Element {
  return (
    <Table
      label="Elections"
      columns={columns(elections, ['Election', 'Leader', 'Candidates'])}
      rows={elections}
      keyOf={resourceKey}
    />
  );
}

function columns(
  rows: readonly LockView[],
  [name, holder, waiters]: readonly [string, string, string],
): Column<LockView>[] {
  return [
    {
      title: name,
      cell: (lock) => (
        <>
          <ResourceLink resource={lock} />
          {(lock.kind === 'rwLock' || lock.kind === 'semaphore') && <small> {kindLabels[lock.kind]}</small>}
        </>
      ),
    },
    ...whyColumn(rows),
    { title: holder, cell: (lock) => <HeldBy lock={lock} /> },
    { title: 'Held for', cell: ({ holders: [first] }) => <HeldFor ticket={first} /> },
    ...timeLeftColumn(rows, ({ holders: [first], holderCount }) => (holderCount > 1 ? undefined : first)),
    { title: waiters, cell: (lock) => lock.waiterCount > 0 && <Waiters of={lock} /> },
  ];
}

/** Returns a column for the remaining time of holders, unless no holder has a bound. */
export function timeLeftColumn<Row>(
  rows: readonly Row[],
  holderOf: (row: Row) => TicketView | undefined,
): Column<Row>[] {
  const cell = (row: Row): JSX.Element | undefined => {
    const holder = holderOf(row);
    return holder && (holder.reservedUntil ?? holder.maxHoldUntil) ? <TimeLeft of={holder} /> : undefined;
  };
  return rows.some(cell) ? [{ title: 'Time left', cell }] : [];
}

/** Returns a string that identifies a ticket, for use as a list key. */
export function ticketKey({ key, fencingToken }: TicketView): string {
  return `${fencingToken} ${key}`;
}

/** Shows how long a ticket has been held, or an upper bound if only the time of its creation is known. */
export function HeldFor({ ticket }: { readonly ticket: TicketView | undefined }): JSX.Element | null {
  if (ticket?.mayBeWaiting)
    return <span class="muted">may still be waiting, because the limit was lowered</span>;
  if (ticket?.heldSince !== undefined) return <Age since={ticket.heldSince} />;
  if (ticket?.since === undefined) return null;
  return (
    <span class="nowrap">
      <abbr title="Upper bound: the time since the holder joined the wait queue">≤</abbr>{' '}
      <Age since={ticket.since} />
    </span>
  );
}

function HeldBy({ lock }: { readonly lock: LockView }): JSX.Element {
  const { holders, holderCount, limit, used = holderCount } = lock;
  const [first] = holders;
  if (first === undefined)
    return (
      <span class="muted">
        none
        <FirstWaiter lock={lock} />
      </span>
    );
  return (
    <>
      <HolderName holder={first.holder} owner={first.owner} />
      {holderCount > 1 && <small> and {numberText(holderCount - 1)} more</small>}
      {limit !== undefined && <small> ({permitsText(used, limit)})</small>}
    </>
  );
}

/** Names the first waiter of a lock that has no holder, and explains why it does not hold. */
export function FirstWaiter({
  lock: {
    namespace,
    waiters: [first],
  },
}: {
  readonly lock: LockView;
}): JSX.Element | null {
  if (!first?.waitsFor) return null;
  return (
    <>
      : <HolderName holder={first.holder} /> <WaitsFor namespace={namespace} {...first.waitsFor} />
    </>
  );
}

export function WaitsFor({ reason, ...mutexes }: WaitReason & MutexLinksProps): JSX.Element {
  const names = <MutexLinks {...mutexes} />;
  if (reason === 'yield') return <>is about to yield to a better candidate</>;
  if (reason === 'lock-delay') return <>waits for the lock delay of {names}</>;
  return <>waits for {names}, which its multi-lock also needs</>;
}

export interface TicketProps {
  readonly lock: LockView;
  readonly ticket: TicketView;
}

interface MutexLinksProps {
  readonly namespace: string;
  readonly names: readonly string[];
}

export function MutexLinks({ namespace, names }: MutexLinksProps): JSX.Element {
  return (
    <>{withCommas(names.map((name) => <ResourceLink resource={{ namespace, kind: 'mutex', name }} />))}</>
  );
}

/** Returns the other names of a ticket's multi-lock. */
export function otherNames({ lock, ticket }: TicketProps): readonly string[] {
  return ticket.multiLock?.filter((name) => name !== lock.name) ?? [];
}

export function permitsText(used: number, limit: number): string {
  return `${numberText(used)} of ${counted(limit, 'permit')}`;
}

/** Shows the number of waiters, a dot for each one, and the longest wait. */
export function Waiters({
  of: { waiters, waiterCount, oldestSince = waiters[0]?.since },
}: {
  readonly of: Pick<LockView, 'waiters' | 'waiterCount' | 'oldestSince'>;
}): JSX.Element {
  return (
    <>
      <span class="nowrap">
        <span class="dots" aria-hidden="true">
          {Array.from({ length: Math.min(waiterCount, maxDots) }, (_, index) => (
            <i key={index} />
          ))}
        </span>{' '}
        {numberText(waiterCount)}
      </span>
      {oldestSince !== undefined && (
        <>
          {' '}
          <small class="nowrap">
            longest <Age since={oldestSince} />
          </small>
        </>
      )}
    </>
  );
}
