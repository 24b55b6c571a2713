import type { JSX } from 'preact';
import type { GateView } from '../../overview/views.js';
import { Age } from './age.js';
import { ActionButton, targetOf } from './confirmation.js';
import { ExactName, HolderName, ResourceLink } from './names.js';
import { whyColumn } from './problems.js';
import { resourceKey } from './route.js';
import { type Column, Table } from './table.js';

export function GateTable({ gates }: { readonly gates: readonly GateView[] }): JSX.Element {
  return (
    <Table
      label="Closed gates"
      columns={[nameColumn, ...whyColumn(gates), ...columns]}
      rows={gates}
      keyOf={resourceKey}
    />
  );
}

const nameColumn: Column<GateView> = { title: 'Gate', cell: (gate) => <ResourceLink resource={gate} /> };
const columns: readonly Column<GateView>[] = [
  {
    title: 'Closed by',
    cell: ({ closedBy, whileAlive }) => (
      <>
        <HolderName holder={closedBy} />
        {whileAlive && <small> until its session ends</small>}
      </>
    ),
  },
  { title: 'Closed for', cell: ({ since }) => since && <Age since={since} /> },
  { title: '', cell: (gate) => <Open gate={gate} /> },
];

function Open({ gate }: { readonly gate: GateView }): JSX.Element {
  const { name, revision, closedBy, since } = gate;
  return (
    <ActionButton
      about={name}
      confirmation={{
        title: (
          <>
            Open gate <ExactName>{name}</ExactName>?
          </>
        ),
        consequence: (
          <>
            The gate was closed by <HolderName holder={closedBy} />
            {since !== undefined && [' ', <Age since={since} />, ' ago']}. That process is not notified, and
            all processes waiting at the gate will continue immediately. If the gate is opened and closed
            again before you confirm, it stays closed.
          </>
        ),
        verb: 'Open',
        action: { do: 'open', thing: targetOf(gate), revision },
      }}
    >
      Open
    </ActionButton>
  );
}
