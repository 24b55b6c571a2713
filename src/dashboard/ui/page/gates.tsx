import type { JSX } from 'preact';
import type { GateView } from '../../overview/views.js';
import { Age } from './age.js';
import { ActionButton } from './confirmation.js';
import { HolderName, Name, ResourceLink } from './names.js';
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
  { title: 'Closed by', cell: ({ closedBy }) => closedBy && <HolderName holder={closedBy} /> },
  { title: 'Closed for', cell: ({ since }) => since && <Age since={since} /> },
  { title: '', cell: (gate) => <Open gate={gate} /> },
];

function Open({ gate: { namespace, kind, name } }: { readonly gate: GateView }): JSX.Element {
  return (
    <ActionButton
      about={name}
      confirmation={{
        title: (
          <>
            Open <Name>{name}</Name>?
          </>
        ),
        consequence: 'All processes waiting at this gate will continue immediately.',
        verb: 'Open',
        action: { do: 'open', thing: { namespace, kind, name } },
      }}
    >
      Open
    </ActionButton>
  );
}
