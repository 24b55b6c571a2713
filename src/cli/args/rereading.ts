import { statSync } from 'node:fs';
import { oneLine, withAdvice } from '../failure.js';
import { warn } from '../io/printing.js';

/** Returns false for a pipe or a device, and for a descriptor, which some systems do not rewind. */
export function isRereadable(path: string): boolean {
  if (/^\/dev\/(stdin$|fd\/)/.test(path)) return false;
  try {
    return statSync(path).isFile();
  } catch {
    return false; // reading it reports the error
  }
}

/**
 * Calls `read` now, and returns a function that calls it again. If that fails, the function warns once and
 * returns the last good value: a file may be half written, or may have been deleted after the command started.
 *
 * @throws the error of the first call
 */
export function rereading<T>(read: () => T): () => T {
  let value = read();
  const reread = tolerating(read, 'using the previous contents');
  return () => {
    value = reread() ?? value;
    return value;
  };
}

/** Wraps `read` so that it returns undefined if it fails. Each series of failures causes one warning. */
export function tolerating<T>(read: () => T, consequence: string): () => T | undefined {
  let isFailing = false;
  return () => {
    try {
      const value = read();
      isFailing = false;
      return value;
    } catch (error) {
      if (!isFailing) warn(withAdvice(oneLine(error), consequence));
      isFailing = true;
      return undefined;
    }
  };
}
