/** Lists the fields of a JSON value with their types, as in `holders[].key:string`. Values, and so messages, are ignored. */
export function fieldsOf(value: unknown, path = ''): string[] {
  if (Array.isArray(value)) return [`${path}[]`, ...value.flatMap((each) => fieldsOf(each, `${path}[]`))];
  if (typeof value !== 'object' || value === null)
    return [`${path}:${value === null ? 'null' : typeof value}`];
  const start = path === '' ? '' : `${path}.`;
  return Object.entries(value).flatMap(([name, each]) => fieldsOf(each, start + name));
}

/** Returns the items of `before` that `now` lacks. A later version may add to an interface, but not remove from it. */
export function missingFrom(now: Iterable<string>, before: Iterable<string>): string[] {
  const present = new Set(now);
  return [...new Set(before)].filter((each) => !present.has(each));
}
