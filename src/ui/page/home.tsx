import type { ComponentChildren, JSX } from 'preact';
import { counted, numberText } from '../../base/format.js';
import type { Page, View } from '../../overview/views.js';
import { WaitCycles } from './wait-chain.js';
import { GateTable } from './gates.js';
import { GroupTable } from './groups.js';
import { LockTable } from './locks.js';
import { Name } from './names.js';
import { hrefOf, type Filter, type Route } from './route.js';
import { ProblemList } from './problems.js';
import { QueueTable } from './queues.js';

interface HomeProps {
  readonly view: Extract<View, { readonly view: 'home' }>;
  readonly filter: Filter;
}

/** What is the matter, then the first of everything; or what a search has found. */
export function Home({ view, filter }: HomeProps): JSX.Element {
  const { first, summary, circles } = view;
  const found = [first.locks, first.queues, first.elections, first.groups, first.gates].reduce(
    (sum, { count }) => sum + count,
    0,
  );
  return (
    <>
      {filter.search === undefined ? (
        <>
          <h1 tabIndex={-1}>{headline(view, found)}</h1>
          <ProblemList problems={summary.problems} />
          <WaitCycles circles={circles} />
          {found === 0 && <Empty />}
        </>
      ) : (
        <h1 tabIndex={-1}>
          {found === 0 ? 'No results' : counted(found, 'result')} for <Name>{filter.search}</Name>
        </h1>
      )}
      <div class="lists">
        <List title="Locks" route={{ view: 'locks', ...filter }} page={first.locks}>
          <LockTable label="Locks" lines={first.locks.rows} />
        </List>
        <List title="Queues" route={{ view: 'queues', ...filter }} page={first.queues}>
          <QueueTable queues={first.queues.rows} />
        </List>
        <List title="Elections" route={{ view: 'elections', ...filter }} page={first.elections}>
          <LockTable label="Elections" lines={first.elections.rows} />
        </List>
        <List title="Groups" route={{ view: 'groups', ...filter }} page={first.groups}>
          <GroupTable groups={first.groups.rows} />
        </List>
        <List title="Closed gates" route={{ view: 'gates', ...filter }} page={first.gates}>
          <GateTable gates={first.gates.rows} />
        </List>
      </div>
    </>
  );
}

function headline({ summary }: HomeProps['view'], found: number): string {
  const { problemCount, criticalCount: standing } = summary;
  if (problemCount === 0) return found === 0 ? 'No resources in use' : 'No problems found';
  const others = problemCount - standing;
  if (standing === 0) return counted(others, 'warning');
  return `${counted(standing, 'critical problem')}${others === 0 ? '' : `, ${counted(others, 'warning')}`}`;
}

function Empty(): JSX.Element {
  return (
    <p class="empty">
      There are no locks or queues yet. Locks appear here as soon as they are acquired. To try it, run{' '}
      <code>npx conclave lock orders/42 -- sleep 60</code>
    </p>
  );
}

interface ListProps {
  readonly title: string;
  readonly route: Route;
  readonly page: Page<unknown>;
  readonly children: ComponentChildren;
}

function List({ title, route, page, children }: ListProps): JSX.Element | null {
  if (page.count === 0) return null;
  const address = hrefOf(route);
  return (
    <section class={route.view} aria-labelledby={route.view}>
      <h2 id={route.view}>
        <a href={address}>{title}</a> <small>{numberText(page.count)}</small>
      </h2>
      {children}
      {page.rows.length < page.count && (
        <p>
          <a href={address}>View all {numberText(page.count)}</a>
        </p>
      )}
    </section>
  );
}
