import type { Reporter } from './reporter.js';

/** What env files and shells leave in a value: a line ending, a byte order mark, or surrounding spaces or quotes. */
const strayCharacters = /[\p{Cc}\uFEFF]|^[\s"']|[\s"']$/u;
/** A service with a namespace per tenant may derive all of them from one faulty value. */
const maxWarnings = 20;
const reported = new Set<string>();

/** Warns once per namespace. Removing the characters instead would strand the data that is stored under them. */
export function warnOfStrayCharacters(namespace: string, reporter: Reporter): void {
  const problem = describeStrayCharacters(namespace);
  if (problem === undefined || reported.has(namespace) || reported.size === maxWarnings) return;
  reported.add(namespace);
  const message =
    `The namespace ${problem}, so it shares no locks or queues with the namespace without them. ` +
    'Check the line endings and quotes of your env file. Correcting the namespace does not move its data, so drain its queues first.';
  reporter.warn(message);
}

/** Returns a clause that shows the stray characters of a name, or undefined if it has none. */
export function describeStrayCharacters(name: string): string | undefined {
  if (!strayCharacters.test(name)) return undefined;
  const escape = (invisible: string): string => `\\u${invisible.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return `${JSON.stringify(name).replace(/\p{Cc}|[^\S ]/gu, escape)} has control characters, a byte order mark, or surrounding spaces or quotes`;
}
