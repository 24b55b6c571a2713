import { truncate } from '../../../base/format.js';

/** The length to which errors are truncated. */
const maxErrorLength = 200;

/** Matches ids, and numbers other than status codes such as `HTTP 503` or `Error: 550 no such user`. */
const variableParts = /\b(?:http|status|code|error:) [1-5]\d\d\b|([\w.+-]+@[\w.-]+|\b[0-9a-f-]{8,}\b|\d+)/gi;

/** Returns the first line of an error, truncated. The argument may be any stored value. */
export function shortError(error: unknown): string {
  if (typeof error !== 'string' || error.trim() === '') return 'no reason given';
  const [line = ''] = error.trim().split('\n', 1);
  return truncate(line, maxErrorLength);
}

/** Returns a string that is the same for errors that differ only in numbers, ids and email addresses. */
export function patternOf(error: string): string {
  return error.replace(variableParts, (match, variable?: string) => (variable === undefined ? match : '#'));
}

/** Groups items by pattern, the largest group first. Items keep their order within a group. */
export function groupByPattern<T extends { readonly pattern: string }>(
  items: readonly T[],
): readonly (readonly [T, ...T[]])[] {
  const groups = new Map<string, [T, ...T[]]>();
  for (const item of items) {
    const group = groups.get(item.pattern);
    if (group) group.push(item);
    else groups.set(item.pattern, [item]);
  }
  return [...groups.values()].sort((a, b) => b.length - a.length);
}
