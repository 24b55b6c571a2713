import type { JSX } from 'preact';
import { numberText } from '../../base/format.js';
import type { Page } from '../../overview/views.js';
import { addressOf, type Place } from './place.js';

interface PagesProps {
  readonly place: Exclude<Place, { readonly view: 'home' | 'etcd' | 'line' | 'group' }>;
  readonly page: Page<unknown>;
}

/** The way through a list that is longer than a page. */
export function Pages({ place, page: { rows, count, next } }: PagesProps): JSX.Element | null {
  const { after, ...first } = place;
  if (next === undefined && after === undefined) return null;
  return (
    <nav class="pages" aria-label="Pages">
      {after !== undefined && <a href={addressOf(first)}>First page</a>}
      <span>
        {numberText(rows.length)} of {numberText(count)}
      </span>
      {next !== undefined && <a href={addressOf({ ...place, after: next })}>Next page</a>}
    </nav>
  );
}
