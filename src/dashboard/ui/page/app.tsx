import type { JSX } from 'preact';
import { render } from 'preact';
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Summary } from '../../overview/views.js';
import { Announcements } from './announcements.js';
import { Confirm, type Confirmation, ConfirmationDialog } from './confirmation.js';
import { ConnectionNotice } from './connection-notice.js';
import { Content } from './content.js';
import { useFocusOnHeading, useFocusRecovery } from './focus.js';
import { SearchText, ShowsNamespaces } from './names.js';
import { type Filter, filterOf, hrefOf, listTitles, parseRoute, type PageRoute } from './route.js';
import { ScrollAnchor } from './scroll-anchor.js';
import { Toast } from './toast.js';
import { isTokenInUrl, adoptToken } from './token.js';
import { TopBar } from './top-bar.js';
import { IsLoading, IsLost, useViewState } from './view-state.js';

function App(): JSX.Element {
  const [route, navigate] = useRoute();
  const state = useViewState(route);
  const filter = useFilter(route);
  const { summary, rejection } = state;
  const address = hrefOf(route);
  const [confirmation, setConfirmation] = useState<Confirmation>();
  const [result, setResult] = useState<string>();
  useLayoutEffect(() => {
    setConfirmation(undefined);
    setResult(undefined);
  }, [address, rejection]);
  useFocusOnHeading(state);
  useFocusRecovery();
  useTitle(route, summary);

  return (
    <Confirm.Provider
      value={summary?.allowsChanges && state.lost === undefined ? setConfirmation : undefined}
    >
      <ShowsNamespaces.Provider value={(summary?.namespaces.length ?? 0) > 1}>
        <IsLoading.Provider value={state.isLoading}>
          <ScrollAnchor route={address}>
            <div class="masthead">
              <TopBar route={route} filter={filter} summary={summary} navigate={navigate} />
              <ConnectionNotice state={state} />
            </div>
            <main aria-busy={state.isLoading}>
              <SearchText.Provider value={filter.search ?? ''}>
                <IsLost.Provider value={state.lost !== undefined}>
                  <Content state={state} />
                </IsLost.Provider>
              </SearchText.Provider>
            </main>
          </ScrollAnchor>
        </IsLoading.Provider>
        {confirmation && (
          <ConfirmationDialog
            confirmation={confirmation}
            onClose={() => setConfirmation(undefined)}
            onResult={setResult}
          />
        )}
        <Toast text={result} onClose={() => setResult(undefined)} />
        <Announcements state={state} />
      </ShowsNamespaces.Provider>
    </Confirm.Provider>
  );
}

/** Returns the route of the current URL, and a function that changes it before the next key is handled. */
function useRoute(): readonly [PageRoute, (route: PageRoute) => void] {
  const [route, setRoute] = useState(() => parseRoute(location.hash));
  useLayoutEffect(() => {
    const update = (): void => (isTokenInUrl() ? location.reload() : setRoute(parseRoute(location.hash)));
    addEventListener('hashchange', update);
    return () => removeEventListener('hashchange', update);
  }, []);
  const navigate = useCallback((to: PageRoute) => {
    // Otherwise, every keystroke of a search would add a history entry.
    const isSearching = parseRoute(location.hash).view === 'home' && to.view === 'home';
    if (isSearching) history.replaceState(null, '', hrefOf(to));
    else history.pushState(null, '', hrefOf(to));
    setRoute(to);
  }, []);
  return [route, navigate];
}

/** Returns the current filter. The namespace stays selected on the page of a single resource. */
function useFilter(route: PageRoute): Filter {
  const namespace = useRef<string | undefined>(undefined);
  const filter = filterOf(route);
  if (filter) namespace.current = filter.namespace;
  return filter ?? (namespace.current === undefined ? {} : { namespace: namespace.current });
}

function useTitle(route: PageRoute, summary: Summary | undefined): void {
  const name = pageName(route);
  const count = summary?.problemCount ?? 0;
  useEffect(() => {
    document.title = `${count > 0 ? `(${count}) ` : ''}${name === undefined ? '' : `${name} – `}Conclave`;
  }, [name, count]);
}

function pageName(route: PageRoute): string | undefined {
  if (route.view === 'home') return undefined;
  if (route.view === 'etcd') return 'etcd';
  if (route.view === 'job') return route.id;
  if (route.view === 'process') return route.process.name;
  return 'thing' in route ? route.thing.name : listTitles[route.view];
}

adoptToken();
const root = document.getElementById('app');
if (root) render(<App />, root);
