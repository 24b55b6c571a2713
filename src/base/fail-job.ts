import { failureText } from './failure-text.js';
import { serializable } from './serializable.js';

const brand = Symbol.for('conclave.fail-job');

/**
 * Throw this from a handler to fail the job permanently. The job moves to the dead-letter queue without
 * further attempts.
 */
export class FailJob extends Error {
  static {
    serializable(this.prototype);
  }

  override readonly name = 'FailJob';

  /**
   * Creates the error.
   *
   * @param reason an error or a string, which is stored with the dead-letter job
   */
  constructor(reason: unknown) {
    super(failureText(reason), { cause: reason });
    Object.defineProperty(this, brand, { value: true });
  }
}

/** Checks for a `FailJob`, including one from another copy of this library. */
export function isFailJob(error: Error): boolean {
  return brand in error;
}
