import { isDeepStrictEqual } from 'node:util';
import { toText } from '../../base/bytes.js';
import { InvalidValueError, isConclaveError, type StoredAt } from '../../base/errors.js';
import { asJson, maxJsonBytes } from '../../base/json.js';
import { checkLoss, jsonLossOf } from '../../base/json-loss.js';
import { type StandardSchema, validate, validateMaybeSync } from '../../base/schema.js';
import type { KeyValue } from '../../store/model/results.js';

/** A value that passed validation. */
export interface ValidValue<T> {
  /** The frozen output of the schema. */
  readonly value: T;
  /** The value in its stored form. */
  readonly json: unknown;
  /** The revision at which the value was stored, or 0n for a fallback. */
  readonly revision: bigint;
}

/** Converts between stored values, which are plain JSON, and the values that the application uses. */
export class Codec<T> {
  readonly #schema: StandardSchema | undefined;
  readonly #title: string;

  /** @param title the name used in messages */
  constructor(schema: StandardSchema | undefined, title: string) {
    this.#schema = schema;
    this.#title = title;
  }

  /** @throws InvalidValueError if the value is not JSON or the schema rejects it */
  async read(kv: KeyValue): Promise<ValidValue<T>> {
    const storedAt = { key: toText(kv.key), revision: kv.modRevision };
    const what = `${this.#title} (${storedAt.key}, revision ${storedAt.revision})`;
    try {
      const json = parse(kv.value, what);
      return { ...(await this.#check(json, what)), revision: kv.modRevision };
    } catch (error) {
      throw located(error, what, storedAt);
    }
  }

  /**
   * @returns the string to store
   * @throws InvalidValueError; TypeError, RangeError if JSON cannot represent the value
   */
  async encode(value: unknown): Promise<string> {
    const text = serialize(value, this.#title);
    // Validate the value as readers will see it. For example, a Date is a string by then.
    await this.#check(JSON.parse(text), `the value for ${this.#title}`);
    return text;
  }

  /**
   * Validates a fallback. Returns a promise only if the schema does.
   *
   * @throws the same errors as `encode`, synchronously or as a rejection
   */
  fallback(value: unknown): ValidValue<T> | Promise<ValidValue<T>> {
    const json = JSON.parse(serialize(value, `the fallback of ${this.#title}`)) as unknown;
    const toValidValue = (output: unknown): ValidValue<T> => ({ ...frozen<T>(output, json), revision: 0n });
    if (!this.#schema) return toValidValue(json);
    const output = validateMaybeSync(this.#schema, structuredClone(json), `the fallback of ${this.#title}`);
    return output instanceof Promise ? output.then(toValidValue) : toValidValue(output);
  }

  async #check(json: unknown, what: string): Promise<Omit<ValidValue<T>, 'revision'>> {
    // Pass a copy, because the schema may mutate its input and the JSON is compared later.
    const value = this.#schema ? await validate(this.#schema, structuredClone(json), what) : json;
    return frozen(value, json);
  }
}

/** More deeply nested values could overflow the stack when they are frozen or compared. */
const maxLevels = 500;

/** Checks whether two values have the same JSON, ignoring whitespace and key order. */
export function isSameValue(one: ValidValue<unknown>, other: ValidValue<unknown>): boolean {
  return one === other || isDeepStrictEqual(one.json, other.json);
}

function serialize(value: unknown, call: string): string {
  const text = asJson(value, maxJsonBytes, `${call}: the value`);
  checkLoss(jsonLossOf(value), call);
  return text;
}

const decoder = new TextDecoder('utf-8', { fatal: true }); // also strips a byte order mark, which some editors write

function parse(bytes: Uint8Array, what: string): unknown {
  try {
    return JSON.parse(decoder.decode(bytes)) as unknown;
  } catch (error) {
    // Keep only the position. The full message quotes the value, which may be secret.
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

function frozen<T>(value: unknown, json: unknown): Omit<ValidValue<T>, 'revision'> {
  return { value: freeze(value) as T, json: freeze(json) };
}

/** Freezes plain objects and arrays, because all readers share them. Class instances are not frozen. */
function freeze(value: unknown, levels = maxLevels): unknown {
  if (levels === 0) throw new RangeError(`the value is nested more than ${maxLevels} levels deep`);
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return value;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (!Array.isArray(value) && prototype !== Object.prototype && prototype !== null) return value;
  Object.freeze(value);
  for (const part of Object.values(value)) freeze(part, levels - 1);
  return value;
}
