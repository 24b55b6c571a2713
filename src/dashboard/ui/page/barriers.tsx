import type { JSX } from 'preact';
import { plural } from '../../../base/format.js';
import type { BarrierView, ResourceId } from '../../overview/views.js';
import { Age } from './age.js';
import { Heading } from './heading.js';
import { Meter } from './meter.js';
import { HolderName, kindLabels, Name, ResourceLink } from './names.js';
import { ProblemList, whyColumn } from './problems.js';
import { resourceKey } from './route.js';
import { Section } from './section.js';
import { type Column, Table } from './table.js';

type Party = BarrierView['parties'][number];

const phaseLabels: Readonly<Record<BarrierView['phase'], string>> = {
  arriving: 'arrived',
  inside: 'inside',
  leaving: 'ready to leave',
  open: 'arrived (open)',
};

export function BarrierTable({ barriers }: { readonly barriers: readonly BarrierView[] }): JSX.Element {
  const columns: readonly Column<BarrierView>[] = [
    {
      title: 'Barrier',
      cell: (barrier) => (
        <>
          <ResourceLink resource={barrier} /> <small>{kindLabels[barrier.kind]}</small>
        </>
      ),
    },
    ...whyColumn(barriers),
    {
      title: 'Parties',
      cell: ({ arrived, required, phase }) => (
        <>
          <Meter count={arrived} total={required} /> <small>{phaseLabels[phase]}</small>
        </>
      ),
    },
    { title: 'Age', cell: ({ since }) => since && <Age since={since} /> },
  ];
  return <Table label="Barriers and latches" columns={columns} rows={barriers} keyOf={resourceKey} />;
}

interface BarrierPageProps {
  readonly resource: ResourceId;
  readonly barrier: BarrierView | undefined;
}

export function BarrierPage({ resource, barrier }: BarrierPageProps): JSX.Element {
  return (
    <>
      <Heading kind={kindLabels[resource.kind]} resource={resource} />
      {barrier ? <BarrierDetails barrier={barrier} /> : <p class="lead">Not in use: no party has arrived.</p>}
    </>
  );
}

function BarrierDetails({ barrier }: { readonly barrier: BarrierView }): JSX.Element {
  const { kind, phase, arrived, required, since, parties, problem } = barrier;
  return (
    <>
      <p class="lead">
        <Meter count={arrived} total={required} /> {plural(required ?? arrived, 'party', 'parties')}{' '}
        {phaseLabels[phase]}
        {since !== undefined && (
          <>
            , the first <Age since={since} /> ago
          </>
        )}
        .
      </p>
      {problem && <ProblemList problems={[problem]} subject={barrier} />}
      <Section title="Parties" shown={parties.length} count={Math.max(arrived, parties.length)}>
        <Table
          label="Parties"
          columns={kind === 'latch' ? [arrivalColumn, ...partyColumns] : partyColumns}
          // One process can be several parties, and only the arrivals at a latch have ids.
          rows={parties.map((party, index) => ({ ...party, key: party.id ?? String(index) }))}
          keyOf={({ key }: Party & { readonly key: string }) => key}
        />
      </Section>
    </>
  );
}

const arrivalColumn: Column<Party> = {
  title: 'Arrival id',
  cell: ({ id }) => id !== undefined && <Name>{id}</Name>,
};

const partyColumns: readonly Column<Party>[] = [
  { title: 'Process', cell: ({ holder }) => <HolderName holder={holder} /> },
  { title: 'Time since arrival', cell: ({ since }) => since && <Age since={since} /> },
];
