import { isObject } from './collections.js';

/** Returns the message of any thrown value. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Returns the `code` of any thrown value, such as `ENOENT`. Under Jest, Node's errors fail `instanceof Error`. */
export function errorCode(error: unknown): unknown {
  return isObject(error) && 'code' in error ? error.code : undefined;
}
