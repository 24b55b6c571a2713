import type { JSX } from 'preact';
import { counted, numberText } from '../../../base/format.js';
import type { JobLink, ListName, TopRows, View } from '../../overview/views.js';
import { HistoryCharts } from './chart.js';
import { ListTable } from './list-page.js';
import { JobIdLink, Name, ResourceLink } from './names.js';
import { ProblemList } from './problems.js';
import { linkStateLabels } from './queue/states.js';
import { type Filter, hrefOf, listNames, listTitles, resourceKey } from './route.js';
import { Section } from './section.js';
import { SummaryStrip } from './summary-strip.js';
import { isSelected, problemCounts, problemsIn, unreadQueuesIn } from './summary.js';
import { type Column, Table } from './table.js';
import { WaitCycles } from './wait-chain.js';

interface HomeProps {
  readonly view: Extract<View, { readonly view: 'home' }>;
  readonly filter: Filter;
}

/** Shows the overview or the search results, followed by the top rows of each list. */
export function Home({ view, filter }: HomeProps): JSX.Element {
  const cycles = view.circles.filter(({ links }) =>
    links.some(({ thing }) => isSelected(thing.namespace, filter.namespace)),
  );
  const list = (name: ListName): JSX.Element => (
    <TopList key={name} name={name} lists={view.first} filter={filter} />
  );
  return (
    <>
      {filter.search === undefined ? (
        <Overview view={view} filter={filter} />
      ) : (
        <SearchResults view={view} filter={filter} />
      )}
      {list('queues')}
      {filter.search === undefined && <WaitCycles cycles={cycles} />}
      <div class="lists">
        <div>{list('locks')}</div>
        <div>{listNames.filter((name) => name !== 'queues' && name !== 'locks').map(list)}</div>
      </div>
    </>
  );
}

function rowCount(lists: TopRows): number {
  return listNames.reduce((sum, name) => sum + lists[name].count, 0);
}

function Overview({ view, filter: { namespace } }: HomeProps): JSX.Element {
  const { summary, first, history } = view;
  const problems = problemsIn(summary, namespace);
  const { critical, warning } = problemCounts(summary, namespace);
  const unlisted = critical + warning - problems.length;
  const isEmpty = rowCount(first) === 0;
  return (
    <>
      <SummaryStrip summary={summary} namespace={namespace} isEmpty={isEmpty} />
      <ProblemList problems={problems} />
      {unlisted > 0 && (
        <p class="muted">
          {counted(unlisted, 'less urgent problem is', 'less urgent problems are')} not listed here. See the
          Why column of the tables.
        </p>
      )}
      {history && first.queues.count > 0 && <HistoryCharts history={history} />}
      {isEmpty && summary.store.isAnswering && unreadQueuesIn(summary, namespace).length === 0 && (
        <p class="empty">
          There are no locks or queues yet. Locks appear here as soon as they are acquired. To try it, run{' '}
          <code>npx conclave lock orders/42 -- sleep 60</code>
        </p>
      )}
    </>
  );
}

function SearchResults({
  view: { summary, first, jobs = [], unsearchedQueues, isSearching },
  filter: { namespace, search = '' },
}: HomeProps): JSX.Element {
  const unread = unreadQueuesIn(summary, namespace);
  const count = rowCount(first) + jobs.length;
  return (
    <>
      <h1 tabIndex={-1}>
        {count === 0 ? 'No results' : counted(count, 'result')} for <Name>{search}</Name>
        {isSearching && ' so far'}
      </h1>
      {unsearchedQueues !== undefined && (
        <p class="note">
          {isSearching
            ? `Still searching ${counted(unsearchedQueues, 'queue')} for a job with this id…`
            : `${counted(unsearchedQueues, 'queue was', 'queues were')} not searched for a job with this id. To search one, use "Find job by id" on its page.`}
        </p>
      )}
      {unread.length > 0 && <ProblemList problems={unread} />}
      {count === 0 && !isSearching && (
        <p class="empty">Any part of a name matches. To find a job, enter its complete id.</p>
      )}
      <Section title="Jobs" shown={jobs.length}>
        <Table label="Jobs" columns={jobColumns} rows={jobs} keyOf={({ queue }) => resourceKey(queue)} />
      </Section>
    </>
  );
}

const jobColumns: readonly Column<JobLink>[] = [
  { title: 'Job', cell: ({ queue, id }) => <JobIdLink queue={queue} id={id} /> },
  { title: 'Queue', cell: ({ queue }) => <ResourceLink resource={queue} /> },
  { title: 'State', cell: ({ state }) => linkStateLabels[state] },
];

interface TopListProps {
  readonly name: ListName;
  readonly lists: TopRows;
  readonly filter: Filter;
}

function TopList({ name, lists, filter }: TopListProps): JSX.Element | null {
  const page = lists[name];
  if (page.count === 0) return null;
  const href = hrefOf({ view: name, ...filter });
  return (
    <section class={name} aria-labelledby={name}>
      <h2 id={name}>
        <a href={href}>{listTitles[name]}</a> <small>{numberText(page.count)}</small>
      </h2>
      <ListTable name={name} rows={page.rows} />
      {page.rows.length < page.count && (
        <p>
          <a href={href}>View all {numberText(page.count)}</a>
        </p>
      )}
    </section>
  );
}
