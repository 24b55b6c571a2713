import type { JSX } from 'preact';
import { render } from 'preact';
import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import type { Summary } from '../../overview/views.js';
import { Ask, type Question, QuestionDialog } from './changes.js';
import { EtcdPage } from './etcd-page.js';
import { GroupPage } from './groups.js';
import { Home } from './home.js';
import { LinePage } from './line-page.js';
import { ListPage, listTitles } from './list-page.js';
import { ManyNamespaces, Searched } from './names.js';
import { addressOf, type Filter, type Place, placeAt } from './place.js';
import { problemKey } from './problems.js';
import { QueuePage } from './queue-page.js';
import { type Sight, useSight } from './sight.js';
import { Staleness } from './staleness.js';
import { SteadyScroll } from './steady-scroll.js';
import { isTokenInAddress, takeToken } from './token.js';
import { TopBar } from './top-bar.js';

function App(): JSX.Element {
  const [place, go] = usePlace();
  const sight = useSight(place);
  const filter = useFilter(place);
  const summary = sight.shown?.view.summary;
  const [question, ask] = useState<Question>();
  const [answer, setAnswer] = useState<string>();
  const close = (done?: string): void => {
    ask(undefined);
    if (done !== undefined) setAnswer(done);
  };
  useFocusOnHeading(sight);
  useTitle(place, summary);

  return (
    <Ask.Provider value={summary?.allowsChanges && sight.lost === undefined ? ask : undefined}>
      <ManyNamespaces.Provider value={(summary?.namespaces.length ?? 0) > 1}>
        <SteadyScroll place={addressOf(place)}>
          <TopBar place={place} filter={filter} summary={summary} go={go} />
          <Staleness sight={sight} {...(summary && { summary })} />
          <main aria-busy={sight.shown?.place !== place}>
            <Searched.Provider value={filter.search ?? ''}>
              <Content sight={sight} />
            </Searched.Provider>
          </main>
        </SteadyScroll>
        {question && <QuestionDialog question={question} onClose={close} />}
        <div role="status" class="answer">
          {answer !== undefined && (
            <p>
              {answer}{' '}
              <button type="button" onClick={() => setAnswer(undefined)}>
                Close
              </button>
            </p>
          )}
        </div>
        <News sight={sight} />
      </ManyNamespaces.Provider>
    </Ask.Provider>
  );
}

function Content({ sight: { shown, refusal } }: { readonly sight: Sight }): JSX.Element | null {
  if (shown === undefined && refusal !== undefined) return null;
  if (shown === undefined) return <p class="nothing late">Connecting to the server…</p>;
  const { place, view } = shown;
  if (place.view === 'etcd') return <EtcdPage summary={view.summary} />;
  if (view.view === 'home') return <Home view={view} filter={filterOf(place) ?? {}} />;
  if (view.view === 'line') return <LinePage view={view} />;
  if (view.view === 'group') return <GroupPage view={view} />;
  if (view.view === 'queue')
    return <QueuePage view={view} place={{ ...place, view: 'queue', thing: view.queue }} />;
  return <ListPage view={view} place={{ ...place, view: view.view }} />;
}

/** The place that the address names, and a way to another one. */
function usePlace(): readonly [Place, (place: Place) => void] {
  const [place, setPlace] = useState(() => placeAt(location.hash));
  useEffect(() => {
    const look = (): void => (isTokenInAddress() ? location.reload() : setPlace(placeAt(location.hash)));
    addEventListener('hashchange', look);
    return () => removeEventListener('hashchange', look);
  }, []);
  const go = useCallback((to: Place) => {
    // Each letter of a search would be a step on the way back.
    const isSearching = placeAt(location.hash).view === 'home' && to.view === 'home';
    if (!isSearching) location.hash = addressOf(to);
    else {
      history.replaceState(null, '', addressOf(to));
      setPlace(to);
    }
  }, []);
  return [place, go];
}

function filterOf(place: Place): Filter | undefined {
  if (place.view === 'etcd' || 'thing' in place) return undefined;
  const { namespace, search } = place;
  return { ...(namespace !== undefined && { namespace }), ...(search !== undefined && { search }) };
}

/** The namespace stays chosen while somebody looks at a single thing. */
function useFilter(place: Place): Filter {
  const namespace = useRef<string | undefined>(undefined);
  const filter = filterOf(place);
  if (filter) namespace.current = filter.namespace;
  return filter ?? (namespace.current === undefined ? {} : { namespace: namespace.current });
}

/** On another page, also of one list, those who go by keyboard or by ear begin at its heading. */
function useFocusOnHeading({ shown }: Sight): void {
  const after = shown && 'after' in shown.place ? shown.place.after : '';
  const page = shown && `${addressOf(shown.place).replace(/\?.*/, '')} ${after}`;
  const before = useRef<string | undefined>(undefined);
  useEffect(() => {
    const isFirst = before.current === undefined;
    before.current = page;
    if (isFirst || document.activeElement instanceof HTMLInputElement) return;
    scrollTo(0, 0);
    document.querySelector<HTMLElement>('h1')?.focus({ preventScroll: true });
  }, [page]);
}

function useTitle(place: Place, summary: Summary | undefined): void {
  const name = 'thing' in place ? place.thing.name : place.view === 'home' ? undefined : titles[place.view];
  const count = summary?.problemCount ?? 0;
  useEffect(() => {
    document.title = `${count > 0 ? `(${count}) ` : ''}${name === undefined ? '' : `${name} – `}Conclave`;
  }, [name, count]);
}

const titles = { ...listTitles, etcd: 'etcd' };

/** Tells those who cannot see it what has changed: new problems, and a store that is away or back. */
function News({ sight: { shown, lost } }: { readonly sight: Sight }): JSX.Element {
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
    <p class="hidden" role="log" aria-label="Recent changes">
      {news}
    </p>
  );
}

takeToken();
const root = document.getElementById('app');
if (root) render(<App />, root);
