import { report } from '../../base/diagnostics.js';

/** Reports data that a newer version or another application wrote, and returns undefined for it. */
export function ifReadable<T>(decode: () => T): T | undefined {
  try {
    return decode();
  } catch (error) {
    report('conclave:retry', () => ({ what: 'queue maintenance: decoding a key', attempt: 1, error }));
    return undefined;
  }
}
