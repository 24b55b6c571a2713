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
    () => log.throttle.flush(),
  );
}

/** Writes the events of one client to its logger. */
class EventLog {
  readonly rules = logRules();
  readonly throttle: Throttle;
  readonly #logger: Logger;
  readonly #loggedErrors = new WeakSet<object>();

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.throttle = new Throttle(clock);
  }

  write<Name extends EventName>(name: Name, event: DiagnosticEvents[Name]): void {
    const entry = this.rules[name]?.(event);
    if (!entry) return;
    const error: unknown = Reflect.get(event, 'error');
    const isObject = typeof error === 'object' && error !== null;
    if (entry.mayRepeat && isObject && this.#loggedErrors.has(error)) return;
    if (!this.#admit(name, entry)) return;
    if (isObject) this.#loggedErrors.add(error);
    const fields = {
      event: name,
      ...entry.scope,
      ...entry.fields,
      ...(error !== undefined && { error: summarizeError(error) }),
    };
    writeLine(this.#logger, { ...entry, fields });
  }

  #admit(event: EventName, { level, message, perMinute, scope }: LogEntry): boolean {
    if (perMinute === undefined) return true;
    const onSuppressed = (suppressed: number): void => {
      const fields = { event, ...scope, suppressed };
      writeLine(this.#logger, { level, message: `suppressed lines: ${message}`, fields });
    };
    return this.throttle.admit({ key: message, perMinute, source: JSON.stringify({ scope }), onSuppressed });
  }
}
