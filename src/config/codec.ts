import { isDeepStrictEqual } from 'node:util';
import { toText } from '../base/bytes.js';
import { InvalidValueError, isConclaveError, type StoredAt } from '../base/errors.js';
import { checkJson } from '../base/json.js';
import { type StandardSchema, validate, validateAtOnce } from '../base/schema.js';
import type { KeyValue } from '../store/model/results.js';

/** A valid value. */
export interface GoodValue<T> {
  /** The output of the schema. Frozen. */
  readonly value: T;
  /** The value as it is stored. */
  readonly json: unknown;
  /** The revision at which it was stored; 0n for a fallback. */
  readonly revision: bigint;
}

/** Converts stored values, which are plain JSON, to the values that programs use, and back. */
export class Codec<T> {
  readonly #schema: StandardSchema | undefined;
  readonly #title: string;

  /** @param title for messages */
  constructor(schema: StandardSchema | undefined, title: string) {
    this.#schema = schema;
    this.#title = title;
  }

  /** @throws InvalidValueError if the value is not JSON, or the schema refuses it */
  async read(kv: KeyValue): Promise<GoodValue<T>> {
    const storedAt = { key: toText(kv.key), revision: kv.modRevision };
    const what = `${this.#title} (${storedAt.key}, revision ${storedAt.revision})`;
    try {
      const json = parse(kv.value, what);
      return { ...(await this.#check(json, what)), revision: kv.modRevision };
    } catch (error) {
      throw located(error, what, storedAt);
    }
  }

  /** @returns the text to store @throws InvalidValueError; TypeError, RangeError if JSON cannot represent the value */
  async encode(value: unknown): Promise<string> {
    const text = textOf(value);
    // The value is checked as others will read it: a Date, for example, is text by then.
    await this.#check(JSON.parse(text), `the value for ${this.#title}`);
    return text;
  }

  /** Checks a fallback. Returns a promise only if the schema does. @throws as `encode`, or rejects */
  fallback(value: unknown): GoodValue<T> | Promise<GoodValue<T>> {
    const json = JSON.parse(textOf(value)) as unknown;
    const good = (output: unknown): GoodValue<T> => ({ ...frozen<T>(output, json), revision: 0n });
    if (!this.#schema) return good(json);
    const output = validateAtOnce(this.#schema, structuredClone(json), `the fallback of ${this.#title}`);
    return output instanceof Promise ? output.then(good) : good(output);
  }

  async #check(json: unknown, what: string): Promise<Omit<GoodValue<T>, 'revision'>> {
    // The schema gets a copy: it may change its input, and the JSON is compared later.
    const value = this.#schema ? await validate(this.#schema, structuredClone(json), what) : json;
    return frozen(value, json);
  }
}

/** Deeper values could exhaust the stack when they are frozen and compared. */
const maxLevels = 500;

/** Whether both are the same JSON, whatever its spacing and the order of its keys. */
export function isSame(one: GoodValue<unknown>, other: GoodValue<unknown>): boolean {
  return one === other || isDeepStrictEqual(one.json, other.json);
}

function textOf(value: unknown): string {
  return JSON.stringify(checkJson(value));
}

const decoder = new TextDecoder('utf-8', { fatal: true }); // also drops a byte order mark, which some editors write

function parse(bytes: Uint8Array, what: string): unknown {
  try {
    return JSON.parse(decoder.decode(bytes)) as unknown;
  } catch (error) {
    // Only the position: the whole message quotes the value, which may be secret.
    const [where = ''] = / at position \d+/.exec(String(error)) ?? [];
    const issue = { message: `not JSON${where}` };
    throw new InvalidValueError(`${what} is not valid: ${issue.message}`, [issue]);
  }
}

function located(error: unknown, what: string, storedAt: StoredAt): InvalidValueError {
  if (isConclaveError(error, 'INVALID_VALUE'))
    return new InvalidValueError(error.message, error.issues, { cause: error.cause, storedAt });
  // The value is nested too deeply to be frozen.
  const issue = { message: String(error) };
  return new InvalidValueError(`${what} cannot be used: ${issue.message}`, [issue], {
    cause: error,
    storedAt,
  });
}

function frozen<T>(value: unknown, json: unknown): Omit<GoodValue<T>, 'revision'> {
  return { value: freeze(value) as T, json: freeze(json) };
}

/** Freezes plain objects and arrays, since all readers share them. Instances of classes are left as they are. */
function freeze(value: unknown, levels = maxLevels): unknown {
  if (levels === 0) throw new RangeError(`it is nested more than ${maxLevels} levels deep`);
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return value;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (!Array.isArray(value) && prototype !== Object.prototype && prototype !== null) return value;
  Object.freeze(value);
  for (const part of Object.values(value)) freeze(part, levels - 1);
  return value;
}
