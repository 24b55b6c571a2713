import type { Logger } from '../../../src/client/logging/logger.js';

type Line = Record<string, unknown> & { readonly level: string; readonly message: string };

/** Keeps each line as one flat object. Like pino, its methods need `this`. */
export class RecordingLogger implements Logger {
  readonly lines: Line[] = [];

  info(fields: object, message: string): void {
    this.lines.push({ level: 'info', message, ...fields });
  }

  warn(fields: object, message: string): void {
    this.lines.push({ level: 'warn', message, ...fields });
  }

  error(fields: object, message: string): void {
    this.lines.push({ level: 'error', message, ...fields });
  }

  /** The lines of one channel, named without `conclave:`. */
  of(name: string): Line[] {
    return this.lines.filter(({ event }) => event === `conclave:${name}`);
  }
}
