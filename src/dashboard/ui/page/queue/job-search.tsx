import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ResourceId } from '../../../overview/views.js';
import { hrefOf, type PageRoute } from '../route.js';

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

interface SearchProps {
  readonly name: string;
  readonly label: string;
  readonly routeTo: (text: string) => PageRoute;
}

function Search({ name, label, routeTo }: SearchProps): JSX.Element {
  const [text, setText] = useState('');
  const submit = (event: Event): void => {
    event.preventDefault(); // The Content Security Policy forbids submitting forms.
    if (text !== '') location.hash = hrefOf(routeTo(text));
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

export function SearchField({ label, text, onInput }: SearchFieldProps): JSX.Element {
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
