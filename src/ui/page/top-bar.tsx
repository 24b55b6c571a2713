import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { numberText, plural } from '../../base/format.js';
import type { NamespaceView, Summary } from '../../overview/views.js';
import { healthText } from './etcd-page.js';
import { hrefOf, type Filter, type Route } from './route.js';

/** Between the last letter typed and the search for it. */
const typingMs = 150;

interface TopBarProps {
  readonly route: Route;
  readonly filter: Filter;
  readonly summary: Summary | undefined;
  readonly go: (route: Route) => void;
}

export function TopBar({ route, filter, summary, go }: TopBarProps): JSX.Element {
  const { namespace } = filter;
  const kept = namespace === undefined ? {} : { namespace };
  const namespaces = (summary?.namespaces ?? []).filter(
    ({ name }) => namespace === undefined || name === namespace,
  );
  const sum = (of: (each: NamespaceView) => number): number =>
    namespaces.reduce((all, each) => all + of(each), 0);
  const links: readonly (readonly [Route, string, number?])[] = [
    [{ view: 'home', ...kept }, 'Overview'],
    [{ view: 'locks', ...kept }, 'Locks', sum(({ locks }) => locks)],
    [{ view: 'queues', ...kept }, 'Queues', sum(({ queues }) => queues)],
    [{ view: 'elections', ...kept }, 'Elections', sum(({ elections }) => elections)],
    [{ view: 'groups', ...kept }, 'Groups'],
    [{ view: 'gates', ...kept }, 'Gates', sum(({ closedGates = 0 }) => closedGates)],
    [{ view: 'etcd' }, 'etcd'],
  ];
  return (
    <header class="top">
      <div class="tools">
        <a class="logo" href={hrefOf({ view: 'home' })}>
          <span aria-hidden="true" class="dots">
            <b />
            <i />
            <i />
          </span>{' '}
          Conclave
        </a>
        <Search filter={filter} go={go} />
        {(summary?.namespaces.length ?? 0) > 1 && (
          <NamespaceChoice
            names={summary?.namespaces.map(({ name }) => name) ?? []}
            filter={filter}
            go={go}
          />
        )}
        {summary && (
          <a
            class={summary.store.isAnswering ? 'health' : 'health unreachable'}
            href={hrefOf({ view: 'etcd' })}
          >
            {healthText(summary)}
          </a>
        )}
      </div>
      <nav aria-label="Pages">
        {links.map(([to, title, count]) => (
          <a key={title} href={hrefOf(to)} aria-current={to.view === route.view ? 'page' : undefined}>
            {title}
            {count !== undefined && count > 0 && <small> {numberText(count)}</small>}
            {to.view === 'home' && summary && summary.problemCount > 0 && (
              <strong>
                {numberText(summary.problemCount)}
                <span class="visually-hidden"> {plural(summary.problemCount, 'problem')}</span>
              </strong>
            )}
          </a>
        ))}
      </nav>
    </header>
  );
}

interface FilterProps {
  readonly filter: Filter;
  readonly go: (route: Route) => void;
}

/** Searches everything, from wherever one is. `/` leads there, Enter to the first that was found. */
function Search({ filter, go }: FilterProps): JSX.Element {
  const field = useRef<HTMLInputElement>(null);
  const timer = useRef<ReturnType<typeof setTimeout> | undefined>(undefined);
  const [text, setText] = useState(filter.search ?? '');

  useEffect(() => setText(filter.search ?? ''), [filter.search]);
  useEffect(() => {
    const focus = (event: KeyboardEvent): void => {
      if (event.key !== '/' || event.ctrlKey || event.metaKey || event.altKey) return;
      if (event.target instanceof Element && event.target.closest('input, select, textarea, dialog')) return;
      event.preventDefault();
      field.current?.focus();
    };
    document.addEventListener('keydown', focus);
    return () => document.removeEventListener('keydown', focus);
  }, []);

  const find = (wanted: string): void => {
    const { namespace } = filter;
    const search = wanted.trim();
    go({ view: 'home', ...(namespace !== undefined && { namespace }), ...(search !== '' && { search }) });
  };
  const type = (typed: string): void => {
    setText(typed);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => find(typed), typingMs);
  };
  const openFirst = (event: Event): void => {
    event.preventDefault();
    document.querySelector<HTMLAnchorElement>('main tbody a')?.focus();
  };
  return (
    <form role="search" onSubmit={openFirst}>
      <input
        ref={field}
        type="search"
        aria-label="Search locks, queues, holders and waiters"
        placeholder="Search locks, queues, holders"
        aria-keyshortcuts="/"
        value={text}
        spellcheck={false}
        autocomplete="off"
        onInput={(event) => type(event.currentTarget.value)}
      />
    </form>
  );
}

function NamespaceChoice({
  names,
  filter,
  go,
}: FilterProps & { readonly names: readonly string[] }): JSX.Element {
  const { namespace, ...others } = filter;
  const all = namespace === undefined || names.includes(namespace) ? names : [...names, namespace];
  return (
    <select
      aria-label="Namespace"
      value={namespace ?? ''}
      onChange={({ currentTarget: { value } }) =>
        go({ view: 'home', ...others, ...(value !== '' && { namespace: value }) })
      }
    >
      <option value="">All namespaces</option>
      {all.map((name) => (
        <option key={name} value={name}>
          {name}
        </option>
      ))}
    </select>
  );
}
