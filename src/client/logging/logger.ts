import { Console } from 'node:console';

/** A structured logger, such as pino, winston or `console`. Its errors and rejections are ignored. */
export interface Logger {
  info(fields: Record<string, unknown>, message: string): unknown;
  warn(fields: Record<string, unknown>, message: string): unknown;
  error(fields: Record<string, unknown>, message: string): unknown;
}

export interface LogLine {
  readonly level: keyof Logger;
  readonly message: string;
  readonly fields: Record<string, unknown>;
}

const levels = ['info', 'warn', 'error'] as const;

/** @throws TypeError */
export function checkLogger(logger: unknown): void {
  const missing = levels.filter((level) => typeof Reflect.get(Object(logger), level) !== 'function');
  if (missing.length === 0) return;
  throw new TypeError(
    `logger must have the methods info, warn and error, like pino() or console, but it lacks ${missing.join(', ')}`,
  );
}

/** Never throws, because events are reported in the middle of protocol steps. */
export function writeLine(logger: Logger, { level, message, fields }: LogLine): void {
  const write = (): unknown => {
    // A console and winston both treat a leading string as a format.
    // oxlint-disable-next-line typescript/no-confusing-void-expression -- a subclass may return a promise
    if (logger instanceof Console) return logger[level]('conclave: %s', message, fields);
    if (isWinston(logger)) return logger.log({ ...fields, level, message });
    return logger[level](fields, message);
  };
  new Promise((resolve) => resolve(write())).catch(() => {});
}

/** Recognizes a winston logger or the module itself, but not a wrapper that overrides the methods of a logger. */
function isWinston(logger: Logger): logger is Logger & { log(entry: object): unknown } {
  const isWrapper = Object.hasOwn(logger, 'warn') && !('createLogger' in logger);
  return !isWrapper && ['log', 'transports', 'exceptions'].every((name) => name in logger);
}
