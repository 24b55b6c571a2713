import { expect } from 'vitest';

/**
 * Matches an error of this class whose message contains an identifier or a value, regardless of the wording
 * around it. Use it with `toThrow`, `toEqual` and `toMatchObject`.
 */
export function errorMatching(type: { readonly name: string }, names: string | RegExp): Error {
  const message: unknown =
    typeof names === 'string' ? expect.stringContaining(names) : expect.stringMatching(names);
  return expect.objectContaining({ name: type.name, message }) as Error;
}
