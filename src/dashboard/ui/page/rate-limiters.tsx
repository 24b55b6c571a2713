import type { JSX } from 'preact';
import { counted, exactDurationText, numberText, plural } from '../../../base/format.js';
import type { RateLimiterView, ResourceId, TicketView } from '../../overview/views.js';
import { Age } from './age.js';
import { Heading } from './heading.js';
import { ticketKey, Waiters } from './locks.js';
import { Meter } from './meter.js';
import { HolderName, kindLabels, ResourceLink } from './names.js';
import { ProblemList, whyColumn } from './problems.js';
import { resourceKey } from './route.js';
import { Section } from './section.js';
import { type Column, Table } from './table.js';

export function RateLimiterTable({
  rateLimiters,
}: {
  readonly rateLimiters: readonly RateLimiterView[];
}): JSX.Element {
  const columns: readonly Column<RateLimiterView>[] = [
    { title: 'Rate limiter', cell: (limiter) => <ResourceLink resource={limiter} /> },
    ...whyColumn(rateLimiters),
    {
      title: 'Tokens used',
      cell: ({ used, rate }) => (
        <>
          <Meter count={used} total={rate?.max} />{' '}
          {rate && <small class="nowrap">per {exactDurationText(rate.perMs)}</small>}
        </>
      ),
    },
    { title: 'Waiters', cell: (limiter) => limiter.waiterCount > 0 && <Waiters of={limiter} /> },
  ];
  return <Table label="Rate limiters" columns={columns} rows={rateLimiters} keyOf={resourceKey} />;
}

interface RateLimiterPageProps {
  readonly resource: ResourceId;
  readonly rateLimiter: RateLimiterView | undefined;
}

export function RateLimiterPage({ resource, rateLimiter }: RateLimiterPageProps): JSX.Element {
  return (
    <>
      <Heading kind={kindLabels.rateLimiter} resource={resource} />
      {rateLimiter ? (
        <RateLimiterDetails limiter={rateLimiter} />
      ) : (
        <p class="lead">Not in use: no tokens were used in the current window, and there are no waiters.</p>
      )}
    </>
  );
}

function RateLimiterDetails({ limiter }: { readonly limiter: RateLimiterView }): JSX.Element {
  const { rate, used, waiters, waiterCount, problem } = limiter;
  return (
    <>
      <p class="lead">
        <Meter count={used} total={rate?.max} /> {plural(rate?.max ?? used, 'token')} used in the current
        window
        {rate && ` of ${exactDurationText(rate.perMs)}`}.{' '}
        {waiterCount === 0 ? 'No waiters' : counted(waiterCount, 'waiter')}.
      </p>
      {problem && <ProblemList problems={[problem]} subject={limiter} />}
      <Section title="Wait queue" shown={waiters.length} count={waiterCount}>
        <Table label="Waiters" columns={waiterColumns} rows={waiters} keyOf={ticketKey} />
      </Section>
    </>
  );
}

const waiterColumns: readonly Column<TicketView>[] = [
  { title: 'Process', cell: ({ holder }) => <HolderName holder={holder} /> },
  { title: 'Wait time', cell: ({ since }) => since && <Age since={since} /> },
  { title: 'Tokens', isNumber: true, cell: ({ permits }) => permits !== undefined && numberText(permits) },
];
