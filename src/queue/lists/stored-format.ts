/* Finds out which format the keys of a queue have. `migration/` converts those of format 1. */
import { toText } from '../../base/bytes.js';
import { UnavailableError } from '../../base/errors.js';
import { checkFormat } from '../../base/json.js';
import {
  compare,
  type Compare,
  get,
  type GetOp,
  type KeyRange,
  prefix,
  range,
} from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import type { QueueLayout } from '../model/keys.js';

/** `unused`: no worker has used the queue, and it has no keys of format 1. `old`: it awaits or is in its conversion. */
export type StoredFormat = 'current' | 'unused' | 'old';

export const unconverted = 'the queue has the format of Conclave 0.5, and is waiting for its conversion';

/** The error of a read that needs the conversion. A `Queue` catches it, and converts the queue. */
export class UnconvertedError extends UnavailableError {
  override readonly name = 'UnavailableError';

  constructor(
    { title }: QueueLayout,
    advice = 'Upgrade its workers, which convert it when the last old one is gone.',
    options?: ErrorOptions,
  ) {
    super(`${title}: ${unconverted}. ${advice}`, options);
  }
}

/** Returns the key that shows that a queue has a format. That of format 1 exists only during the conversion. */
export function formatKey(layout: QueueLayout, format: number): string {
  return `${layout.prefix}format/${format}`;
}

function formatsFrom(layout: QueueLayout, first: number): KeyRange {
  return range(formatKey(layout, first), `${layout.prefix}format/:`); // sorts after all digits
}

/** Compares that no later version has started to convert the queue. */
export function hasNoLaterFormat(layout: QueueLayout): Compare {
  return compare.createRevision(formatsFrom(layout, 3), '=', 0n);
}

export function readFormatKeys(layout: QueueLayout): GetOp {
  return get(formatsFrom(layout, 1));
}

/** Finds a format key. @param result the response to `readFormatKeys` @throws ConflictError if there is a later one */
export function formatKeyIn(
  layout: QueueLayout,
  result: GetResult | undefined,
  format: 1 | 2,
): KeyValue | undefined {
  const kvs = result?.kvs ?? [];
  const digitAt = formatKey(layout, 1).length - 1;
  for (const { key } of kvs) checkFormat(key, Number(toText(key).charAt(digitAt)), 2);
  return kvs.find(({ key }) => toText(key) === formatKey(layout, format));
}

/**
 * Returns the reads for `formatIn`. In format 1, each job has a floor, pauses and limits are under `workers/`, and a
 * process that fires schedules has a ticket in `keepers/`.
 */
export function formatReads(layout: QueueLayout): readonly GetOp[] {
  const old = ['floor/ready/', 'workers/', 'keepers/'].map((each) => prefix(layout.prefix + each));
  return [readFormatKeys(layout), ...old.map((each) => get(each, { limit: 1, keysOnly: true }))];
}

/** @throws ConflictError if the queue has a later format */
export function formatIn(layout: QueueLayout, [format, ...old]: readonly GetResult[]): StoredFormat {
  if (formatKeyIn(layout, format, 2)) return 'current';
  return formatKeyIn(layout, format, 1) || old.some(({ count }) => count > 0) ? 'old' : 'unused';
}

/** @param results the responses to `formatReads` @throws UnconvertedError, or the error of `formatIn` */
export function checkConverted(layout: QueueLayout, results: readonly GetResult[]): void {
  if (formatIn(layout, results) === 'old') throw new UnconvertedError(layout);
}
