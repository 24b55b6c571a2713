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
    (error) => (!isObject(error) ? 'unknown' : log.errors.has(error) ? 'yes' : 'no'),
  );
}

/** Writes the events of one client to its logger. */
class EventLog {
  readonly rules = logRules();
  readonly throttle: Throttle;
  readonly errors = new WeakSet<object>();
  readonly #logger: Logger;

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.throttle = new Throttle(clock);
  }

  write<Name extends EventName>(name: Name, event: DiagnosticEvents[Name]): void {
    const entry = this.rules[name]?.(event);
    if (!entry) return;
    const error: unknown = Reflect.get(event, 'error');
    if (entry.mayRepeat && isObject(error) && this.errors.has(error)) return;
    const isAdmitted = this.#admit(name, entry);
    // The summary of a queue accounts for the failed attempts that get no line.
    if (isObject(error) && (isAdmitted || name === 'conclave:job-failed')) this.errors.add(error);
    if (!isAdmitted) return;
    const fields = {
      event: name,
      ...entry.scope,
      ...Object.fromEntries(Object.entries(entry.fields).filter(([, value]) => value !== undefined)),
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

function isObject(value: unknown): value is object {
  return Object(value) === value;
}
