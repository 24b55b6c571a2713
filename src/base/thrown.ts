import { isObject } from './collections.js';
import { readable } from './format.js';

/** Returns the message of any thrown value. */
export function errorMessage(error: unknown): string {
  return readable(String(isError(error) ? error.message : error));
}

/** Returns the `code` of any thrown value, such as `ENOENT`. Under Jest, Node's errors fail `instanceof Error`. */
export function errorCode(error: unknown): unknown {
  return isObject(error) && 'code' in error ? error.code : undefined;
}

/** Checks for an error, including one from another realm. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value);
}

/** Reads a property of a thrown value, whose getters may throw. */
export function fieldOf(value: unknown, name: string): unknown {
  try {
    return typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined;
  } catch {
    return undefined;
  }
}

/** Separates the errors in a chain of `SuppressedError`, in a message. */
export const thenDisposalFailed = '; then a disposal failed: ';

const maxSuppressions = 100;
const maxDisposalErrors = 3;

/**
 * Returns what a block threw first, followed by the first few errors of the `using` resources whose disposal
 * failed afterward. The `SuppressedError` that carries them has only a generic message. It is recognized by its
 * name, because it loses its class between processes.
 */
export function errorsInOrder(thrown: unknown): readonly [unknown, ...unknown[]] {
  const errors = [thrown];
  for (let i = 0, steps = 0; i < errors.length && steps < maxSuppressions; steps++) {
    const error = errors[i];
    if (fieldOf(error, 'name') !== 'SuppressedError') i++;
    else errors.splice(i, 1, fieldOf(error, 'suppressed'), fieldOf(error, 'error'));
  }
  const [first, ...later] = errors;
  return [first, ...later.slice(0, maxDisposalErrors)];
}

/** Returns what a block threw, even if the disposal of one of its `using` resources failed afterward. */
export function firstError(thrown: unknown): unknown {
  return errorsInOrder(thrown)[0];
}
