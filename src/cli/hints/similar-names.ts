import { didYouMean } from '../../base/did-you-mean.js';
import { decodeName } from '../../base/keys.js';
import { pastedName } from '../../base/pasted-text.js';
import type { Conclave } from '../../index.js';
import { scanNames } from '../../store/read/skip-scan.js';
import { warn } from '../io/printing.js';

/** The search for the names under a prefix stops once it has read this many keys. */
export const maxKeys = 6_400;

/**
 * Finds names that look identical but refer to different locks. For example, `é` can be one character, or an
 * `e` plus a combining accent, as in macOS file names.
 *
 * @returns one message for each set of such names
 */
export function lookAlikes(names: Iterable<string>): readonly string[] {
  const sets = new Map<string, Set<string>>();
  for (const name of names) {
    const normalized = name.normalize();
    sets.set(normalized, (sets.get(normalized) ?? new Set()).add(name));
  }
  return [...sets.values()].filter(({ size }) => size > 1).map(describeLookAlikes);
}

function describeLookAlikes(names: Iterable<string>): string {
  return `${[...new Set(names)].map(escapeNonAscii).join(' and ')} look identical but are different names`;
}

/** Prints a warning to stderr for each set of names that look identical. */
export function warnAboutLookAlikes(names: Iterable<string>): void {
  for (const text of lookAlikes(names)) warn(text);
}

export const lookAlikesAdvice = 'call normalize() on names from external input in every application';

/** Returns warnings if a resource in use has a different name that looks identical to `name`. */
export async function lookAlikesOf(conclave: Conclave, name: string): Promise<readonly string[]> {
  if (/^[\x20-\x7e]*$/.test(name)) return [];
  const names = [name];
  for await (const other of conclave.list())
    if (other.name.normalize() === name.normalize()) names.push(other.name);
  return lookAlikes(names);
}

/** Returns a sentence to append to a message about an unknown name, or an empty string if no name is similar. */
export function similarNameHint(name: string, names: readonly string[]): string {
  const others = names.filter((other) => other !== name);
  const asSeen = (each: string): string => pastedName(each).normalize();
  const twins = others.filter((other) => asSeen(other) === asSeen(name));
  return twins.length === 0 ? didYouMean(name, others) : `. ${describeLookAlikes([name, ...twins])}`;
}

/** Lists the names of the resources under some key prefixes. Never rejects. */
export async function namesUnder(
  { store }: Conclave,
  prefixes: readonly string[],
): Promise<readonly string[]> {
  const found = await Promise.all(
    prefixes.map((start) => scanNames(store, start, { maxKeys }).catch(() => [])),
  );
  return found.flat().map((name) => decodeName(name.replace(/\/$/, '')));
}

/** Quotes a name with `\u` escapes, as in JSON and most languages, to make the difference visible. */
function escapeNonAscii(name: string): string {
  return JSON.stringify(name).replace(
    /[^\x20-\x7e]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
