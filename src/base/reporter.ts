import { type DiagnosticEvents, report } from './diagnostics.js';
import { emitWarning, type WarningCause } from './warnings.js';

/** The listeners of one client, by channel name. They must not throw. */
export type Listeners = {
  readonly [Name in keyof DiagnosticEvents]?: (event: DiagnosticEvents[Name]) => void;
};

/**
 * Reports the events of one client and its children. The diagnostics channels carry the events of the whole
 * process, while the listeners get only these.
 */
export class Reporter {
  /** Makes the listeners write what they have held back. The client calls it after it has closed. */
  readonly flush: () => void;
  /** Checks whether the client's logger has reported an error. It cannot recognize a thrown primitive. */
  readonly hasLogged: (error: unknown) => 'yes' | 'no' | 'unknown';
  readonly #listeners: Listeners;

  constructor(
    listeners: Listeners = {},
    flush: () => void = () => {},
    hasLogged: Reporter['hasLogged'] = () => 'no',
  ) {
    this.#listeners = listeners;
    this.flush = flush;
    this.hasLogged = hasLogged;
  }

  /** Publishes one event. `payload` is called only if the event has a subscriber or a listener. */
  report<Name extends keyof DiagnosticEvents>(name: Name, payload: () => DiagnosticEvents[Name]): void {
    report(name, payload, this.#listeners[name]);
  }

  /** Publishes a warning. It also becomes a process warning, unless a listener takes it. */
  warn(message: string, cause?: WarningCause): void {
    if (this.#listeners['conclave:warning']) this.report('conclave:warning', () => ({ message, ...cause }));
    else emitWarning(message, cause);
  }

  /** Waits for the result of a user's listener, which may be a promise although its type is `void`. */
  async warnIfRejected(result: unknown, listener: string): Promise<void> {
    try {
      await result;
    } catch (error) {
      this.warn(`${listener} rejected, which does not stop the call. Catch the error in the listener.`, {
        error,
      });
    }
  }
}
