// The CLI and the dashboard's browser bundle use this module, so it must not import anything.

const units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
] as const;

/**
 * Formats a duration with its largest units, rounded down, such as `3 m 12 s`. A negative duration, which
 * clock skew can cause, yields `0 s`.
 */
export function durationText(ms: number, maxUnits: number = 2): string {
  const first = units.findIndex(([, size]) => ms >= size);
  if (first < 0) return '0 s';
  let rest = ms;
  const parts = units.slice(first, first + maxUnits).map(([unit, size]) => {
    const count = Math.floor(rest / size);
    rest %= size;
    return `${count} ${unit}`;
  });
  return parts.join(' ');
}

/** The fields of a holder that bound its remaining time, in ISO 8601 format. */
export interface HoldBounds {
  readonly reservedUntil?: string;
  readonly maxHoldUntil?: string;
}

/** Formats a holder's remaining time: `≥ 29 d 23 h`, `≤ 3 m 12 s`, `overdue`, or nothing if it has no bound. */
export function timeLeftText({ reservedUntil, maxHoldUntil }: HoldBounds, now: number): string {
  const end = reservedUntil ?? maxHoldUntil;
  if (end === undefined) return '';
  // oxlint-disable-next-line no-restricted-globals -- parsing reads no clock, and this module has no imports
  const leftMs = Date.parse(end) - now;
  if (leftMs <= 0) return 'overdue';
  return `${reservedUntil === undefined ? '≤' : '≥'} ${durationText(leftMs)}`;
}

/** Explains why a holder has outlasted its bound. Returns nothing if it has not. */
export function overdueText(bounds: HoldBounds, now: number): string {
  if (timeLeftText(bounds, now) !== 'overdue') return '';
  return bounds.reservedUntil === undefined
    ? 'its maxHoldMs has elapsed, and its process is cleaning up or stalled'
    : 'its lease has not expired yet. Every etcd election or restart restarts the TTL';
}

/** Formats a configured duration without rounding, in the largest unit that divides it: `90 m`, `1500 ms`. */
export function exactDurationText(ms: number): string {
  const [unit, size] = units.find(([, each]) => ms >= each && ms % each === 0) ?? ['ms', 1];
  return `${ms / size} ${unit}`;
}

/** Formats a number with thousands separators, such as `1,204`. Do not use it for output that scripts parse. */
export function numberText(number: number): string {
  // The first use of a locale loads its data, which blocks the event loop for about 30 ms.
  return Number.isSafeInteger(number)
    ? String(number).replace(/\B(?=(\d{3})+$)/g, ',')
    : number.toLocaleString('en');
}

/** Returns the singular or plural form that agrees with `count`. */
export function plural(count: number, one: string, many: string = `${one}s`): string {
  return count === 1 ? one : many;
}

/** Formats a count with thousands separators and its noun, such as `1 job` or `1,204 jobs`. */
export function counted(count: number, one: string, many?: string): string {
  return `${numberText(count)} ${plural(count, one, many)}`;
}

interface ErrorDetails {
  readonly code?: string;
  readonly causes?: readonly { readonly error: string; readonly code?: string }[];
  readonly stack?: string;
}

/** Formats the code, causes and stack frames of an error as lines. */
export function errorDetailLines({ code, causes = [], stack }: ErrorDetails): readonly string[] {
  return [
    ...(code === undefined ? [] : [`code: ${code}`]),
    ...causes.map(
      (cause) => `caused by: ${cause.error}${cause.code === undefined ? '' : ` (${cause.code})`}`,
    ),
    ...(stack?.split('\n').map((frame) => frame.trim()) ?? []),
  ];
}

/** Formats a size on disk, such as `12.5 MiB` or `1.8 GiB`. */
export function bytesText(bytes: number): string {
  return bytes < 2 ** 30 ? `${(bytes / 2 ** 20).toFixed(1)} MiB` : `${(bytes / 2 ** 30).toFixed(1)} GiB`;
}

/** Quotes an argument for a POSIX shell, if necessary. */
export function shellWord(word: string): string {
  return /^[\w./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/**
 * Replaces a huge string with its length. Reading even one character of a concatenated string, such as the stack of
 * an error, copies all of it.
 */
export function readable(text: string): string {
  return text.length > 10_000_000 ? `(a string of ${numberText(text.length)} characters)` : text;
}

/** Cuts a string after `length` UTF-16 code units, but never within a surrogate pair, and marks the cut. */
export function truncate(original: string, length: number, mark = '…'): string {
  const text = readable(original);
  return text.length > length ? text.slice(0, length).replace(/[\uD800-\uDBFF]$/, '') + mark : text;
}

/** Quotes an argument that has not been validated yet for a message. A valid name is never cut. */
export function quoted(argument: unknown): string {
  return JSON.stringify(typeof argument === 'string' ? truncate(argument, 512) : argument);
}
