import { counted, numberText, plural } from '../../../base/format.js';
import type { Problem, Summary, View } from '../../../overview/views.js';
import { ageOf, escapeControls, tableOf } from '../../io/printing.js';
import { type Table, tablesOf } from './tables.js';

export type Home = Extract<View, { readonly view: 'home' }>;

/** The available space in characters and lines, or Infinity if the output is not a terminal. */
export interface Viewport {
  readonly width: number;
  readonly height: number;
}

/** The minimum width of a truncated cell, which fits `23 h 59 m`. */
const minCellWidth = 10;

/**
 * Returns the lines of `conclave status`, with control characters escaped. Items that do not fit are shown as
 * counts.
 *
 * @param now the wall-clock time. Ages are frozen while etcd is unavailable, because a lock may have been
 *   released since.
 */
export function reportOf(home: Home, now: number, { width, height }: Viewport): readonly string[] {
  const { summary } = home;
  const tables = tablesOf(home, summary.store.isAnswering ? now : Date.parse(summary.store.asOf));
  const longest = Math.max(0, ...tables.map(({ rows }) => rows.length));
  let lines: readonly string[] = [];
  for (const extent of shrinking(summary.problems.length, longest)) {
    const { rows } = extent;
    lines = [
      ...wrap(headline(summary, now), width),
      ...problemLines(summary, extent, width),
      ...(rows > 0 ? tables.flatMap((table) => tableLines(table, rows, width)) : totals(home, tables, width)),
    ];
    if (lines.length <= height) break;
  }
  return lines;
}

/** How much to show: the number of problems, of problems with advice, and of rows per table. */
type Extent = Readonly<Record<'problems' | 'advised' | 'rows', number>>;

/**
 * Yields successively smaller layouts. Rows are dropped first, then advice, then the tables, then the least
 * urgent problems.
 */
function* shrinking(problems: number, longest: number): Generator<Extent, void, undefined> {
  for (let rows = longest; rows > 1; rows--) yield { problems, advised: problems, rows };
  for (const rows of [Math.min(1, longest), 0])
    for (let advised = Math.max(1, problems); advised > 0; advised--) yield { problems, advised, rows };
  for (let fewer = problems - 1; fewer > 0; fewer--) yield { problems: fewer, advised: 1, rows: 0 };
}

function headline({ store, namespaces }: Summary, now: number): string {
  const etcd = `etcd at ${store.endpoints.join(', ')}`;
  if (!store.isAnswering && namespaces.length === 0) return `${etcd} is unreachable`;
  if (!store.isAnswering) return `${etcd} is unreachable; showing data from ${ageOf(store.asOf, now)} ago`;
  const names = namespaces.map(({ name }) => name);
  if (names.length === 0 || names.length > 3) return `${etcd} is reachable; ${names.length} namespaces`;
  return `${etcd} is reachable; ${plural(names.length, 'namespace')} ${names.join(', ')}`;
}

function problemLines(
  { problems, problemCount, namespaces }: Summary,
  { problems: limit, advised }: Extent,
  width: number,
): string[] {
  if (problemCount === 0) return ['No problems found.'];
  const linesOf = ({ severity, about, text, advice }: Problem, index: number): string[] => {
    const label = (severity === 'critical' ? 'CRITICAL' : 'warning').padEnd(10);
    const where = about && namespaces.length > 1 ? `[${about.namespace}] ` : '';
    return [where + text, ...(index < advised ? [advice] : [])]
      .flatMap((sentence) => wrap(sentence, width - label.length))
      .map((line, i) => (i === 0 ? label : ' '.repeat(label.length)) + line);
  };
  return ['', ...problems.slice(0, limit).flatMap(linesOf), ...more(problemCount - limit)];
}

/** Formats a table, truncating the longest cells until it fits. */
function tableLines({ header, rows, count }: Table, limit: number, width: number): readonly string[] {
  const shown = rows.slice(0, limit).map((row) => row.map(escapeControls));
  const cutTo = (cell: number): readonly string[] =>
    tableOf(
      header,
      shown.map((row) => row.map((text) => truncate(text, cell))),
      header,
    );
  let cell = Math.min(width, Math.max(...shown.flat().map(({ length }) => length)));
  while (cell > minCellWidth && cutTo(cell).some(({ length }) => length > width)) cell--;
  return ['', ...cutTo(cell).map((line) => truncate(line, width)), ...more(count - shown.length)];
}

/** Returns the totals that replace the tables when no rows are shown. */
function totals({ summary }: Home, tables: readonly Table[], width: number): readonly string[] {
  if (tables.length === 0)
    return summary.problemCount > 0 ? [] : ['No locks, queues, elections, groups or gates are in use.'];
  const all = tables.map(({ noun, count }) => counted(count, noun));
  return ['', ...wrap(`Not shown: ${all.join(', ')}. Run conclave status | less`, width)];
}

function more(count: number): readonly string[] {
  return count > 0 ? [`... and ${numberText(count)} more`] : [];
}

/** Truncates text in the middle, because names often differ only at the end. */
function truncate(text: string, width: number): string {
  if (text.length <= width) return text;
  const end = Math.floor((width - 1) / 2);
  return `${text.slice(0, width - 1 - end)}…${text.slice(text.length - end)}`.toWellFormed();
}

function wrap(text: string, width: number): readonly string[] {
  const lines: string[] = [];
  for (const word of escapeControls(text).split(' ')) {
    const last = lines.at(-1);
    if (last !== undefined && last.length + word.length < width) lines[lines.length - 1] = `${last} ${word}`;
    else lines.push(truncate(word, Math.max(minCellWidth, width)));
  }
  return lines;
}
