import { isUint8Array } from 'node:util/types';
import { MalformedMessage, Reader } from '../transport/etcd/wire/reader.js';
import { Writer } from '../transport/etcd/wire/writer.js';

/**
 * Declares etcd's messages once for both encodings: protobuf for gRPC, and the JSON of etcd's gateway. In
 * JSON, 64-bit integers are strings, bytes are base64, and zero values are omitted.
 */

/**
 * A message field. `T` is the decoded type. `S` is the type accepted for encoding, which may omit parts that
 * are always present after decoding.
 */
export interface Field<T, S = T> {
  readonly number: number;
  /** The default value of an absent field. */
  readonly zero: T;
  /** @param before the value already decoded for the same field */
  read(from: Reader, before: T | undefined): T;
  write(to: Writer, field: number, value: S): void;
  toJson(value: S): unknown;
  /** @throws MalformedMessage */
  fromJson(json: unknown): T;
}

type Fields = Readonly<Record<string, Field<unknown>>>;

/** A decoded message, in which every field is present. */
export type Decoded<F extends Fields> = {
  readonly [Name in keyof F]: F[Name] extends Field<infer T, never> ? T : never;
};

/** A message to encode. Omitted fields are zero. */
export type Encodable<F extends Fields> = {
  readonly [Name in keyof F]?: F[Name] extends { toJson(value: infer T): unknown } ? T | undefined : never;
};

export type ValuesOf<M> = M extends Message<infer F> ? Decoded<F> : never;
export type EncodableOf<M> = M extends Message<infer F> ? Encodable<F> : never;

const writer = new Writer();

export class Message<F extends Fields = Fields> {
  readonly fields: F;
  readonly #byNumber: ReadonlyMap<number, readonly [string, Field<unknown>]>;
  readonly #byJsonName: ReadonlyMap<string, readonly [string, Field<unknown>]>;
  /** The fields in descending order, because a `Writer` writes back to front. */
  readonly #fromLast: readonly (readonly [string, Field<unknown>])[];

  constructor(fields: F) {
    this.fields = fields;
    const entries = Object.entries(fields);
    this.#byNumber = new Map(entries.map((entry) => [entry[1].number, entry]));
    this.#byJsonName = new Map(
      entries.flatMap((entry) => [
        [entry[0], entry],
        [entry[0].replace(/_(\w)/g, (_, letter: string) => letter.toUpperCase()), entry],
      ]),
    );
    this.#fromLast = entries.sort(([, a], [, b]) => b.number - a.number);
  }

  /** @throws MalformedMessage */
  read(message: Uint8Array): Decoded<F> {
    return this.readFields(new Reader(message));
  }

  readFields(from: Reader): Decoded<F> {
    const values: Record<string, unknown> = {};
    for (let number = from.field(); number !== 0; number = from.field()) {
      const [name, field] = this.#byNumber.get(number) ?? [];
      if (name !== undefined && field) values[name] = field.read(from, values[name]);
      else from.skip();
    }
    return this.#withDefaults(values);
  }

  /** Encodes the message as a gRPC frame. */
  toFrame(values: Encodable<F>): Buffer {
    writer.clear();
    this.writeFields(writer, values);
    return writer.takeFrame();
  }

  writeFields(to: Writer, values: Encodable<F>): void {
    for (const [name, field] of this.#fromLast) {
      const value: unknown = values[name];
      if (!isZero(field, value)) field.write(to, field.number, value);
    }
  }

  toJson(values: Encodable<F>): Record<string, unknown> {
    const nonZeroEntries = Object.entries(this.fields).flatMap(([name, field]) => {
      const value: unknown = values[name];
      return isZero(field, value) ? [] : [[name, field.toJson(value)] as const];
    });
    return Object.fromEntries(nonZeroEntries);
  }

  /** @throws MalformedMessage */
  fromJson(json: unknown): Decoded<F> {
    if (typeof json !== 'object' || json === null || Array.isArray(json))
      throw new MalformedMessage(`expected an object, got ${JSON.stringify(json)}`);
    const values: Record<string, unknown> = {};
    for (const [key, value] of Object.entries(json)) {
      const [name, field] = this.#byJsonName.get(key) ?? [];
      if (name === undefined || !field) throw new MalformedMessage(`unknown field ${JSON.stringify(key)}`);
      if (value !== null) values[name] = field.fromJson(value);
    }
    return this.#withDefaults(values);
  }

  #withDefaults(values: Record<string, unknown>): Decoded<F> {
    for (const [name, { zero }] of this.#fromLast) values[name] ??= zero;
    return values as Decoded<F>;
  }
}

/** Returns whether a value is equivalent to an absent field. */
function isZero({ zero }: Field<unknown>, value: unknown): boolean {
  if (Array.isArray(value) || isUint8Array(value)) return value.length === 0;
  return value === undefined || value === zero;
}

export function bool(number: number): Field<boolean> {
  return {
    number,
    zero: false,
    read: (from) => from.flag(),
    write: (to, field, value) => to.flag(field, value),
    toJson: (value) => value,
    fromJson: (json) => {
      if (typeof json === 'boolean') return json;
      throw unexpected('true or false', json);
    },
  };
}

