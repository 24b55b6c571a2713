import type { JSX } from 'preact';
import { render } from 'preact';
import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import type { Summary } from '../../overview/views.js';
import { Confirm, type Confirmation, ConfirmationDialog } from './confirmation.js';
import { EtcdPage } from './etcd-page.js';
import { GroupPage } from './groups.js';
import { Home } from './home.js';
import { LockPage } from './lock-page.js';
import { ListPage } from './list-page.js';
import { ShowsNamespaces, SearchText } from './names.js';
import { hrefOf, type Filter, listTitles, type Route, parseRoute } from './route.js';
import { problemKey } from './problems.js';
import { JobPage } from './queue/job-page.js';
import { QueuePage } from './queue/queue-page.js';
import { type ViewState, useViewState } from './view-state.js';
import { ConnectionNotice } from './connection-notice.js';
import { ScrollAnchor } from './scroll-anchor.js';
import { isTokenInAddress, takeToken } from './token.js';
import { TopBar } from './top-bar.js';

function App(): JSX.Element {
  const [route, go] = useRoute();
  const state = useViewState(route);
  const filter = useFilter(route);
  const summary = state.shown?.view.summary;
  const [confirmation, ask] = useState<Confirmation>();
  const [answer, setAnswer] = useState<string>();
  const close = (done?: string): void => {
    ask(undefined);
    if (done !== undefined) setAnswer(done);
  };
  useFocusOnHeading(state);
  useTitle(route, summary);

  return (
    <Confirm.Provider value={summary?.allowsChanges && state.lost === undefined ? ask : undefined}>
      <ShowsNamespaces.Provider value={(summary?.namespaces.length ?? 0) > 1}>
        <ScrollAnchor route={hrefOf(route)}>
          <TopBar route={route} filter={filter} summary={summary} go={go} />
          <ConnectionNotice state={state} {...(summary && { summary })} />
          <main aria-busy={state.shown?.route !== route}>
            <SearchText.Provider value={filter.search ?? ''}>
              <Content state={state} />
            </SearchText.Provider>
          </main>
        </ScrollAnchor>
        {confirmation && <ConfirmationDialog confirmation={confirmation} onClose={close} />}
        <div role="status" class="toast">
          {answer !== undefined && (
            <p>
              {answer}{' '}
              <button type="button" onClick={() => setAnswer(undefined)}>
                Close
              </button>
            </p>
          )}
        </div>
        <News state={state} />
      </ShowsNamespaces.Provider>
    </Confirm.Provider>
  );
}

function Content({ state: { shown, rejection } }: { readonly state: ViewState }): JSX.Element | null {
  if (shown === undefined && rejection !== undefined) return null;
  if (shown === undefined) return <p class="empty loading">Connecting to the server…</p>;
  const { route, view } = shown;
  if (route.view === 'etcd') return <EtcdPage summary={view.summary} />;
  if (view.view === 'home') return <Home view={view} filter={filterOf(route) ?? {}} />;
  if (view.view === 'line') return <LockPage view={view} />;
  if (view.view === 'group') return <GroupPage view={view} />;
  if (view.view === 'queue' && route.view === 'queue') return <QueuePage view={view} route={route} />;
  if (view.view === 'job') return <JobPage view={view} />;
  if (!('page' in view)) return null;
  return <ListPage view={view} route={{ ...route, view: view.view }} />;
}

/** The route that the address names, and a way to another one. */
function useRoute(): readonly [Route, (route: Route) => void] {
  const [route, setRoute] = useState(() => parseRoute(location.hash));
  useEffect(() => {
    const look = (): void => (isTokenInAddress() ? location.reload() : setRoute(parseRoute(location.hash)));
    addEventListener('hashchange', look);
    return () => removeEventListener('hashchange', look);
  }, []);
  const go = useCallback((to: Route) => {
    // Each letter of a search would be a step on the way back.
    const isSearching = parseRoute(location.hash).view === 'home' && to.view === 'home';
    if (!isSearching) location.hash = hrefOf(to);
    else {
      history.replaceState(null, '', hrefOf(to));
      setRoute(to);
    }
  }, []);
  return [route, go];
}

function filterOf(route: Route): Filter | undefined {
  if (route.view === 'etcd' || route.view === 'process' || 'thing' in route) return undefined;
  const { namespace, search } = route;
  return { ...(namespace !== undefined && { namespace }), ...(search !== undefined && { search }) };
}

/** The namespace stays chosen while somebody looks at a single thing. */
function useFilter(route: Route): Filter {
  const namespace = useRef<string | undefined>(undefined);
  const filter = filterOf(route);
  if (filter) namespace.current = filter.namespace;
  return filter ?? (namespace.current === undefined ? {} : { namespace: namespace.current });
}

/** On another page, also of one list, those who go by keyboard or by ear begin at its heading. */
function useFocusOnHeading({ shown }: ViewState): void {
  const after = shown && 'after' in shown.route ? shown.route.after : '';
  const page = shown && `${hrefOf(shown.route).replace(/\?.*/, '')} ${after}`;
  const before = useRef<string | undefined>(undefined);
  useEffect(() => {
    const isFirst = before.current === undefined;
    before.current = page;
    if (isFirst || document.activeElement instanceof HTMLInputElement) return;
    scrollTo(0, 0);
    document.querySelector<HTMLElement>('h1')?.focus({ preventScroll: true });
  }, [page]);
}

function useTitle(route: Route, summary: Summary | undefined): void {
  const name =
    'thing' in route
      ? route.thing.name
      : route.view === 'process'
        ? route.process.name
        : route.view === 'home'
          ? undefined
          : titles[route.view];
  const count = summary?.problemCount ?? 0;
  useEffect(() => {
    document.title = `${count > 0 ? `(${count}) ` : ''}${name === undefined ? '' : `${name} – `}Conclave`;
  }, [name, count]);
}

const titles = { ...listTitles, etcd: 'etcd' };

/** Tells those who cannot see it what has changed: new problems, and a store that is away or back. */
function News({ state: { shown, lost } }: { readonly state: ViewState }): JSX.Element {
  const known = useRef<ReadonlySet<string> | undefined>(undefined);
  const wasThere = useRef(true);
  const [news, setNews] = useState('');
  const summary = shown?.view.summary;
  const isThere = lost === undefined && summary?.store.isAnswering !== false;
  useEffect(() => {
    if (summary === undefined) return;
    const fresh = summary.problems.filter((problem) => !known.current?.has(problemKey(problem)));
    const changes = known.current === undefined ? [] : fresh.map(({ text }) => text);
    if (isThere !== wasThere.current)
      changes.unshift(
        isThere
          ? 'etcd is reachable again.'
          : 'Updates stopped: etcd or the dashboard server is unreachable.',
      );
    known.current = new Set(summary.problems.map(problemKey));
    wasThere.current = isThere;
    if (changes.length > 0) setNews(changes.join(' '));
  }, [summary, isThere]);
  return (
    <p class="visually-hidden" role="log" aria-label="Recent changes">
      {news}
    </p>
  );
}

takeToken();
const root = document.getElementById('app');
if (root) render(<App />, root);
