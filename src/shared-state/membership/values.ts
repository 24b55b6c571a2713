import { InvalidValueError } from '../../base/errors.js';
import { asJson, checkStoredText, maxTextBytes } from '../../base/json.js';
import { checkLoss, jsonLossOf } from '../../base/json-loss.js';
import { type StandardSchema, validate } from '../../base/schema.js';

/** Encodes member values: as plain strings, or as JSON if there is a schema. */
export class MemberCodec {
  readonly #schema: StandardSchema | undefined;

  constructor(schema: StandardSchema | undefined) {
    this.#schema = schema;
  }

  get areText(): boolean {
    return this.#schema === undefined;
  }

  /**
   * @throws TypeError if the value must be a string and is not, or if JSON erases a part; InvalidValueError if
   *   the schema rejects it or JSON cannot represent it; RangeError if it is too large
   */
  async write(value: unknown, what: string): Promise<string> {
    if (!this.#schema) return checkText(value, what);
    if (['undefined', 'function', 'symbol'].includes(typeof value))
      throw new InvalidValueError(`${what} is not valid: JSON cannot represent it`, [
        { message: 'JSON cannot represent it' },
      ]);
    const text = checkStoredText(asJson(value, maxTextBytes, what), what);
    checkLoss(jsonLossOf(value), 'group.join or membership.update');
    // Validate the value as readers will see it. For example, a Date is a string by then. Readers would not
    // see a member whose value they cannot read.
    await validate(this.#schema, JSON.parse(text), what);
    return text;
  }

  /** @throws InvalidValueError */
  async read(text: string, what: string): Promise<unknown> {
    // Without a schema, values are plain strings.
    if (!this.#schema) return text;
    return validate(this.#schema, parse(text, what), what);
  }
}

function checkText(value: unknown, what: string): string {
  if (typeof value !== 'string')
    throw new TypeError(`${what} must be a string, unless the group has a schema`);
  return checkStoredText(value, what);
}

function parse(text: string, what: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    const issue = { message: 'not JSON' };
    throw new InvalidValueError(`${what} is not valid: ${issue.message}`, [issue], { cause });
  }
}
