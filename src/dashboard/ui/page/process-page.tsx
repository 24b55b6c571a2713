import type { ComponentChildren, JSX } from 'preact';
import { counted, numberText, plural } from '../../../base/format.js';
import type { ProcessDetails, ResourceId, RoleView, WaitView } from '../../overview/views.js';
import { Age } from './age.js';
import { HeldFor, ticketKey, WaitsFor } from './locks.js';
import {
  HolderName,
  IdNote,
  JobIdLink,
  kindLabels,
  Name,
  ProcessLink,
  ResourceLink,
  withCommas,
} from './names.js';
import { ProblemList, whyColumn } from './problems.js';
import { resourceKey } from './route.js';
import { Section } from './section.js';
import { type Column, Table } from './table.js';

/** Shows what a process waits for, holds, runs and takes part in. */
export function ProcessPage({ process }: { readonly process: ProcessDetails }): JSX.Element {
  const { name, host, pid, holds, waits, jobs, roles, problems } = process;
  return (
    <>
      <header class="heading">
        <h1 tabIndex={-1}>
          <span class="kind">process</span> <Name>{name}</Name>{' '}
          <small>
            pid {pid} on <Name>{host}</Name>
          </small>
        </h1>
      </header>
      <Lead process={process} />
      <ProblemList problems={problems} />
      <Section title="Waits for" shown={waits.length} count={process.waitCount}>
        <WaitTable waits={waits} />
      </Section>
      <Section title="Holds" shown={holds.length} count={process.holdCount}>
        <Table label="Holds" columns={holdColumns} rows={holds} keyOf={({ ticket }) => ticketKey(ticket)} />
      </Section>
      <Section title="Running jobs" shown={jobs.length} count={process.jobCount}>
        <Table
          label="Running jobs"
          columns={jobColumns}
          rows={jobs}
          keyOf={({ queue, id }) => resourceKey(queue) + id}
        />
      </Section>
      <Section title="Roles" shown={roles.length} count={process.roleCount}>
        <Table
          label="Roles"
          columns={roleColumns}
          rows={roles}
          keyOf={(role) => `${resourceKey(role)} ${role.role} ${role.id}`}
        />
      </Section>
    </>
  );
}

function Lead({ process }: { readonly process: ProcessDetails }): JSX.Element {
  const { namespaces, holdCount, waitCount, jobCount, roleCount } = process;
  if (namespaces.length === 0)
    return (
      <p class="lead">
        This process has no session. It has exited, lost its lease, or is not using any resource.
      </p>
    );
  return (
    <p class="lead">
      {counted(holdCount, 'hold')}, {counted(waitCount, 'wait')}, {counted(jobCount, 'running job')} and{' '}
      {counted(roleCount, 'role')} in {plural(namespaces.length, 'namespace')}{' '}
      <Name>{namespaces.join(', ')}</Name>.
    </p>
  );
}

const resourceColumn: Column<{ readonly resource: ResourceId }> = {
  title: 'Resource',
  cell: ({ resource }) => (
    <>
      <ResourceLink resource={resource} /> <small>{kindLabels[resource.kind]}</small>
    </>
  ),
};

function WaitTable({ waits }: { readonly waits: readonly WaitView[] }): JSX.Element {
  const columns: readonly Column<WaitView>[] = [
    resourceColumn,
    ...whyColumn(waits),
    {
      title: waits.some(({ resource }) => resource.kind === 'doubleBarrier') ? 'Blocked by' : 'Held by',
      cell: heldBy,
    },
    { title: 'Wait time', cell: ({ since }) => since && <Age since={since} /> },
  ];
  return (
    <Table label="Waits" columns={columns} rows={waits} keyOf={({ resource }) => resourceKey(resource)} />
  );
}

function heldBy({ resource, holders, owner, waitsFor }: WaitView): ComponentChildren {
  if (waitsFor)
    return (
      <span class="muted">
        none: this process <WaitsFor namespace={resource.namespace} {...waitsFor} />
      </span>
    );
  if (owner !== undefined) return <HolderName owner={owner} />;
  return withCommas(holders.map((holder) => <ProcessLink process={holder} />));
}

const holdColumns: readonly Column<ProcessDetails['holds'][number]>[] = [
  resourceColumn,
  { title: 'Held for', cell: ({ ticket }) => <HeldFor ticket={ticket} /> },
  { title: 'Waiters', isNumber: true, cell: ({ waiterCount }) => numberText(waiterCount) },
];

const jobColumns: readonly Column<ProcessDetails['jobs'][number]>[] = [
  { title: 'Job', cell: ({ queue, id }) => <JobIdLink queue={queue} id={id} /> },
  { title: 'Queue', cell: ({ queue }) => <ResourceLink resource={queue} /> },
  { title: 'Running for', cell: ({ since }) => since && <Age since={since} /> },
];

const roleLabels: Readonly<Record<RoleView['role'], string>> = {
  inside: 'Party that is inside',
  closedWhileAlive: 'Keeps it closed until its session ends',
  closed: 'Closed it',
  worker: 'Worker',
  member: 'Member',
  standby: 'Standby member',
  candidate: 'Candidate',
  tokens: 'Has tokens in the current window',
  arrived: 'Has arrived',
};

const roleColumns: readonly Column<RoleView>[] = [
  { ...resourceColumn, cell: (resource) => resourceColumn.cell({ resource }) },
  { title: 'Role', cell: ({ role, id }) => [roleLabels[role], <IdNote id={id} />] },
];
