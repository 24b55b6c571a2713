import type { Rate } from '../../../core/rate-tokens/rate.js';
import { get, prefix } from '../../../store/model/operations.js';
import type { Pending } from '../../read/reader.js';
import type { ListKeys } from '../keys.js';
import { logIn, netStarts, noteIn } from '../starts.js';

/**
 * A start counts for this much longer, because the clocks differ, and the job that follows it is not claimed
 * immediately. That claim removes the start from the log, so a rate with room does not appear exhausted.
 */
const toleranceMs = 1_000;

/** Counts the stored starts of the queue or of a group that are within the window of a rate. */
export type StartCounter = (scope: string, rate: Rate) => number;

/** Every turn moves the notes into the logs, so there are only a few. @param now the wall-clock time */
export function prepareStarts(keys: ListKeys, scopes: readonly string[], now: number): Pending<StartCounter> {
  return {
    reads: [get(prefix(keys.notes)), ...scopes.map((scope) => get(keys.logOf(scope)))],
    finish([noted, ...logs]) {
      const notes = (noted?.kvs ?? []).map(noteIn);
      const starts = scopes.map((scope, i) =>
        netStarts([
          ...(logs[i]?.kvs ?? []).flatMap(logIn),
          ...notes.flatMap((note) => note.get(scope) ?? []),
        ]),
      );
      return (scope, rate) =>
        (starts[scopes.indexOf(scope)] ?? [])
          .filter(({ at, perMs }) => at + Math.min(perMs, rate.perMs) + toleranceMs > now)
          .reduce((sum, { count }) => sum + count, 0);
    },
  };
}
