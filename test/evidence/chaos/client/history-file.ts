import { openSync, writeSync } from 'node:fs';
import type { Entry } from '../../history/record.js';
import type { HistorySink } from '../../workload/history-writer.js';

/** Milliseconds of CLOCK_MONOTONIC, which all processes of a machine share. */
export const monotonicMs = (): number => Number(process.hrtime.bigint()) / 1e6;

/** A history file with one line per entry. Writes are synchronous, so a killed process loses no entries. */
export class HistoryFile implements HistorySink {
  readonly now: () => number = monotonicMs;
  readonly #file: number;

  constructor(path: string) {
    this.#file = openSync(path, 'a');
  }

  readonly write = (entry: Entry): void => {
    writeSync(this.#file, JSON.stringify(entry) + '\n');
  };
}
