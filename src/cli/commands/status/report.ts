import { counted, numberText, plural } from '../../../base/format.js';
import type { Problem, Summary, Symptom, View } from '../../../dashboard/overview/views.js';
import { ageOf, escapeControls, tableOf } from '../../io/printing.js';
import { hangingIndent, minWidth, truncateMiddle, wrap } from './fit-text.js';
import { droppableColumns, type TextTable, tablesOf } from './tables.js';

export type HomeView = Extract<View, { readonly view: 'home' }>;

/** The available space in characters and lines, or Infinity if the output is not a terminal. */
export interface Viewport {
  readonly width: number;
  readonly height: number;
}

/** Optional columns are dropped before cells are truncated to less than this width. */
const readableCellWidth = 20;

const indent = ' '.repeat(10);

const nothingInUse = 'No locks, queues, elections, groups, gates, barriers or rate limiters are in use.';

/**
 * Returns the lines of `conclave status`, with control characters escaped. Items that do not fit are shown as
 * counts.
 *
 * @param now the wall-clock time. Ages are frozen while etcd is unavailable, because a lock may have been
 *   released since.
 */
export function reportOf(home: HomeView, now: number, { width, height }: Viewport): readonly string[] {
  const { summary } = home;
  const tables = tablesOf(home, summary.store.isAnswering ? now : Date.parse(summary.store.asOf));
  const longest = Math.max(0, ...tables.map(({ rows }) => rows.length));
  let lines: readonly string[] = [];
  for (const extent of shrinking(summary.problems.length, longest)) {
    const { rows } = extent;
    lines = [
      ...wrap(headline(summary, now), width),
      ...problemSection(summary, extent, width),
      ...(rows > 0 ? tables.flatMap((table) => tableLines(table, rows, width)) : totals(home, tables, width)),
    ];
    if (lines.length <= height) break;
  }
  return lines;
}

/**
 * How much to show: the number of problems, how many of them are explained in sentences, how many have advice,
 * and the number of rows per table.
 */
type Extent = Readonly<Record<'problems' | 'explained' | 'advised' | 'rows', number>>;

/**
 * Yields successively smaller layouts. Rows are dropped first, then advice, then the tables. Next, problems are
 * reduced to one line each, and finally omitted. The least urgent problem is always shortened first.
 */
function* shrinking(problems: number, longest: number): Generator<Extent, void, undefined> {
  const all = { problems, explained: problems, advised: problems };
  for (let rows = longest; rows > 1; rows--) yield { ...all, rows };
  for (const rows of [Math.min(1, longest), 0])
    for (let advised = Math.max(1, problems); advised > 0; advised--) yield { ...all, advised, rows };
  for (let explained = problems - 1; explained > 0; explained--)
    yield { problems, explained, advised: 1, rows: 0 };
  if (problems > 0) yield { problems, explained: 1, advised: 0, rows: 0 };
  for (let fewer = problems; fewer > 0; fewer--) yield { problems: fewer, explained: 0, advised: 0, rows: 0 };
}

function headline({ store, namespaces }: Summary, now: number): string {
  const etcd = `etcd at ${store.endpoints.join(', ')}`;
  const failure = `${etcd} is ${store.isRejected ? 'inaccessible' : 'unreachable'}`;
  if (!store.isAnswering && namespaces.length === 0) return failure;
  if (!store.isAnswering) return `${failure}; showing data from ${ageOf(store.asOf, now)} ago`;
  const names = namespaces.map(({ name }) => name);
  if (names.length === 0 || names.length > 3) return `${etcd} is reachable; ${names.length} namespaces`;
  return `${etcd} is reachable; ${plural(names.length, 'namespace')} ${names.join(', ')}`;
}

function problemSection(
  { problems, problemCount, namespaces }: Summary,
  extent: Extent,
  width: number,
): readonly string[] {
  if (problemCount === 0) return ['No problems found.'];
  const showsNamespace = namespaces.length > 1;
  const lines = problems.slice(0, extent.problems).flatMap((problem, index) => {
    if (index >= extent.explained) return problemLines(problem, { detail: 'brief', showsNamespace, width });
    const detail = index < extent.advised ? 'advised' : 'explained';
    return problemLines(problem, { detail, showsNamespace, width });
  });
  return ['', ...lines, ...more(problemCount - extent.problems)];
}

