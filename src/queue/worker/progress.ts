import { invariant } from '../../base/invariant.js';

/** Coalesces progress reports: while one is being written, only the latest waits for the next write. */
export class ProgressWriter {
  readonly #write: (report: string) => Promise<void>;
  #inFlight: Promise<void> | undefined;
  #next: { report: string; readonly written: Promise<void> } | undefined;

  constructor(write: (report: string) => Promise<void>) {
    this.#write = write;
  }

  /** The write of the latest report, unless it has finished. */
  get pending(): Promise<void> | undefined {
    return this.#next?.written ?? this.#inFlight;
  }

  /** Resolves when this report or a later one is stored. */
  write(report: string): Promise<void> {
    if (this.#next) {
      this.#next.report = report;
      return this.#next.written;
    }
    if (!this.#inFlight) return this.#start(report);
    const start = (): Promise<void> => {
      this.#next = undefined;
      return this.#start(next.report);
    };
    const next = { report, written: this.#inFlight.then(start, start) };
    this.#next = next;
    return next.written;
  }

  #start(report: string): Promise<void> {
    invariant?.(!this.#inFlight, 'one progress report is written at a time');
    this.#inFlight = this.#write(report).finally(() => {
      this.#inFlight = undefined;
    });
    return this.#inFlight;
  }
}
