import type { JSX } from 'preact';
import { numberText } from '../../base/format.js';
import type { View } from '../../overview/views.js';
import { GateTable } from './gates.js';
import { GroupTable } from './groups.js';
import { LockTable } from './locks.js';
import { Name } from './names.js';
import { Pagination } from './pagination.js';
import { type ListRoute, listTitles } from './route.js';
import { QueueTable } from './queues.js';

type ListView = Extract<View, { readonly page: unknown }>;

export function ListPage({
  view,
  route,
}: {
  readonly view: ListView;
  readonly route: ListRoute;
}): JSX.Element {
  return (
    <>
      <h1 tabIndex={-1}>
        {listTitles[view.view]} <small>{numberText(view.page.count)}</small>
        {route.search !== undefined && (
          <small>
            {' '}
            matching <Name>{route.search}</Name>
          </small>
        )}
      </h1>
      {view.page.rows.length === 0 ? <p class="empty">Nothing to show.</p> : <Rows view={view} />}
      <Pagination route={route} page={view.page} />
    </>
  );
}

function Rows({ view }: { readonly view: ListView }): JSX.Element {
  switch (view.view) {
    case 'locks':
    case 'elections':
      return <LockTable label={listTitles[view.view]} lines={view.page.rows} />;
    case 'queues':
      return <QueueTable queues={view.page.rows} />;
    case 'groups':
      return <GroupTable groups={view.page.rows} />;
    case 'gates':
      return <GateTable gates={view.page.rows} />;
  }
}
