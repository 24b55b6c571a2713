import type { Conclave } from '../../index.js';
import { warn } from '../io/printing.js';

/**
 * Names that look the same and are different locks: an `é` is one character, or an `e` and an accent, as macOS writes the names of files.
 *
 * @returns what to say about each set of them
 */
export function lookAlikes(names: Iterable<string>): readonly string[] {
  const sets = new Map<string, Set<string>>();
  for (const name of names) {
    const look = name.normalize();
    sets.set(look, (sets.get(look) ?? new Set()).add(name));
  }
  return [...sets.values()]
    .filter(({ size }) => size > 1)
    .map((set) => `${[...set].map(spelled).join(' and ')} look alike, and are different names`);
}

/** On stderr. */
export function tellLookAlikes(names: Iterable<string>): void {
  for (const text of lookAlikes(names)) warn(text);
}

export const lookAlikesAdvice = 'let all programs call normalize() on names that they read';

/** Whether something in use has a name that looks like this one. */
export async function lookAlikesOf(conclave: Conclave, name: string): Promise<readonly string[]> {
  if (/^[\x20-\x7e]*$/.test(name)) return [];
  const names = [name];
  for await (const other of conclave.list())
    if (other.name.normalize() === name.normalize()) names.push(other.name);
  return lookAlikes(names);
}

/** As JSON and most languages write it, so that the difference shows. */
function spelled(name: string): string {
  return JSON.stringify(name).replace(
    /[^\x20-\x7e]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
