// `JSON.stringify` cannot be stopped, so a large value exhausts the heap before its size is known. A replacer does not
// help: it runs after the `toJSON` of a Buffer, and overflows the stack on deep values. Measuring a value first would
// call its getters and `toJSON` methods twice.

import { isBoxedPrimitive, isStringObject, isTypedArray } from 'node:util/types';

export type Replacer = (name: string, part: unknown) => unknown;

/** Reports that `writeJson` stopped at its limit. */
export class JsonOverflow extends RangeError {
  /** A lower bound on the length of the whole text. */
  readonly minLength: number;
  /** The start of the text. */
  readonly text: string;

  constructor(minLength: number, text = '') {
    super(`the JSON has at least ${minLength} characters`);
    this.minLength = minLength;
    this.text = text;
  }
}

/** An array or object that is being written. */
interface Level {
  readonly parent: Level | undefined;
  readonly parts: Readonly<Record<string | number, unknown>>;
  /** Undefined for an array. */
  readonly names: readonly string[] | undefined;
  readonly length: number;
  index: number;
  separator: '' | ',';
}

/**
 * Serializes like `JSON.stringify`, but at any depth, and in time and memory proportional to `maxLength`. The exception
 * is an object's list of keys, which JavaScript provides only as a whole. The last part may exceed `maxLength`.
 *
 * @throws JsonOverflow if it stops early; the errors of `JSON.stringify`
 */
export function writeJson(value: unknown, maxLength: number, replacer?: Replacer): string | undefined {
  return new JsonWriter(maxLength, replacer).write(value);
}

class JsonWriter {
  readonly #maxLength: number;
  readonly #replacer: Replacer | undefined;
  readonly #ancestors = new Set<object>();
  #level: Level | undefined;
  #text = '';

  constructor(maxLength: number, replacer: Replacer | undefined) {
    this.#maxLength = maxLength;
    this.#replacer = replacer;
  }

  write(value: unknown): string | undefined {
    const root = this.#convert('', value);
    if (root === undefined) return undefined;
    this.#append(root);
    while (this.#level) this.#continue(this.#level);
    return this.#text;
  }

  /** Writes the next part of an array or object, or closes it. */
  #continue(level: Level): void {
    const { parts, names, index } = level;
    if (index === level.length) {
      this.#text += names ? '}' : ']';
      this.#ancestors.delete(parts);
      this.#level = level.parent;
      return;
    }
    const minLength = this.#text.length + this.#ancestors.size; // each open level needs a closing bracket
    if (minLength > this.#maxLength) throw new JsonOverflow(minLength, this.#text);
    level.index++;
    const name = names?.[index];
    const part = this.#convert(name ?? index, name === undefined ? parts[index] : parts[name]);
    if (name === undefined) this.#text += level.separator;
    else if (part === undefined) return;
    else this.#text += `${level.separator}${this.#quote(name)}:`;
    level.separator = ',';
    this.#append(part ?? null);
  }

  /** Applies `toJSON` and the replacer. Returns undefined for a part that JSON omits. */
  #convert(name: string | number, original: unknown): unknown {
    let part = original;
    if (
      (typeof part === 'object' && part !== null) ||
      typeof part === 'function' ||
      typeof part === 'bigint'
    ) {
      const { toJSON } = part as { readonly toJSON?: unknown };
      if (toJSON === bufferToJson) this.#checkLength('0,'.length * (part as Buffer).length);
      if (typeof toJSON === 'function') part = toJSON.call(part, String(name));
    }
    if (this.#replacer) part = this.#replacer(String(name), part);
    return typeof part === 'function' || typeof part === 'symbol' ? undefined : part;
  }

  #append(part: unknown): void {
    if (typeof part === 'string') this.#text += this.#quote(part);
    else if (Number.isFinite(part)) this.#text += String(part);
    else if (typeof part !== 'object' || part === null) this.#text += JSON.stringify(part);
    else if (Array.isArray(part)) this.#open(part, undefined);
    else if (part.constructor === Object) this.#open(part, Object.keys(part));
    else this.#appendInstance(part);
  }

  #appendInstance(part: object): void {
    if (isTypedArray(part)) this.#checkLength('"0":0,'.length * part.length);
    if (JSON.isRawJSON(part)) this.#text += part.rawJSON;
    else if (!isBoxedPrimitive(part)) this.#open(part, Object.keys(part));
    else this.#text += isStringObject(part) ? this.#quote(String(part)) : JSON.stringify(part);
  }

  #open(parts: object, names: readonly string[] | undefined): void {
    if (this.#ancestors.has(parts)) JSON.stringify(parts); // throws the TypeError that describes the cycle
    this.#ancestors.add(parts);
    const { length } = names ?? (parts as readonly unknown[]);
    this.#level = {
      parent: this.#level,
      parts: parts as Level['parts'],
      names,
      length,
      index: 0,
      separator: '',
    };
    this.#text += names ? '{' : '[';
  }

  #quote(text: string): string {
    this.#checkLength(text.length + 2);
    return text.length < 50 && !needsEscaping.test(text) ? `"${text}"` : JSON.stringify(text);
  }

  /** Stops before a part that is too long alone is copied or expanded. */
  #checkLength(minLength: number): void {
    if (minLength > this.#maxLength) throw new JsonOverflow(this.#text.length + minLength, this.#text);
  }
}

const bufferToJson: unknown = Reflect.get(Buffer.prototype, 'toJSON');
const needsEscaping = /[^ !#-[\]-~]/;
