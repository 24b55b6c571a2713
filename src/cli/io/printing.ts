import { durationText, timeLeftText } from '../../base/format.js';
import { stringifyDeep } from '../../base/json.js';
import type { Candidate, Holder, NameOrPath, TicketInfo } from '../../index.js';
import { oneLine } from '../failure.js';

/** Prints a value as one line of JSON. */
export function printJson(value: unknown): void {
  process.stdout.write(`${jsonOf(value)}\n`);
}

/** Serializes a value to JSON. Bigints become strings, because JSON numbers cannot carry them exactly. */
export function jsonOf(value: unknown): string {
  return stringifyDeep(value, (_key, part: unknown) => (typeof part === 'bigint' ? String(part) : part));
}

export function printLine(text: string): void {
  process.stdout.write(`${escapeControls(text)}\n`);
}

/** Prints a human-readable message to stderr. */
export function warn(message: unknown): void {
  process.stderr.write(`conclave: ${escapeControls(oneLine(message))}\n`);
}

export function printTable(...table: Parameters<typeof tableOf>): void {
  for (const line of tableOf(...table)) process.stdout.write(`${line}\n`);
}

/**
 * Formats a table whose columns fit their contents. An `optional` column is omitted if all its cells are
 * empty.
 */
export function tableOf(
  header: readonly string[],
  rows: readonly (readonly string[])[],
  optional: readonly string[] = [],
): readonly string[] {
  const lines = [header, ...rows.map((row) => row.map(escapeControls))];
  const columns = header.flatMap((title, column) => {
    const isShown = !optional.includes(title) || rows.some((row) => row[column] !== '');
    const width = lines.reduce((most, line) => Math.max(most, line[column]?.length ?? 0), 0);
    return isShown ? [{ column, width }] : [];
  });
  return lines.map((line) => {
    const cells = columns.map(({ column, width }) => (line[column] ?? '').padEnd(width));
    return cells.join('  ').trimEnd();
  });
}

/** The columns that apply only to some kinds of tickets. */
export const optionalColumns: readonly string[] = ['MODE', 'PERMITS', 'VALUE', 'PRIORITY'];

/** Returns the cells for a ticket: the holder, SINCE, TOKEN and the optional columns. */
export function ticketCells(ticket: TicketInfo | Candidate): readonly string[] {
  const { since = '', fencingToken, mode = '', permits = '' } = ticket;
  const { value = '', priority = '' } = 'value' in ticket ? ticket : {};
  const who = formatHolder(ticket.holder, ticket.owner);
  return [who, since, String(fencingToken), mode, String(permits), value, String(priority)];
}

/** Formats the time since an ISO timestamp, such as `3 m 12 s`. */
export function ageOf(since: string | undefined, now: number = Date.now()): string {
  return since === undefined ? '' : durationText(now - Date.parse(since));
}

/** The columns that appear only on a terminal, so that the columns that scripts parse stay the same. */
export const ageColumns: readonly string[] = ['HELD FOR', 'QUEUED FOR', 'TIME LEFT'];

/**
 * Returns how long the ticket has been held or, if that is not recorded, how long it has been in the wait
 * queue, and then its remaining time.
 */
export function ageCells(ticket: TicketInfo): readonly string[] {
  if (!process.stdout.isTTY) return ageColumns.map(() => '');
  const { since, heldSince } = ticket;
  const ages = heldSince === undefined ? ['', ageOf(since)] : [ageOf(heldSince), ''];
  return [...ages, timeLeftText(ticket, Date.now())];
}

export function formatHolder(holder: Holder | undefined, owner?: string): string {
  if (owner !== undefined) return `the reservation of ${JSON.stringify(owner)}`;
  if (!holder) return 'another program';
  const process = `${holder.host}:${holder.pid}`;
  return holder.name === process ? process : `${holder.name} (${process})`;
}

/** Returns the name or path as the user typed it. */
export function nameOf(place: NameOrPath): string {
  return typeof place === 'string' ? place : place.path;
}

/** Escapes control characters. Names come from other clients and must not be able to control the terminal. */
export function escapeControls(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (character) => {
    const code = character.codePointAt(0) ?? 0;
    return `\\u{${code.toString(16)}}`;
  });
}
