import { inspect } from 'node:util';

type TypeName = 'boolean' | 'function' | 'string';

/**
 * Checks the type of each value that is not undefined. A fault with a wrong option would do nothing, and let a
 * test pass.
 *
 * @throws TypeError
 */
export function checkOptionalTypes(type: TypeName, values: Record<string, unknown>): void {
  for (const [name, value] of Object.entries(values)) if (value !== undefined) checkType(type, name, value);
}

/** @throws TypeError */
export function checkType(type: TypeName, name: string, value: unknown): void {
  if (typeof value === type) return;
  const expected = type === 'boolean' ? 'true or false' : `a ${type}`;
  throw new TypeError(`${name} must be ${expected}, got ${inspect(value, { depth: -1 })}`);
}
