import { isFormat2 } from '../support/queue-format.js';

/** Matches the names of the rows that need a feature that format 2 lacks. */
const notInFormat2Yet = /pause|resume|limits|prefetch|maxRunning|batches|\brate\b/i;

/** Returns all rows on format 1, and on format 2 those of the job queue's features that it has. */
export function forQueueFormat<Row extends { readonly name: string }>(rows: readonly Row[]): readonly Row[] {
  return rows.filter(({ name }) => runsOnQueueFormat(name));
}

export function runsOnQueueFormat(name: string): boolean {
  return !isFormat2() || (/^(queue|Delivery|DeadLetters)\b(?!\()/i.test(name) && !notInFormat2Yet.test(name));
}
