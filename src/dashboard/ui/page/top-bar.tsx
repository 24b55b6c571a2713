import type { JSX } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { numberText, plural } from '../../../base/format.js';
import { trimPasted } from '../../../base/pasted-text.js';
import type { Summary } from '../../overview/views.js';
import { type Filter, hrefOf, type PageRoute, pathOfPage } from './route.js';
import { problemCounts, totalOf } from './summary.js';
import { IsLoading } from './view-state.js';

/** The delay between the last keystroke and the search. */
const debounceMs = 150;

/** The list that each link opens, its label, and the total that it shows. */
const listLinks = [
  ['queues', 'Queues', 'queues'],
  ['locks', 'Locks', 'locks'],
  ['barriers', 'Barriers', 'barriers'],
  ['rateLimiters', 'Rate limiters', 'rateLimiters'],
  ['elections', 'Elections', 'elections'],
  ['groups', 'Membership'],
  ['gates', 'Gates', 'closedGates'],
  ['processes', 'Processes'],
] as const;

interface TopBarProps extends FilterProps {
  readonly route: PageRoute;
  readonly summary: Summary | undefined;
}

export function TopBar({ route, filter, summary, navigate }: TopBarProps): JSX.Element {
  const { namespace } = filter;
  const selection = namespace === undefined ? {} : { namespace };
  const names = summary?.namespaces.map(({ name }) => name) ?? [];
  const link = (to: PageRoute, label: string, badge?: JSX.Element | false): JSX.Element => (
    <a key={label} href={hrefOf(to)} aria-current={to.view === route.view ? 'page' : undefined}>
      {label}
      {badge}
    </a>
  );
  return (
    <header class="top">
      <a class="logo" href={hrefOf({ view: 'home' })}>
        <span aria-hidden="true" class="dots">
          <b />
          <i />
          <i />
        </span>{' '}
        Conclave
      </a>
      <nav aria-label="Pages">
        {link(
          { view: 'home', ...selection },
          'Overview',
          summary && <ProblemBadge summary={summary} namespace={namespace} />,
        )}
        {listLinks.map(([view, label, total]) => {
          const count = summary && total ? totalOf(summary, namespace, total) : 0;
          return link({ view, ...selection }, label, count > 0 && <small> {numberText(count)}</small>);
        })}
        {link({ view: 'etcd' }, 'etcd')}
      </nav>
      <div class="tools">
        <Search page={pathOfPage(route)} filter={filter} navigate={navigate} />
        {(names.length > 1 || namespace !== undefined) && (
          <NamespaceSelect names={names} filter={filter} navigate={navigate} />
        )}
      </div>
    </header>
  );
}

function ProblemBadge({
  summary,
  namespace,
}: {
  readonly summary: Summary;
  readonly namespace: string | undefined;
}): JSX.Element | null {
  const { critical, warning } = problemCounts(summary, namespace);
  const count = critical + warning;
  if (count === 0) return null;
  return (
    <strong class={critical > 0 ? 'critical' : 'warning'}>
      {numberText(count)}
      <span class="visually-hidden"> {plural(count, 'problem')}</span>
    </strong>
  );
}

interface FilterProps {
  readonly filter: Filter;
  readonly navigate: (route: PageRoute) => void;
}

/** Searches all lists from any page. `/` focuses the field, and Enter focuses the first result. */
function Search({ page, filter, navigate }: FilterProps & { readonly page: string }): JSX.Element {
  const field = useRef<HTMLInputElement>(null);
  const timer = useRef<ReturnType<typeof setTimeout> | undefined>(undefined);
  const applied = filter.search ?? '';
  const [text, setText] = useState(applied);
  const [wantsResult, setWantsResult] = useState(false);
  const isLoading = useContext(IsLoading);

  // A passive effect would run after the next key, and undo it.
  useLayoutEffect(() => {
    clearTimeout(timer.current);
    setText((typed) => (trimPasted(typed) === applied ? typed : applied));
  }, [page, applied]);
  useLayoutEffect(() => {
    if (!wantsResult || isLoading) return;
    setWantsResult(false);
    if (document.activeElement === field.current)
      document.querySelector<HTMLAnchorElement>('main tbody a')?.focus();
  }, [wantsResult, isLoading]);
  useLayoutEffect(() => {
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
    const search = trimPasted(wanted);
    navigate({
      view: 'home',
      ...(namespace !== undefined && { namespace }),
      ...(search !== '' && { search }),
    });
  };
  const type = (typed: string): void => {
    setText(typed);
    setWantsResult(false);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => find(typed), debounceMs);
  };
  const focusFirstResult = (event: Event): void => {
    event.preventDefault();
    clearTimeout(timer.current);
    if (trimPasted(text) !== applied) find(text);
    setWantsResult(true);
  };
  return (
    <form role="search" onSubmit={focusFirstResult}>
      <input
        ref={field}
        type="search"
        aria-label="Search resources, processes and job ids"
        placeholder="Name or job id"
        aria-keyshortcuts="/"
        value={text}
        spellcheck={false}
        autocomplete="off"
        onInput={(event) => type(event.currentTarget.value)}
      />
    </form>
  );
}

function NamespaceSelect({
  names,
  filter,
  navigate,
}: FilterProps & { readonly names: readonly string[] }): JSX.Element {
  const { namespace, ...others } = filter;
  const all = namespace === undefined || names.includes(namespace) ? names : [...names, namespace];
  return (
    <select
      aria-label="Namespace"
      value={namespace ?? ''}
      onChange={({ currentTarget: { value } }) =>
        navigate({ view: 'home', ...others, ...(value !== '' && { namespace: value }) })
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
