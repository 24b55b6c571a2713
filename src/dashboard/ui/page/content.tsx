import type { JSX } from 'preact';
import type { Summary } from '../../overview/views.js';
import { BarrierPage } from './barriers.js';
import { EtcdPage } from './etcd-page.js';
import { GroupPage } from './groups.js';
import { Home } from './home.js';
import { ListPage } from './list-page.js';
import { LockPage } from './lock-page.js';
import { Name } from './names.js';
import { ProcessPage } from './process-page.js';
import { JobDetailsPage } from './queue/job-page.js';
import { QueuePage } from './queue/queue-page.js';
import { RateLimiterPage } from './rate-limiters.js';
import { filterOf, hrefOf } from './route.js';
import { hasData } from './summary.js';
import type { ViewState } from './view-state.js';

/** Selects the page for the most recent view. */
export function Content({ state: { shown, isLoading } }: { readonly state: ViewState }): JSX.Element | null {
  if (shown === undefined) return isLoading ? <p class="empty loading">Loading…</p> : null;
  const { route, view } = shown;
  if (!hasData(view.summary)) return <NoData summary={view.summary} />;
  if (route.view === 'etcd') return <EtcdPage summary={view.summary} />;
  if ('page' in view) return <ListPage view={view} route={{ ...route, view: view.view }} />;
  // A table keeps its rows under the pointer, but must not keep the rows of another address.
  const key = hrefOf(route);
  switch (view.view) {
    case 'home':
      return <Home key={key} view={view} filter={filterOf(route) ?? {}} />;
    case 'line':
      return <LockPage key={key} view={view} />;
    case 'group':
      return <GroupPage key={key} view={view} />;
    case 'job':
      return <JobDetailsPage view={view} />;
    case 'process':
      return <ProcessPage key={key} process={view.process} />;
    case 'queue':
      return route.view === 'queue' ? <QueuePage view={view} route={route} /> : null;
    case 'barrier':
      return 'thing' in route ? (
        <BarrierPage key={key} resource={route.thing} barrier={view.barrier} />
      ) : null;
    case 'rateLimiter':
      return 'thing' in route ? (
        <RateLimiterPage key={key} resource={route.thing} rateLimiter={view.rateLimiter} />
      ) : null;
  }
}

function NoData({ summary: { store } }: { readonly summary: Summary }): JSX.Element {
  return (
    <>
      <h1 tabIndex={-1}>Waiting for etcd</h1>
      <p class="empty">
        The dashboard has not been able to read etcd since it started, so it has no data yet. Check that etcd
        is running at <Name>{store.endpoints.join(', ')}</Name>. This page updates as soon as etcd responds.
      </p>
    </>
  );
}