/** A 32-bit integer field. */
export function integer(number: number): Field<number> {
  return {
    number,
    zero: 0,
    read: (from) => from.integer(),
    write: (to, field, value) => to.integer(field, value),
    toJson: (value) => value,
    fromJson: (json) => Number(parseInteger(json)),
  };
}

export function int64(number: number): Field<bigint> {
  return {
    number,
    zero: 0n,
    read: (from) => from.int64(),
    write: (to, field, value) => to.integer(field, value),
    toJson: String,
    fromJson: (json) => BigInt.asIntN(64, parseInteger(json)),
  };
}

export function uint64(number: number): Field<bigint> {
  return {
    ...int64(number),
    read: (from) => from.uint64(),
    fromJson: (json) => BigInt.asUintN(64, parseInteger(json)),
  };
}

export function text(number: number): Field<string> {
  return {
    number,
    zero: '',
    read: (from) => from.text(),
    write: (to, field, value) => to.text(field, value),
    toJson: (value) => value,
    fromJson: (json) => {
      if (typeof json === 'string') return json;
      throw unexpected('a string', json);
    },
  };
}

export function bytes(number: number): Field<Uint8Array> {
  return {
    number,
    zero: noBytes,
    read: (from) => from.bytes(),
    write: (to, field, value) => to.bytes(field, value),
    toJson: (value) => Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64'),
    fromJson: (json) => {
      if (typeof json === 'string' && /^[\w+/-]*={0,2}$/.test(json)) return Buffer.from(json, 'base64');
      throw unexpected('base64', json);
    },
  };
}

/** An enum field. The index of each name is its wire value. */
export function enumField<const EnumName extends string>(
  number: number,
  enumList: readonly [EnumName, ...EnumName[]],
): Field<EnumName> {
  const nameAt = (index: unknown): EnumName => {
    const found = enumList[Number(index)];
    if (found !== undefined) return found;
    throw unexpected(enumList.join(', '), index);
  };
  return {
    number,
    zero: enumList[0],
    read: (from) => nameAt(from.integer()),
    write: (to, field, value) => to.integer(field, enumList.indexOf(value)),
    toJson: (value) => value,
    fromJson: (json) => enumList.find((each) => each === json) ?? nameAt(json),
  };
}

/** @param message a function, because messages can be mutually recursive */
export function nested<F extends Fields>(
  number: number,
  message: () => Message<F>,
): Field<Decoded<F> | undefined, Encodable<F> | undefined> {
  return {
    number,
    zero: undefined,
    read: (from) => from.message((inner) => message().readFields(inner)),
    write: (to, field, value) => {
      if (value === undefined) return;
      const before = to.length;
      message().writeFields(to, value);
      to.message(field, before);
    },
    toJson: (value) => value && message().toJson(value),
    fromJson: (json) => message().fromJson(json),
  };
}

/** A repeated enum field. Clients may send the values packed or unpacked. */
export function enumList<const EnumName extends string>(
  number: number,
  known: readonly [EnumName, ...EnumName[]],
): Field<readonly EnumName[]> {
  const elementField = enumField(number, known);
  return {
    ...list(elementField),
    read: (from, before) => {
      const values = (before ?? []) as EnumName[]; // the array is created here for the first value, so it is safe to mutate
      for (const index of from.integers()) values.push(elementField.fromJson(index));
      return values;
    },
  };
}

/** A repeated field. */
export function list<T, S>(field: Field<T, S>): Field<readonly Exclude<T, undefined>[], readonly S[]> {
  type Element = Exclude<T, undefined>; // a decoded message is never undefined
  return {
    number: field.number,
    zero: [],
    read: (from, before) => {
      const values = (before ?? []) as Element[];
      values.push(field.read(from, undefined) as Element);
      return values;
    },
    write: (to, number, values) => {
      for (const value of values.toReversed()) field.write(to, number, value);
    },
    toJson: (values) => values.map((value) => field.toJson(value)),
    fromJson: (json) => {
      if (Array.isArray(json)) return json.map((each) => field.fromJson(each) as Element);
      throw unexpected('an array', json);
    },
  };
}

/** A field whose value is converted from another form before encoding. */
export function translated<T, S, From>(field: Field<T, S>, translate: (value: From) => S): Field<T, From> {
  return {
    ...field,
    write: (to, number, value) => field.write(to, number, translate(value)),
    toJson: (value) => field.toJson(translate(value)),
  };
}

/** An empty array can be shared because it has no elements to mutate. */
const noBytes: Uint8Array = new Uint8Array();

function parseInteger(json: unknown): bigint {
  if (typeof json === 'number' && Number.isSafeInteger(json)) return BigInt(json);
  if (typeof json === 'string' && /^-?\d{1,20}$/.test(json)) return BigInt(json);
  throw unexpected('an integer', json);
}

function unexpected(expected: string, value: unknown): MalformedMessage {
  return new MalformedMessage(`expected ${expected}, got ${JSON.stringify(value)}`);
}
