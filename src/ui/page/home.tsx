import type { ComponentChildren, JSX } from 'preact';
import { counted, numberText } from '../../base/format.js';
import type { Page, View } from '../../overview/views.js';
import { Circles } from './chain.js';
import { Gates } from './gates.js';
import { Groups } from './groups.js';
import { Lines } from './lines.js';
import { Name } from './names.js';
import { addressOf, type Filter, type Place } from './place.js';
import { Problems } from './problems.js';
import { Queues } from './queues.js';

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
          <Problems problems={summary.problems} />
          <Circles circles={circles} />
          {found === 0 && <Empty />}
        </>
      ) : (
        <h1 tabIndex={-1}>
          {found === 0 ? 'No results' : counted(found, 'result')} for <Name>{filter.search}</Name>
        </h1>
      )}
      <div class="lists">
        <List title="Locks" place={{ view: 'locks', ...filter }} page={first.locks}>
          <Lines label="Locks" lines={first.locks.rows} />
        </List>
        <List title="Queues" place={{ view: 'queues', ...filter }} page={first.queues}>
          <Queues queues={first.queues.rows} />
        </List>
        <List title="Elections" place={{ view: 'elections', ...filter }} page={first.elections}>
          <Lines label="Elections" lines={first.elections.rows} />
        </List>
        <List title="Groups" place={{ view: 'groups', ...filter }} page={first.groups}>
          <Groups groups={first.groups.rows} />
        </List>
        <List title="Closed gates" place={{ view: 'gates', ...filter }} page={first.gates}>
          <Gates gates={first.gates.rows} />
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
    <p class="nothing">
      There are no locks or queues yet. Locks appear here as soon as they are acquired. To try it, run{' '}
      <code>npx conclave lock orders/42 -- sleep 60</code>
    </p>
  );
}

interface ListProps {
  readonly title: string;
  readonly place: Place;
  readonly page: Page<unknown>;
  readonly children: ComponentChildren;
}

function List({ title, place, page, children }: ListProps): JSX.Element | null {
  if (page.count === 0) return null;
  const address = addressOf(place);
  return (
    <section class={place.view} aria-labelledby={place.view}>
      <h2 id={place.view}>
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
