import type { JSX } from 'preact';
import { numberText } from '../../../base/format.js';
import type { ListName, ListRows, View } from '../../overview/views.js';
import { BarrierTable } from './barriers.js';
import { GateTable } from './gates.js';
import { GroupTable } from './groups.js';
import { ElectionTable, LockTable } from './locks.js';
import { Name } from './names.js';
import { Pagination } from './pagination.js';
import { ProblemList } from './problems.js';
import { ProcessTable } from './processes.js';
import { QueueTable } from './queues.js';
import { RateLimiterTable } from './rate-limiters.js';
import { filterOf, hrefOf, isSortable, type ListRoute, listTitles } from './route.js';
import { unreadQueuesIn } from './summary.js';

interface ListPageProps {
  readonly view: Extract<View, { readonly page: unknown }>;
  readonly route: ListRoute;
}

export function ListPage({ view: { view: name, page, summary }, route }: ListPageProps): JSX.Element {
  const unread = name === 'queues' ? unreadQueuesIn(summary, route.namespace) : [];
  return (
    <>
      <h1 tabIndex={-1}>
        {listTitles[name]} <small>{numberText(page.count)}</small>
        {route.search !== undefined && (
          <small>
            {' '}
            matching <Name>{route.search}</Name>
          </small>
        )}
      </h1>
      {isSortable(name) && page.count > 1 && <Sorting route={route} />}
      {page.rows.length === 0 ? (
        <p class="empty">Nothing to show.</p>
      ) : (
        <ListTable key={hrefOf(route)} name={name} rows={page.rows} />
      )}
      <Pagination route={route} page={page} />
      {unread.length > 0 && <ProblemList problems={unread} />}
    </>
  );
}

function Sorting({ route }: { readonly route: ListRoute }): JSX.Element {
  const { view, sort } = route;
  const byName = { view, ...filterOf(route) };
  return (
    <p>
      {sort ? 'Sorted by time held, longest first.' : 'Sorted by name.'}{' '}
      <a href={hrefOf(sort ? byName : { ...byName, sort: 'held' })}>Sort by {sort ? 'name' : 'time held'}</a>
    </p>
  );
}

const tables: { readonly [List in ListName]: (rows: readonly ListRows[List][]) => JSX.Element } = {
  queues: (rows) => <QueueTable queues={rows} />,
  locks: (rows) => <LockTable locks={rows} />,
  barriers: (rows) => <BarrierTable barriers={rows} />,
  rateLimiters: (rows) => <RateLimiterTable rateLimiters={rows} />,
  elections: (rows) => <ElectionTable elections={rows} />,
  groups: (rows) => <GroupTable groups={rows} />,
  gates: (rows) => <GateTable gates={rows} />,
  processes: (rows) => <ProcessTable processes={rows} />,
};

interface ListTableProps<List extends ListName> {
  readonly name: List;
  readonly rows: readonly ListRows[List][];
}

/** Shows rows in the table of the list with this name. */
export function ListTable<List extends ListName>({ name, rows }: ListTableProps<List>): JSX.Element {
  return tables[name](rows);
}