interface ProblemLayout {
  /** `brief` is a single line of names. `explained` has a sentence per symptom, and `advised` adds advice. */
  readonly detail: 'brief' | 'explained' | 'advised';
  readonly showsNamespace: boolean;
  readonly width: number;
}

/** Formats a root cause, with its consequences and its advice beneath it. */
function problemLines(problem: Problem, { detail, showsNamespace, width }: ProblemLayout): readonly string[] {
  const { severity, about, title, text, consequences, consequenceCount, advice } = problem;
  const label = (severity === 'critical' ? 'CRITICAL' : 'warning').padEnd(indent.length);
  const heading = about && showsNamespace ? `[${about.namespace}] ${title}` : title;
  if (detail === 'brief') return [label + briefText(problem, heading, width - label.length)];

  const consequenceLines = (symptom: Symptom): readonly string[] => {
    const namespace = symptom.about?.namespace ?? about?.namespace;
    const prefix = showsNamespace && namespace !== about?.namespace ? `[${namespace}] ` : '';
    return hangingIndent(`${indent}- `, prefix + symptom.text, width);
  };
  const omitted = consequenceCount - consequences.length;
  return [
    ...hangingIndent(label, `${heading}: ${text}`, width),
    ...consequences.flatMap(consequenceLines),
    ...(omitted > 0 ? [`${indent}- and ${numberText(omitted)} more`] : []),
    ...(detail === 'advised' ? hangingIndent(indent, advice, width) : []),
  ];
}

/** Names the resource of a cause, and as many of the affected resources as fit. */
function briefText(
  { about, consequences, consequenceCount }: Problem,
  heading: string,
  width: number,
): string {
  const cause = escapeControls(about ? `${heading}: ${about.name}` : heading);
  const names = consequences.map((symptom) => escapeControls(symptom.about?.name ?? symptom.title));
  for (let shown = names.length; shown > 0; shown--) {
    const rest = consequenceCount > shown ? ` +${numberText(consequenceCount - shown)}` : '';
    const text = `${cause}; affects ${names.slice(0, shown).join(', ')}${rest}`;
    if (text.length <= width) return text;
  }
  return truncateMiddle(
    consequenceCount > 0 ? `${cause}; affects ${numberText(consequenceCount)}` : cause,
    width,
  );
}

/** Formats a table. If it is too wide, drops optional columns and truncates the longest cells. */
function tableLines(
  { header, rows, count, notes = [] }: TextTable,
  limit: number,
  width: number,
): readonly string[] {
  const shown = rows.slice(0, limit).map((row) => row.map(escapeControls));
  const dropped = new Set<string | undefined>();
  const cutTo = (cell: number): readonly string[] =>
    tableOf(
      header,
      shown.map((row) => row.map((text, i) => (dropped.has(header[i]) ? '' : truncateMiddle(text, cell)))),
      header,
    );
  const fits = (cell: number): boolean => cutTo(cell).every(({ length }) => length <= width);
  for (const heading of droppableColumns) if (!fits(readableCellWidth)) dropped.add(heading);
  let cell = Math.min(width, Math.max(...shown.flat().map(({ length }) => length)));
  while (cell > minWidth && !fits(cell)) cell--;
  const explained = notes
    .slice(0, limit)
    .flat()
    .flatMap((note) => wrap(escapeControls(note), width));
  return [
    '',
    ...cutTo(cell).map((line) => truncateMiddle(line, width)),
    ...more(count - shown.length),
    ...explained,
  ];
}

/** Returns the totals that replace the tables when no rows are shown. */
function totals({ summary }: HomeView, tables: readonly TextTable[], width: number): readonly string[] {
  if (tables.length === 0) return summary.problemCount > 0 ? [] : wrap(nothingInUse, width);
  const all = tables.map(({ noun, count }) => counted(count, noun));
  return ['', ...wrap(`Not shown: ${all.join(', ')}. Run conclave status | less`, width)];
}

function more(count: number): readonly string[] {
  return count > 0 ? [`... and ${numberText(count)} more`] : [];
}
