import type { JSX } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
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
  const nav = useRef<HTMLElement>(null);
  const isPaging = useRef(false);
  useLayoutEffect(() => {
    if (isPaging.current && nav.current) revealList(nav.current);
    isPaging.current = false;
  }, [after]);
  const startPaging = (): void => {
    isPaging.current = true;
  };
  const link = (label: string, to: PaginationProps['route']): JSX.Element => (
    <a key={label} href={hrefOf(to)} onClick={startPaging}>
      {label}
    </a>
  );
  if (next === undefined && after === undefined) return null;
  return (
    <nav class="pagination" aria-label="Pages" ref={nav}>
      {after !== undefined && link('First page', first)}
      {count !== undefined && (
        <span>
          {numberText(rows.length)} of {numberText(count)}
        </span>
      )}
      {next !== undefined && link('Next page', { ...route, after: next })}
    </nav>
  );
}

/** Scrolls to the start of the table above the links if it is out of view. The focus stays in view. */
function revealList(nav: HTMLElement): void {
  const table = nav.parentElement?.querySelector<HTMLElement>(':scope > table');
  if (!table) return;
  const covering = [...document.querySelectorAll('.masthead > *')];
  const top = Math.max(0, ...covering.map((each) => each.getBoundingClientRect().bottom));
  scrollBy(0, Math.min(0, Math.floor(table.getBoundingClientRect().top - top)));
  if (nav.getBoundingClientRect().top < innerHeight) return;
  table.tabIndex = -1;
  table.focus({ preventScroll: true });
}
