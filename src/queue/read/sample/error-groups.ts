import { truncate } from '../../../base/format.js';

/** The length to which errors are truncated. */
const maxErrorLength = 200;

/** A number after one of these words is a code, as in `statusCode: 503`, `exit code 137` or `Error: 550 no such user`. */
const namedCode = String.raw`(?:http(?:/[\d.]+)?|status|(?<!de|en)code|error)[\s:="'(_]{0,4}\d{1,3}`;
/** Elsewhere, a number must be an HTTP error and stand where one does, because `order 404` has an id. */
const httpError = String.raw`(?:4(?:[01]\d|2[1-9]|31|51)|5(?:[02]\d|1[01]))`;
const beforeHttpError = String.raw`(?:^|[(\[]|[:>] ?|\b(?:respon\w+|return\w*|repl\w+|received|got|with|failed) (?:an? )?)`;
const statusCode = String.raw`(?:${namedCode}|${beforeHttpError}${httpError})(?!\w|[.-]\d| m?s\b)`;
/** Only the case of its first letter distinguishes a reason phrase, as in `503 Service Unavailable`. */
const statusLine = String.raw`\b${httpError} (?-i:[A-Z][a-z])`;
/** Captures email addresses, ids, numbers other than status codes, and the `#` that replaces them in a pattern. */
const variableParts = new RegExp(
  String.raw`${statusCode}|${statusLine}|([\w.+-]+@[\w.-]+|\b[0-9a-f-]{8,}\b|\d+|#)`,
  'gi',
);

interface Failure {
  readonly error: string;
  readonly pattern: string;
}

/** Failures whose errors have the same pattern. */
export interface FailureGroup<T> {
  /** Their error, with `…` for each part in which they differ. */
  readonly error: string;
  readonly items: readonly [T, ...T[]];
}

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
export function groupByPattern<T extends Failure>(items: readonly T[]): readonly FailureGroup<T>[] {
  const groups = new Map<string, [T, ...T[]]>();
  for (const item of items) {
    const group = groups.get(item.pattern);
    if (group) group.push(item);
    else groups.set(item.pattern, [item]);
  }
  return [...groups.values()]
    .sort((a, b) => b.length - a.length)
    .map((group) => ({ error: commonError(group), items: group }));
}

function commonError(group: readonly [Failure, ...Failure[]]): string {
  const errors = [...new Set(group.map(({ error }) => error))];
  const variables = errors.map((error) =>
    [...error.matchAll(variableParts)].flatMap(([, part]) => part ?? []),
  );
  const [first = []] = variables;
  const common = first.map((part, i) => (variables.every((parts) => parts[i] === part) ? part : '…'));
  return group[0].pattern.replaceAll('#', () => common.shift() ?? '…');
}
