import type { JSX } from 'preact';
import { counted, numberText } from '../../../base/format.js';
import type { LockView, TicketView, View } from '../../overview/views.js';
import type { UiTarget } from '../action.js';
import { Age } from './age.js';
import { blockingChain, WaitChain, WaitCycles, hasLease } from './wait-chain.js';
import { ActionButton } from './confirmation.js';
import { HeldFor, permitsText, ticketKey, timeLeftColumn } from './locks.js';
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
          <h2 id="chain">The holder is waiting for another lock</h2>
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
  const { holders, holderCount, waiters, waiterCount, limit, used = holderCount } = lock;
  const [first] = holders;
  const label = lock.kind === 'election' ? 'Led by' : 'Held by';
  if (first === undefined)
    return <p class="lead">{waiterCount === 0 ? 'No holders or waiters.' : 'No holders.'}</p>;
  return (
    <p class="lead">
      {label} <HolderName holder={first.holder} owner={first.owner} />
      {holderCount > 1 && ` and ${counted(holderCount - 1, 'other')}`}
      {limit !== undefined && ` (${permitsText(used, limit)})`}
      {(first.heldSince ?? first.since) !== undefined && (
        <>
          {' '}
          for <HeldFor ticket={first} />
        </>
      )}
      . {waiterCount === 0 ? 'No waiters.' : counted(waiterCount, 'waiter')}
      {waiters[0]?.since !== undefined && (
        <>
          , longest wait <Age since={waiters[0].since} />.
        </>
      )}
      {waiterCount > 0 && waiters[0]?.since === undefined && '.'}
    </p>
  );
}

function RequestRelease({ lock }: { readonly lock: LockView }): JSX.Element | null {
  const [first] = lock.holders;
  if (first?.holder === undefined) return null; // only a Conclave process can receive the request
  const recipients =
    lock.holderCount > 1 ? (
      `its ${numberText(lock.holderCount)} holders`
    ) : (
      <HolderName holder={first.holder} />
    );
  return (
    <ActionButton
      about={lock.name}
      confirmation={{
        title: (
          <>
            Request the release of <Name>{lock.name}</Name>?
          </>
        ),
        consequence: (
          <>
            This sends a release request with your reason to {recipients}. Applications that handle release
            requests finish their current work first. Other applications ignore the request.
          </>
        ),
        verb: 'Request release',
        action: { do: 'ask', thing: targetOf(lock), reason: '' },
      }}
    >
      Request release
    </ActionButton>
  );
}

function targetOf({ namespace, kind, name }: LockView): UiTarget {
  return { namespace, kind, name };
}

function holderColumns(lock: LockView, others: readonly LockView[]): Column<TicketView>[] {
  return [
    { title: 'Holder', cell: ({ holder, owner }) => <HolderName holder={holder} owner={owner} /> },
    { title: 'Held for', cell: (ticket) => <HeldFor ticket={ticket} /> },
    ...timeLeftColumn(lock.holders, (ticket) => ticket),
    ...kindColumns(lock),
    { title: 'Other locks', cell: (ticket) => otherLocks(ticket, others) },
    { title: 'Fencing token', isNumber: true, cell: ({ fencingToken }) => fencingToken },
    { title: '', cell: (ticket) => <ForceRelease lock={lock} ticket={ticket} /> },
  ];
}

function waiterColumns(lock: LockView, others: readonly LockView[]): Column<TicketView>[] {
  return [
    { title: 'Process', cell: ({ holder }) => <HolderName holder={holder} /> },
    { title: 'Wait time', cell: ({ since }) => since && <Age since={since} /> },
    ...kindColumns(lock),
    { title: 'Other locks', cell: (ticket) => otherLocks(ticket, others) },
  ];
}

function kindColumns({ kind }: LockView): Column<TicketView>[] {
  if (kind === 'rwLock') return [{ title: 'Mode', cell: ({ mode }) => mode }];
  if (kind === 'semaphore') return [{ title: 'Permits', isNumber: true, cell: ({ permits }) => permits }];
  if (kind === 'election')
    return [{ title: 'Value', cell: ({ value }) => value !== undefined && <Name>{value}</Name> }];
  return [];
}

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

function ForceRelease({
  lock,
  ticket,
}: {
  readonly lock: LockView;
  readonly ticket: TicketView;
}): JSX.Element {
  const { key, fencingToken, holder, owner } = ticket;
  return (
    <ActionButton
      about={holder?.name ?? owner ?? key}
      confirmation={{
        title: (
          <>
            Force-release <Name>{lock.name}</Name> from <HolderName holder={holder} owner={owner} />?
          </>
        ),
        consequence: (
          <>
            The holder immediately loses {lock.kind === 'election' ? 'leadership' : 'the lock'}, whatever it
            is doing, and{' '}
            {lock.waiterCount > 0 ? (
              <HolderName holder={lock.waiters[0]?.holder} />
            ) : (
              'the next process to request it'
            )}{' '}
            takes over{lock.holderCount > 1 && ' once the remaining holders allow it'}. Later writes by the
            old holder are rejected only by systems that check fencing tokens.
            {holder ? ' The holder receives your reason.' : ' The holder is not notified.'}
          </>
        ),
        verb: 'Force-release',
        action: { do: 'force', thing: targetOf(lock), reason: '', key, fencingToken },
      }}
    >
      Force-release
    </ActionButton>
  );
}
