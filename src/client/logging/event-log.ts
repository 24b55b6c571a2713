import { isObject } from '../../base/collections.js';
import type { DiagnosticEvents } from '../../base/diagnostics.js';
import { summarizeError } from '../../base/error-summary.js';
import { Reporter } from '../../base/reporter.js';
import type { Clock, Timer } from '../../base/runtime.js';
import { type LogEntry, logRules } from './log-rules.js';
import { checkLogger, type Logger, writeLine } from './logger.js';

type EventName = keyof DiagnosticEvents;

const windowMs = 60_000;

/** The lines of one limited message. It exists only for the minute after the first of them. */
interface Window {
  count: number;
  /** For each scope that has logged the message, the summary to write if any of its lines are suppressed. */
  readonly summaries: Map<string, Summary>;
  readonly timer: Timer;
}

interface Summary extends Pick<LogEntry, 'level'> {
  readonly fields: { readonly event: EventName; suppressed: number };
}

/** Creates the reporter of a new client. @throws TypeError for an invalid logger */
export function reporterFor(logger: Logger | undefined, clock: Clock): Reporter {
  if (logger === undefined) return new Reporter();
  checkLogger(logger);
  const log = new EventLog(logger, clock);
  const names = Object.keys(log.rules) as EventName[];
  return new Reporter(
    Object.fromEntries(names.map((name) => [name, (event: never) => log.write(name, event)])),
    () => log.flush(),
    (error) => {
      if (!isObject(error)) return 'unknown';
      return log.errors.has(error) ? 'yes' : 'no';
    },
  );
}

/** Writes the events of one client to its logger, and limits how often some messages appear per minute. */
class EventLog {
  readonly rules = logRules();
  readonly errors = new WeakSet<object>();
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #windows = new Map<string, Window>();

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.#clock = clock;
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

  /** Ends the minute of every message now. */
  flush(): void {
    for (const [message, window] of [...this.#windows]) this.#closeWindow(message, window);
  }

  /** Counts a line. The first line of each scope in a minute is admitted even beyond the limit. */
  #admit(event: EventName, { level, message, perMinute, scope }: LogEntry): boolean {
    if (perMinute === undefined) return true;
    const window = this.#windows.get(message) ?? this.#openWindow(message);
    window.count++;
    const isWithinLimit = window.count <= perMinute;
    const scopeId = JSON.stringify({ scope });
    const summary = window.summaries.get(scopeId);
    if (!summary) window.summaries.set(scopeId, { level, fields: { event, ...scope, suppressed: 0 } });
    if (!summary || isWithinLimit) return true;
    summary.fields.suppressed++;
    return false;
  }

  #openWindow(message: string): Window {
    const close = (): void => this.#closeWindow(message, window);
    const timer = this.#clock.setTimer(windowMs, close, { background: true });
    const window: Window = { count: 0, summaries: new Map(), timer };
    this.#windows.set(message, window);
    return window;
  }

  #closeWindow(message: string, { timer, summaries }: Window): void {
    timer.cancel();
    this.#windows.delete(message);
    for (const { level, fields } of summaries.values())
      if (fields.suppressed > 0)
        writeLine(this.#logger, { level, message: `suppressed lines: ${message}`, fields });
  }
}
