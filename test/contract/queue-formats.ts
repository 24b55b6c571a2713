import { isFormat2 } from '../support/queue-format.js';

/** Returns all rows on format 1, and on format 2 those of job queues. */
export function forQueueFormat<Row extends { readonly name: string }>(rows: readonly Row[]): readonly Row[] {
  return rows.filter(({ name }) => runsOnQueueFormat(name));
}

export function runsOnQueueFormat(name: string): boolean {
  return !isFormat2() || /^(queue|Delivery|DeadLetters)\b(?!\()/i.test(name);
}
