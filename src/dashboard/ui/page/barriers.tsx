import type { ComponentChildren, JSX } from 'preact';
import { numberText, plural } from '../../../base/format.js';
import type { BarrierView, PartyView, ResourceId } from '../../overview/views.js';
import { Age } from './age.js';
import { Heading } from './heading.js';
import { Meter } from './meter.js';
import { HolderName, IdNote, kindLabels, Name, ProcessLink, ResourceLink, withCommas } from './names.js';
import { ProblemList, whyColumn } from './problems.js';
import { resourceKey } from './route.js';
import { Section } from './section.js';
import { type Column, Table } from './table.js';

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
      cell: ({ arrived, required, phase, brokenBy }) => (
        <>
          <Meter count={arrived} total={required} />{' '}
          <small>
            {phaseLabels[phase]}
            {brokenBy && ' (broken)'}
          </small>
        </>
      ),
    },
    ...(barriers.some(({ awaited }) => awaited) ? [awaitedColumn] : []),
    ...(barriers.some(({ matches }) => matches) ? [matchesColumn] : []),
    { title: 'Age', cell: ({ since }) => since && <Age since={since} /> },
  ];
  return <Table label="Barriers and latches" columns={columns} rows={barriers} keyOf={resourceKey} />;
}

const awaitedColumn: Column<BarrierView> = {
  title: 'Waits for',
  cell: ({ awaited, awaitedCount = 0 }) =>
    awaited && (
      <>
        {partyNames(awaited)}
        {awaitedCount > awaited.length && (
          <small> and {numberText(awaitedCount - awaited.length)} more</small>
        )}
      </>
    ),
};

const matchesColumn: Column<BarrierView> = {
  title: 'Matching parties',
  cell: ({ matches }) => matches && partyNames(matches),
};

function partyNames(parties: readonly PartyView[]): ComponentChildren {
  return withCommas(
    parties.map(({ holder, id }) => [
      holder ? <ProcessLink process={holder} /> : <HolderName />,
      <IdNote id={id} />,
    ]),
  );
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
  const {
    phase,
    arrived,
    required,
    since,
    parties,
    awaited = [],
    awaitedCount = 0,
    brokenBy,
    problem,
  } = barrier;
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
        {brokenBy && (
          <>
            {' '}
            The round is broken, because <Name>{brokenBy.name}</Name>{' '}
            {brokenBy.hasThrown ? 'threw an error' : 'died or stopped waiting'}.
          </>
        )}
      </p>
      {problem && <ProblemList problems={[problem]} subject={barrier} />}
      <Parties title="Still inside" parties={awaited} count={awaitedCount} timeTitle="Time since arrival" />
      <Parties
        title={phaseTitles[phase]}
        parties={parties}
        count={arrived}
        timeTitle={phase === 'leaving' ? 'Wait time' : 'Time since arrival'}
      />
    </>
  );
}

const phaseTitles: Readonly<Record<BarrierView['phase'], string>> = {
  arriving: 'Arrived',
  inside: 'Inside',
  leaving: 'Ready to leave',
  open: 'Arrived',
};

interface PartiesProps {
  readonly title: string;
  readonly parties: readonly PartyView[];
  readonly count: number;
  readonly timeTitle: string;
}

function Parties({ title, parties, count, timeTitle }: PartiesProps): JSX.Element {
  const columns: readonly Column<PartyView>[] = [
    ...(parties.some(({ id }) => id !== undefined) ? [idColumn] : []),
    { title: 'Process', cell: ({ holder }) => <HolderName holder={holder} /> },
    { title: timeTitle, cell: ({ since }) => since && <Age since={since} /> },
  ];
  return (
    <Section title={title} shown={parties.length} count={count}>
      <Table label={title} columns={columns} rows={parties} keyOf={({ id = '' }) => id} />
    </Section>
  );
}

const idColumn: Column<PartyView> = {
  title: 'Id',
  cell: ({ id }) => (id === undefined ? <span class="muted">none</span> : <Name>{id}</Name>),
};
