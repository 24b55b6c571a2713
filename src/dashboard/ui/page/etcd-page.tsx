import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import { bytesText, numberText } from '../../../base/format.js';
import type { EtcdMemberView, NamespaceView, Summary } from '../../overview/views.js';
import { Name } from './names.js';
import { ProblemList } from './problems.js';
import { hrefOf } from './route.js';
import { type Column, Table } from './table.js';
import { IsLost } from './view-state.js';

/** Shows the health of etcd and the totals of each namespace. */
export function EtcdPage({ summary }: { readonly summary: Summary }): JSX.Element {
  const { store, namespaces, revision } = summary;
  return (
    <>
      <h1 tabIndex={-1}>etcd</h1>
      <p class="lead">{useHealthText(summary)}</p>
      <ProblemList problems={summary.problems.filter(({ about }) => about === undefined)} />
      {store.alarms.map((alarm) => (
        <p key={alarm} class="dead">
          Alarm: <Name>{alarm}</Name>
        </p>
      ))}
      {store.members.length > 0 && (
        <Table
          label="Members"
          columns={memberColumns}
          rows={store.members}
          keyOf={({ name, address }) => `${name} ${address}`}
        />
      )}
      <dl class="stats">
        <div>
          <dt>Revision</dt>
          <dd>{revision}</dd>
        </div>
        <div>
          <dt>Endpoints</dt>
          <dd>
            <Name>{store.endpoints.join(', ')}</Name>
          </dd>
        </div>
      </dl>
      <section aria-labelledby="namespaces">
        <h2 id="namespaces">Namespaces</h2>
        <Table label="Namespaces" columns={namespaceColumns} rows={namespaces} keyOf={({ name }) => name} />
      </section>
    </>
  );
}

/** Returns a summary such as "3 of 3 etcd members healthy". */
export function useHealthText({ store }: Summary): string {
  if (useContext(IsLost)) return 'Health of etcd unknown';
  const { isAnswering, isRejected, members, memberCount = 0, alarms } = store;
  if (isRejected) return 'etcd is inaccessible';
  if (!isAnswering) return 'etcd is unreachable';
  const healthy = members.filter(({ error }) => error === undefined).length;
  const alarm = alarms.length > 0 ? ', alarm active' : '';
  const unchecked = memberCount > members.length ? ` (${memberCount - members.length} more not checked)` : '';
  return members.length === 0
    ? `Connected${alarm}`
    : `${healthy} of ${members.length} etcd members healthy${unchecked}${alarm}`;
}

function MemberStatus({ member: { error } }: { readonly member: EtcdMemberView }): JSX.Element {
  if (useContext(IsLost)) return <>unknown</>;
  return error === undefined ? <>healthy</> : <b class="dead">{error}</b>;
}

const memberColumns: readonly Column<EtcdMemberView>[] = [
  {
    title: 'Member',
    cell: ({ name, isLeader }) => (
      <>
        <Name>{name}</Name>
        {isLeader && <small> leader</small>}
      </>
    ),
  },
  { title: 'Address', cell: ({ address }) => <Name>{address}</Name> },
  { title: 'Status', cell: (member) => <MemberStatus member={member} /> },
  { title: 'Version', cell: ({ version }) => version },
  {
    title: 'Database size',
    isNumber: true,
    cell: ({ databaseBytes, quotaBytes = 0 }) =>
      databaseBytes !== undefined &&
      bytesText(databaseBytes) + (quotaBytes > 0 ? ` of ${bytesText(quotaBytes)}` : ''),
  },
];

const namespaceColumns: readonly Column<NamespaceView>[] = [
  {
    title: 'Namespace',
    cell: ({ name }) => (
      <a href={hrefOf({ view: 'home', namespace: name })}>
        <Name>{name}</Name>
      </a>
    ),
  },
  number('Locks', ({ locks }) => locks),
  number('Waiters', ({ waiters }) => waiters),
  number('Barriers', ({ barriers }) => barriers),
  number('Rate limiters', ({ rateLimiters }) => rateLimiters),
  number('Elections', ({ elections }) => elections),
  number('Queues', ({ queues }) => queues),
  number('Jobs', ({ jobs }) => jobs),
  number('Dead letters', ({ dead }) => dead),
  number('Members', ({ members }) => members),
  number('Sessions', ({ sessions }) => sessions),
];

function number(title: string, of: (namespace: NamespaceView) => number): Column<NamespaceView> {
  return { title, isNumber: true, cell: (namespace) => numberText(of(namespace)) };
}
