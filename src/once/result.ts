import { toText } from '../base/bytes.js';
import { ConflictError, type StoredAt, UnstorableResultError } from '../base/errors.js';
import { checkFormat, toJsonText } from '../base/json.js';
import { jsonLossOf } from '../base/json-loss.js';
import { errorMessage } from '../base/thrown.js';
import type { KeyValue } from '../store/model/results.js';

const format = 1;

/** One write of a result's key. */
export type WrittenResult = Pick<KeyValue, 'key' | 'value' | 'modRevision'>;

/** When a run completed, by the runner's wall clock, and how long its result is kept. */
export interface Completion {
  readonly at: number;
  /** Undefined if the result is kept until it is reset. */
  readonly keepMs: number | undefined;
  /** A revision that etcd had reached before the function returned. Absent without `keepMs`, and a stored result may lack it. */
  readonly revision?: number;
}

/** When a call was made, by the caller's wall clock, and the revision of its first read. */
export interface Arrival {
  readonly at: number;
  readonly revision: bigint;
}

/** The value of a result's key. `result` is absent if the function returned undefined. */
interface StoredResult extends Completion {
  readonly v: number;
  readonly result?: unknown;
  /** The reason why this is only a completion marker. */
  readonly unstorable?: string;
}

/** Encodes a result, or a completion marker if JSON cannot preserve the result or it is too large. */
export function encodeResult(result: unknown, completion: Completion): string {
  const fields = JSON.stringify({ v: format, ...completion });
  if (result === undefined) return fields;
  try {
    const json = toJsonText(result);
    const loss = jsonLossOf(result);
    if (!loss) return `${fields.slice(0, -1)},"result":${json}}`;
    return encodeMarker(`result${loss.path} is ${loss.found}, which JSON does not preserve`, completion);
  } catch (error) {
    return encodeMarker(errorMessage(error), completion);
  }
}

/** Encodes the record of a run whose result cannot be stored. */
export function encodeMarker(reason: string, completion: Completion): string {
  return JSON.stringify({ v: format, ...completion, unstorable: reason.slice(0, 500) });
}

/** One stored result, decoded for one caller, who may therefore mutate its value. */
export class Result {
  readonly #stored: StoredResult;
  readonly #storedAt: StoredAt;

  /** @throws ConflictError if the key was written by a newer version, or not by `once` */
  constructor({ key, value, modRevision }: WrittenResult) {
    this.#storedAt = { key: toText(key), revision: modRevision };
    const stored = parse(toText(value));
    if (!stored)
      throw new ConflictError(`${toText(key)} is not a result of once(). Delete it with resetOnce().`);
    checkFormat(key, stored.v, format);
    this.#stored = stored;
  }

  /** Checks whether `keepMs` has elapsed. A clock that is behind the runner's does not revive `keepMs: 0`. */
  isExpired(wallNow: number): boolean {
    const { at, keepMs = Infinity } = this.#stored;
    return Math.max(0, wallNow - at) >= keepMs;
  }

  /**
   * Checks whether a call that waited for this result was made before the function returned, or within `keepMs`.
   * The write does not prove that, because it can be late.
   */
  isFreshFor(arrival: Arrival): boolean {
    const { at, revision = 0 } = this.#stored;
    return arrival.revision < revision || arrival.at <= at || !this.isExpired(arrival.at);
  }

  /** @throws UnstorableResultError for a completion marker */
  unwrap(title: string): unknown {
    const { result, unstorable } = this.#stored;
    if (unstorable === undefined) return result;
    throw new UnstorableResultError(`${title}: the function`, unstorable, {
      remedy: 'Then either catch this error, or call resetOnce() if it is safe to run again.',
      storedAt: this.#storedAt,
    });
  }
}

/** Checks whether a value is a result with `keepMs`, which shares its lease with no other key. */
export function hasOwnLease({ value }: WrittenResult): boolean {
  const stored = parse(toText(value));
  return stored?.v === format && stored.keepMs !== undefined;
}

function parse(text: string): StoredResult | undefined {
  try {
    const stored = JSON.parse(text) as StoredResult | null;
    return typeof stored?.v === 'number' ? stored : undefined;
  } catch {
    return undefined;
  }
}
