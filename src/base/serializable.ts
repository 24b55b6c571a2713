import { inspect } from 'node:util';

/**
 * Lets `JSON.stringify` serialize an object or array that has bigint fields, which become decimal strings.
 * An error also gets its message.
 * The added `toJSON` is not enumerable and the prototype stays the same, so deep equality is unaffected.
 *
 * Nested objects need a call of their own, because they may be the user's values, which must not be changed.
 * Given the prototype of a class, it applies to all instances.
 */
export function serializable<T extends object>(value: T): T {
  Reflect.defineProperty(value, 'toJSON', fieldsAsJson); // a custom transport may return frozen objects
  return value;
}

/** Applies `serializable` to all parts of an etcd response that have a bigint field. */
export function serializableResponse<T extends object>(response: T): T {
  let hasBigint = false;
  for (const part of Object.values(response) as unknown[]) {
    if (typeof part === 'bigint') hasBigint = true;
    else if (typeof part === 'object' && part !== null && !ArrayBuffer.isView(part))
      serializableResponse(part);
  }
  return hasBigint ? serializable(response) : response;
}

/** Marks a transaction whose response never reaches the application, so hot paths do not pay for `toJSON`. */
export const staysInternal: unique symbol = Symbol('staysInternal');

/** Lets `JSON.stringify` serialize a map as an object with the same entries, instead of as `{}`. */
export function serializableMap<T extends ReadonlyMap<string, unknown>>(map: T): T {
  return Object.defineProperty(map, 'toJSON', entriesAsJson);
}

/** Makes `console.log` and `util.inspect` show only what `toJSON` returns. Applies to a prototype too. */
export function inspectedAsJson(value: { toJSON(): object }): void {
  Object.defineProperty(value, inspect.custom, jsonForInspect);
}

/** Makes `console.log` and `util.inspect` show `summary` instead of the fields of an object. */
export function inspectedAs(value: object, summary: object): void {
  const summarize = hidden(() => summary);
  Object.defineProperty(value, inspect.custom, summarize);
}

const jsonForInspect = hidden(function (this: { toJSON(): object }): object {
  return this.toJSON();
});

const fieldsAsJson = hidden(function toJSON(this: object): object {
  return toJsonFields(this);
});

function toJsonFields(value: object): object {
  const convert = (part: unknown): unknown =>
    // An application that has given bigints a `toJSON` keeps its own format.
    typeof part === 'bigint' && !('toJSON' in BigInt.prototype) ? String(part) : part;
  if (Array.isArray(value)) return value.map(convert);
  const fields = Object.fromEntries(Object.entries(value).map(([name, part]) => [name, convert(part)]));
  return value instanceof Error ? errorWith({ ...fields, message: value.message }, value) : fields;
}

/** A replacer receives the result of `toJSON`, so the result is still a map for a replacer that converts maps. */
const entriesAsJson = hidden(function toJSON(this: ReadonlyMap<string, unknown>): object {
  const fields = Object.getOwnPropertyDescriptors(Object.fromEntries(this));
  return Object.defineProperties(new Map(this), fields);
});

/**
 * Copies an error, so that a replacer or logger still finds its class, message, stack and cause. The copy has
 * no `toJSON`, because some serializers keep calling it for as long as there is one.
 */
function errorWith(fields: object, error: Error): object {
  const copy = Object.create(Object.getPrototypeOf(error) as object, { toJSON: hidden(undefined) }) as object;
  for (const name of Reflect.ownKeys(error))
    if (!Object.hasOwn(fields, name)) Object.defineProperty(copy, name, hidden(Reflect.get(error, name)));
  return Object.defineProperties(copy, Object.getOwnPropertyDescriptors(fields));
}

function hidden(value: unknown): PropertyDescriptor {
  return { value, writable: true, configurable: true };
}
