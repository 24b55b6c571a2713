import type { Reporter } from './reporter.js';

/** What env files and shells leave in a value: a line ending, a byte order mark, or surrounding spaces or quotes. */
const strayCharacters = /[\p{Cc}\uFEFF]|^[\s"']|[\s"']$/u;
/** A service with a namespace per tenant may derive all of them from one faulty value. */
const maxWarnings = 20;
const reported = new Set<string>();

/** Warns once per namespace. Removing the characters instead would strand the data that is stored under them. */
export function warnOfStrayCharacters(namespace: string, reporter: Reporter): void {
  if (!strayCharacters.test(namespace) || reported.has(namespace) || reported.size === maxWarnings) return;
  reported.add(namespace);
  const escape = (invisible: string): string => `\\u${invisible.charCodeAt(0).toString(16).padStart(4, '0')}`;
  const message =
    `The namespace ${JSON.stringify(namespace).replace(/\p{Cc}|[^\S ]/gu, escape)} has control characters, a byte order mark, ` +
    'or surrounding spaces or quotes, so it shares no locks or queues with the namespace without them. ' +
    'Check the line endings and quotes of your env file. Correcting the namespace does not move its data, so drain its queues first.';
  reporter.warn(message);
}
