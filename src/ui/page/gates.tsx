import type { JSX } from 'preact';
import type { GateView } from '../../overview/views.js';
import { Age } from './age.js';
import { ChangeButton } from './changes.js';
import { HolderName, Name, ThingLink } from './names.js';
import { keyOfThing } from './place.js';
import { type Column, Table } from './table.js';

export function Gates({ gates }: { readonly gates: readonly GateView[] }): JSX.Element {
  return <Table label="Closed gates" columns={columns} rows={gates} keyOf={keyOfThing} />;
}

const columns: readonly Column<GateView>[] = [
  { title: 'Gate', cell: (gate) => <ThingLink thing={gate} /> },
  { title: 'Closed by', cell: ({ closedBy }) => closedBy && <HolderName holder={closedBy} /> },
  { title: 'Closed for', cell: ({ since }) => since && <Age since={since} /> },
  { title: '', cell: (gate) => <Open gate={gate} /> },
];

function Open({ gate: { namespace, kind, name } }: { readonly gate: GateView }): JSX.Element {
  return (
    <ChangeButton
      about={name}
      question={{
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
    </ChangeButton>
  );
}
