import type { JSX } from 'preact';
import { numberText } from '../../base/format.js';
import type { View } from '../../overview/views.js';
import { Gates } from './gates.js';
import { Groups } from './groups.js';
import { Lines } from './lines.js';
import { Name } from './names.js';
import { Pages } from './pages.js';
import type { Place } from './place.js';
import { Queues } from './queues.js';

type ListPlace = Extract<Place, { readonly view: 'locks' | 'elections' | 'queues' | 'groups' | 'gates' }>;
type ListView = Extract<View, { readonly page: unknown }>;

export const listTitles: Readonly<Record<ListPlace['view'], string>> = {
  locks: 'Locks',
  elections: 'Elections',
  queues: 'Queues',
  groups: 'Groups',
  gates: 'Closed gates',
};

export function ListPage({
  view,
  place,
}: {
  readonly view: ListView;
  readonly place: ListPlace;
}): JSX.Element {
  return (
    <>
      <h1 tabIndex={-1}>
        {listTitles[view.view]} <small>{numberText(view.page.count)}</small>
        {place.search !== undefined && (
          <small>
            {' '}
            matching <Name>{place.search}</Name>
          </small>
        )}
      </h1>
      {view.page.rows.length === 0 ? <p class="nothing">Nothing to show.</p> : <Rows view={view} />}
      <Pages place={place} page={view.page} />
    </>
  );
}

function Rows({ view }: { readonly view: ListView }): JSX.Element {
  switch (view.view) {
    case 'locks':
    case 'elections':
      return <Lines label={listTitles[view.view]} lines={view.page.rows} />;
    case 'queues':
      return <Queues queues={view.page.rows} />;
    case 'groups':
      return <Groups groups={view.page.rows} />;
    case 'gates':
      return <Gates gates={view.page.rows} />;
  }
}
