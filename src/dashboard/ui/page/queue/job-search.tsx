import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { counted, numberText } from '../../../../base/format.js';
import { trimPasted } from '../../../../base/pasted-text.js';
import type { ResourceId, SearchProgress } from '../../../overview/views.js';
import { useDraft } from '../draft.js';
import { hrefOf, type PageRoute, type QueueRoute } from '../route.js';
import { openEntered } from './entered-name.js';
import { Ago } from './job-columns.js';
import { listedStates, scopeLabels } from './states.js';

const scopes = ['all', ...listedStates.filter((each) => each !== 'completed'), 'recent'] as const;

/** Opens the page of the job whose id the user enters. */
export function JobSearch({ queue }: { readonly queue: ResourceId }): JSX.Element {
  return <Search name="Jobs" label="Find job by id" routeTo={(id) => ({ view: 'job', thing: queue, id })} />;
}

/** Filters the page of a queue by the group that the user enters. */
export function GroupSearch({ queue }: { readonly queue: ResourceId }): JSX.Element {
  return (
    <Search
      name="Job groups"
      label="Filter by group"
      routeTo={(group) => ({ view: 'queue', thing: queue, group })}
    />
  );
}

/** Searches all states, unless the user picks one. It waits for Enter, because each search scans the queue. */
export function JobFilterForm({ route }: { readonly route: QueueRoute }): JSX.Element {
  const scope = (route.type ?? route.search) === undefined ? undefined : route.state;
  const [type, setType] = useDraft(route.type ?? '');
  const [search, setSearch] = useDraft(route.search ?? '');
  const [state, setState] = useDraft(scope ?? 'all');
  const cleared = { ...route, type: '', search: '', after: '', errorGroup: '', isStopped: false };
  const all: QueueRoute =
    route.state === 'recent'
      ? { ...cleared, state: 'auto', ...(route.group === undefined && { recent: 'all' }) }
      : cleared;
  const submit = (event: Event): void => {
    event.preventDefault();
    const filter = { type: trimPasted(type), search: trimPasted(search) };
    const wanted = scopes.find((each) => each === state) ?? 'all';
    if (filter.type || filter.search) location.hash = hrefOf({ ...cleared, ...filter, state: wanted });
    else if (scope) location.hash = hrefOf(all);
  };
  return (
    <form class="job-filter" role="search" aria-label="Job contents" onSubmit={submit}>
      <SearchField label="Text in id, value, result or error" text={search} onInput={setSearch} />
      <SearchField label="Job type" text={type} onInput={setType} />
      <select aria-label="State" value={state} onChange={(event) => setState(event.currentTarget.value)}>
        {scopes.map((each) => (
          <option value={each}>{scopeLabels[each]}</option>
        ))}
      </select>
      <button type="submit">Search</button>
      {scope && <a href={hrefOf(all)}>Clear search</a>}
    </form>
  );
}

interface SearchStatusProps {
  readonly route: QueueRoute;
  readonly progress: SearchProgress;
  readonly total: number;
}

/** Shows how far a search got, and lets the user stop and continue it. */
export function SearchStatus({ route, progress, total }: SearchStatusProps): JSX.Element {
  const { searched, searchedRecent, undecided, omitted, finishedAt } = progress;
  const { state } = route;
  const more = route.after === undefined ? '' : 'more ';
  const parts = [
    state !== 'recent' &&
      (Math.max(searched, total) > 0 || searchedRecent === 0) &&
      `${numberText(searched)} ${more}of ${counted(Math.max(searched, total), state === 'all' ? 'job' : `${state} job`)}`,
    (state === 'recent' || searchedRecent > 0) && counted(searchedRecent, `${more}recent job`),
  ];
  const toggle = (): void => location.replace(hrefOf({ ...route, isStopped: !route.isStopped }));
  return (
    <p class="search-status">
      {finishedAt === undefined && (
        <button type="button" onClick={toggle}>
          {route.isStopped ? 'Continue' : 'Stop'}
        </button>
      )}
      <span>
        Searched {parts.filter(Boolean).join(' and ')}{' '}
        {finishedAt === undefined ? 'so far' : <Ago time={finishedAt} />}.
        {undecided > 0 && ` Too long to search in full here, or unreadable: ${counted(undecided, 'job')}.`}
        {omitted > 0 && ` Recorded without the whole value or result: ${counted(omitted, 'job')}.`}
      </span>
    </p>
  );
}

/** Says why a search lists no jobs, and claims nothing about jobs that it has not read. */
export function noMatchText({ state, after, group }: QueueRoute, progress: SearchProgress): string {
  const { searchedRecent, undecided, omitted, found, finishedAt } = progress;
  if (finishedAt === undefined) return 'No matches so far.';
  if (found > 0) return 'The jobs that matched have moved or changed. The search will be repeated.';
  if (undecided + omitted > 0)
    return `No matches were found, but ${counted(undecided + omitted, 'job')} could not be searched in full.`;
  if (after !== undefined) return 'No more matches.';
  const unrecorded = `${group === undefined ? 'There are' : 'This group has'} no recent jobs to search. Only processes with the queue option keepRecent record finished jobs.`;
  if (state === 'recent' && searchedRecent === 0) return unrecorded;
  if (state !== 'all') return `No ${state} jobs match.`;
  return searchedRecent === 0
    ? `No waiting, running or dead jobs match. ${unrecorded}`
    : 'No waiting, running, dead or recent jobs match. Other finished jobs cannot be searched.';
}

interface SearchProps {
  readonly name: string;
  readonly label: string;
  readonly routeTo: (text: string) => PageRoute;
}

function Search({ name, label, routeTo }: SearchProps): JSX.Element {
  const [text, setText] = useState('');
  const submit = (event: Event): void => {
    event.preventDefault(); // The Content Security Policy forbids submitting forms.
    if (text !== '') openEntered(text, routeTo);
    setText('');
  };
  return (
    <form class="job-search" role="search" aria-label={name} onSubmit={submit}>
      <SearchField label={label} text={text} onInput={setText} />
    </form>
  );
}

interface SearchFieldProps {
  readonly label: string;
  readonly text: string;
  readonly onInput: (text: string) => void;
}

function SearchField({ label, text, onInput }: SearchFieldProps): JSX.Element {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      maxLength={600}
      enterKeyHint="go"
      autocapitalize="off"
      autocomplete="off"
      spellcheck={false}
      value={text}
      onInput={(event) => onInput(event.currentTarget.value)}
    />
  );
}
