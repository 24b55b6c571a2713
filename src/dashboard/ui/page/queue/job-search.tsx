import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ResourceId } from '../../../overview/views.js';
import { hrefOf } from '../route.js';

/** Opens the page of the job whose id the user enters. */
export function JobSearch({ queue }: { readonly queue: ResourceId }): JSX.Element {
  const [id, setId] = useState('');
  const submit = (event: Event): void => {
    event.preventDefault(); // The Content Security Policy forbids submitting forms.
    if (id !== '') location.hash = hrefOf({ view: 'job', thing: queue, id });
  };
  return (
    <form class="job-search" role="search" aria-label="Jobs" onSubmit={submit}>
      <input
        type="search"
        aria-label="Find job by id"
        placeholder="Find job by id"
        enterKeyHint="go"
        autocapitalize="off"
        autocomplete="off"
        spellcheck={false}
        value={id}
        onInput={(event) => setId(event.currentTarget.value)}
      />
    </form>
  );
}
