import type { DiagnosticEvents } from '../../base/diagnostics.js';
import { Reporter } from '../../base/reporter.js';
import type { Clock } from '../../base/runtime.js';
import { summarizeError } from './error-summary.js';
import { type LogEntry, logRules } from './log-rules.js';
import { checkLogger, type Logger, writeLine } from './logger.js';
import { Throttle } from './throttle.js';

type EventName = keyof DiagnosticEvents;

/** Creates the reporter of a new client. @throws TypeError for an invalid logger */
export function reporterFor(logger: Logger | undefined, clock: Clock): Reporter {
  if (logger === undefined) return new Reporter();
  checkLogger(logger);
  const log = new EventLog(logger, clock);
  const names = Object.keys(log.rules) as EventName[];
  return new Reporter(
    Object.fromEntries(names.map((name) => [name, (event: never) => log.write(name, event)])),
  );
}

/** Writes the events of one client to its logger. */
class EventLog {
  readonly rules = logRules();
  readonly #logger: Logger;
  readonly #clock: Clock;
  /** The throttle of each message that has a limit. */
  readonly #throttles = new Map<string, Throttle>();
  readonly #loggedErrors = new WeakSet<object>();

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.#clock = clock;
  }

  write<Name extends EventName>(name: Name, event: DiagnosticEvents[Name]): void {
    const entry = this.rules[name]?.(event);
    if (!entry) return;
    const error: unknown = Reflect.get(event, 'error');
    const isObject = typeof error === 'object' && error !== null;
    if (entry.mayRepeat && isObject && this.#loggedErrors.has(error)) return;
    const suppressed = this.#admit(entry);
    if (suppressed === undefined) return;
    if (isObject) this.#loggedErrors.add(error);
    const fields = {
      event: name,
      ...entry.fields,
      ...(error !== undefined && { error: summarizeError(error) }),
      ...(suppressed > 0 && { suppressed }),
    };
    writeLine(this.#logger, { ...entry, fields });
  }

  #admit({ message, perMinute }: LogEntry): number | undefined {
    if (perMinute === undefined) return 0;
    const throttle = this.#throttles.get(message) ?? new Throttle(this.#clock, perMinute);
    this.#throttles.set(message, throttle);
    return throttle.admit();
  }
}
