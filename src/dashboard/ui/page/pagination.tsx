import type { JSX } from 'preact';
import { numberText } from '../../../base/format.js';
import type { Page } from '../../overview/views.js';
import { hrefOf, type ListRoute, type QueueRoute } from './route.js';

interface PaginationProps {
  readonly route: ListRoute | QueueRoute;
  readonly page: Omit<Page<unknown>, 'count'> & { readonly count: number | undefined };
}

/** Shows the links to the first and next page of a long list. */
export function Pagination({ route, page: { rows, count, next } }: PaginationProps): JSX.Element | null {
  const { after, ...first } = route;
  if (next === undefined && after === undefined) return null;
  return (
    <nav class="pagination" aria-label="Pages">
      {after !== undefined && <a href={hrefOf(first)}>First page</a>}
      {count !== undefined && (
        <span>
          {numberText(rows.length)} of {numberText(count)}
        </span>
      )}
      {next !== undefined && <a href={hrefOf({ ...route, after: next })}>Next page</a>}
    </nav>
  );
}
