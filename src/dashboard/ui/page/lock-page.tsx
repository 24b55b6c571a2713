import type { JSX } from 'preact';
import { counted } from '../../../base/format.js';
import type { LockView, TicketView, View } from '../../overview/views.js';
import { Age } from './age.js';
import { blockingChain, WaitChain, WaitCycles, hasLease } from './wait-chain.js';
import { ForceRelease, RequestRelease } from './lock-actions.js';
import {
  FirstWaiter,
  HeldFor,
  MutexLinks,
  otherNames,
  permitsText,
  ticketKey,
  timeLeftColumn,
} from './locks.js';
import { HolderName, kindLabels, Name, ResourceLink } from './names.js';
import { ProblemList } from './problems.js';
import { Section } from './section.js';
import { type Column, Table } from './table.js';
import { Heading } from './heading.js';

type LockPageView = Extract<View, { readonly view: 'line' }>;

export function LockPage({
  view: { line: lock, blockedBy, circles },
}: {
  readonly view: LockPageView;
}): JSX.Element {
  const chain = blockingChain(lock, blockedBy);
  const holds = lock.kind === 'election' ? 'Leader' : 'Holders';
  return (
    <>
      <Heading kind={kindLabels[lock.kind]} resource={lock}>
        <RequestRelease lock={lock} />
      </Heading>
      <Lead lock={lock} />
      {lock.problem && <ProblemList problems={[lock.problem]} subject={lock} />}
      <WaitCycles cycles={circles} />
      {circles.length === 0 && chain.length > 1 && (
        <section aria-labelledby="chain">
          <h2 id="chain">{lock.holderCount > 1 ? 'A' : 'The'} holder is waiting for another lock</h2>
          <WaitChain label="Wait chain" links={chain} />
        </section>
      )}
      <Section title={holds} shown={lock.holders.length} count={lock.holderCount}>
        <Table label={holds} columns={holderColumns(lock, blockedBy)} rows={lock.holders} keyOf={ticketKey} />
      </Section>
      <Section title="Wait queue" shown={lock.waiters.length} count={lock.waiterCount}>
        <Table
          label="Waiters"
          columns={waiterColumns(lock, blockedBy)}
          rows={lock.waiters}
          keyOf={ticketKey}
        />
      </Section>
    </>
  );
}

/** Summarizes the holders and waiters in a sentence. */
function Lead({ lock }: { readonly lock: LockView }): JSX.Element {
  const { holderCount, waiterCount, oldestSince } = lock;
  if (holderCount + waiterCount === 0) return <p class="lead">No holders or waiters.</p>;
  return (
    <p class="lead">
      <Holding lock={lock} />. {waiterCount === 0 ? 'No waiters' : counted(waiterCount, 'waiter')}
      {oldestSince !== undefined && (
        <>
          , longest wait <Age since={oldestSince} />
        </>
      )}
      .
    </p>
  );
}

function Holding({ lock }: { readonly lock: LockView }): JSX.Element {
  const { kind, holders, holderCount, limit, used = holderCount } = lock;
  const [ticket] = holders;
  if (ticket === undefined)
    return (
      <>
        {kind === 'election' ? 'No leader' : 'No holder'}
        <FirstWaiter lock={lock} />
      </>
    );
  return (
    <>
      {kind === 'election' ? 'Led by' : 'Held by'} <HolderName holder={ticket.holder} owner={ticket.owner} />
      {holderCount > 1 && ` and ${counted(holderCount - 1, 'other')}`}
      {limit !== undefined && ` (${permitsText(used, limit)})`}
      {(ticket.heldSince ?? ticket.since) !== undefined && [
        ticket.mayBeWaiting ? ', which ' : ' for ',
        <HeldFor ticket={ticket} />,
      ]}
      {ticket.multiLock && [
        ', in a multi-lock with ',
        <MutexLinks namespace={lock.namespace} names={otherNames({ lock, ticket })} />,
      ]}
    </>
  );
}

function holderColumns(lock: LockView, others: readonly LockView[]): Column<TicketView>[] {
  return [
    { title: 'Holder', cell: ({ holder, owner }) => <HolderName holder={holder} owner={owner} /> },
    { title: 'Held for', cell: (ticket) => <HeldFor ticket={ticket} /> },
    ...timeLeftColumn(lock.holders, (ticket) => ticket),
    ...kindColumns(lock, lock.holders),
    { title: 'Other locks', cell: (ticket) => otherLocks(ticket, others) },
    { title: 'Fencing token', isNumber: true, cell: ({ fencingToken }) => fencingToken },
    { title: '', cell: (ticket) => <ForceRelease lock={lock} ticket={ticket} /> },
  ];
}

function waiterColumns(lock: LockView, others: readonly LockView[]): Column<TicketView>[] {
  // A first waiter blocks the others as a holder does.
  const removal: Column<TicketView> = {
    title: '',
    cell: (ticket) => ticket.waitsFor && <ForceRelease lock={lock} ticket={ticket} />,
  };
  return [
    { title: 'Process', cell: ({ holder }) => <HolderName holder={holder} /> },
    { title: 'Wait time', cell: ({ since }) => since && <Age since={since} /> },
    ...kindColumns(lock, lock.waiters),
    { title: 'Other locks', cell: (ticket) => otherLocks(ticket, others) },
    ...(lock.waiters[0]?.waitsFor ? [removal] : []),
  ];
}

function kindColumns(lock: LockView, tickets: readonly TicketView[]): Column<TicketView>[] {
  const { kind, namespace } = lock;
  if (kind === 'rwLock') return [{ title: 'Mode', cell: ({ mode }) => mode }];
  if (kind === 'semaphore') return [{ title: 'Permits', isNumber: true, cell: ({ permits }) => permits }];
  if (kind === 'election')
    return [
      { title: 'Value', cell: ({ value }) => value !== undefined && <Name>{value}</Name> },
      ...(tickets.some(({ priority }) => priority) ? [priorityColumn] : []),
    ];
  if (!tickets.some(({ multiLock }) => multiLock)) return [];
  return [
    {
      title: 'Multi-lock with',
      cell: (ticket) =>
        ticket.multiLock && <MutexLinks namespace={namespace} names={otherNames({ lock, ticket })} />,
    },
  ];
}

const priorityColumn: Column<TicketView> = {
  title: 'Priority',
  isNumber: true,
  cell: ({ priority = 0 }) => priority,
};

/** Shows the other locks that the ticket's session holds or waits for. */
function otherLocks({ lease }: TicketView, others: readonly LockView[]): JSX.Element | undefined {
  const held = others.filter(({ holders }) => hasLease(holders, lease));
  const wanted = others.filter(({ waiters }) => hasLease(waiters, lease));
  if (held.length + wanted.length === 0) return undefined;
  return (
    <>
      {held.map((other) => (
        <span class="holds" key={`held ${other.kind} ${other.name}`}>
          holds <ResourceLink resource={other} />{' '}
        </span>
      ))}
      {wanted.map((other) => (
        <span class="waits" key={`wanted ${other.kind} ${other.name}`}>
          waits for <ResourceLink resource={other} />{' '}
          {other.holders[0] && (
            <small>
              (held by <HolderName holder={other.holders[0].holder} owner={other.holders[0].owner} />){' '}
            </small>
          )}
        </span>
      ))}
    </>
  );
}
