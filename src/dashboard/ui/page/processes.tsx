import type { JSX } from 'preact';
import { numberText } from '../../../base/format.js';
import type { ProcessView } from '../../overview/views.js';
import { HolderName, Name } from './names.js';
import { processRowKey } from './route.js';
import { type Column, Table } from './table.js';

export function ProcessTable({ processes }: { readonly processes: readonly ProcessView[] }): JSX.Element {
  return <Table label="Processes" columns={columns} rows={processes} keyOf={processRowKey} />;
}

const columns: readonly Column<ProcessView>[] = [
  { title: 'Process', cell: (process) => <HolderName holder={process} /> },
  { title: 'Namespaces', cell: ({ namespaces }) => <Name>{namespaces.join(', ')}</Name> },
  { title: 'Holds', isNumber: true, cell: ({ holdCount }) => numberText(holdCount) },
  { title: 'Waits', isNumber: true, cell: ({ waitCount }) => numberText(waitCount) },
  { title: 'Running jobs', isNumber: true, cell: ({ jobCount }) => numberText(jobCount) },
];
