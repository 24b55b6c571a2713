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
export function Pagination({ route, page }: PaginationProps): JSX.Element | null {
  const { after, ...first } = route;
  const { next } = page;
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
  const range = rangeText(after === undefined ? { ...page, offset: 0 } : page);
  return (
    <nav class="pagination" aria-label="Pages" ref={nav}>
      {after !== undefined && link('First page', first)}
      {range !== undefined && <span>{range}</span>}
      {next !== undefined && link('Next page', { ...route, after: next })}
    </nav>
  );
}

/** Returns a label such as "21–40 of 601", which claims no position or total that is unknown. */
function rangeText({ rows, count, offset }: PaginationProps['page']): string | undefined {
  if (count === undefined || rows.length === 0) return undefined;
  if (offset === undefined) return `${numberText(rows.length)} on this page, ${numberText(count)} in total`;
  const last = offset + rows.length;
  const range = rows.length === 1 ? numberText(last) : `${numberText(offset + 1)}–${numberText(last)}`;
  // The total may have been counted a moment before the rows were read.
  return `${range} of ${numberText(Math.max(count, last))}`;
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
