import { deserialize, serialize } from 'node:v8';
import { weakMemo } from '../../../base/collections.js';
import * as errors from '../../../base/errors.js';
import { FailJob, isFailJob } from '../../../base/fail-job.js';
import { failureText, serializedObjects } from '../../../base/failure-text.js';
import { CloneBudget } from './clone-budget.js';

/** A thrown value in transit to another process. A structured clone would lose an error's name and fields. */
export type PackedError =
  | { readonly kind: 'value'; readonly value: unknown }
  | { readonly kind: 'serialized'; readonly value: string }
  | { readonly kind: 'list'; readonly items: readonly PackedError[] }
  | {
      readonly kind: 'error' | 'conclave' | 'fail-job';
      readonly name: string;
      readonly fields: readonly Field[];
    };

interface Field {
  readonly name: string;
  readonly value: PackedError;
  readonly enumerable: boolean;
}

const builtIn = [TypeError, RangeError, SyntaxError, ReferenceError, URIError, EvalError, AggregateError];

/** Deeper errors and arrays are cloned whole. A packed error has three levels, and V8 reads about 1,300 on Windows. */
const maxDepth = 300;

/** Never throws: a value that cannot be cloned, or that is too large, is sent as text. */
export function packError(error: unknown): PackedError {
  // Causes can form a cycle. They are also shared, as by `cause` and `errors`, which doubles the paths per level.
  const seen = new Map<unknown, PackedError>();
  const budget = new CloneBudget();
  const pack = (value: unknown, depth: number): PackedError => {
    if (typeof value !== 'object' || depth > maxDepth) return packWhole(value, depth, budget);
    let packed = seen.get(value);
    if (packed) return packed;
    seen.set(value, { kind: 'value', value: '[Circular]' });
    packed = packParts(value, (part) => pack(part, depth + 1), budget) ?? packWhole(value, depth, budget);
    seen.set(value, packed);
    return packed;
  };
  return pack(error, 0);
}

/** Tests that the receiver can read the value at its depth in the message, so that the rest of the error arrives. */
function packWhole(value: unknown, depth: number, budget: CloneBudget): PackedError {
  try {
    budget.spendOn(value);
    let nested = value;
    const levels = typeof value === 'object' ? 3 * depth + 20 : 0;
    for (let level = 0; level < levels; level++) nested = { nested };
    deserialize(serialize(nested));
    return { kind: 'value', value };
  } catch {
    return { kind: 'serialized', value: failureText(value) };
  }
}

/** Packs an array or an error, and returns undefined for any other value. */
function packParts(
  error: unknown,
  packPart: (part: unknown) => PackedError,
  budget: CloneBudget,
): PackedError | undefined {
  try {
    if (Array.isArray(error)) {
      budget.spendOnItems(error.length);
      return { kind: 'list', items: error.map(packPart) };
    }
    if (!(error instanceof Error || Error.isError(error))) return undefined;
    const inherited = ['name', 'message', 'stack', 'code', 'cause', 'errors'].filter((name) => name in error);
    const fields = [...new Set([...inherited, ...Object.getOwnPropertyNames(error)])].flatMap((name) => {
      try {
        const enumerable = Object.prototype.propertyIsEnumerable.call(error, name);
        return { name, value: packPart(Reflect.get(error, name)), enumerable };
      } catch {
        return []; // its getter throws
      }
    });
    return { kind: kindOf(error), name: failureText(error.name), fields };
  } catch {
    return { kind: 'serialized', value: failureText(error) };
  }
}

function kindOf(error: Error): 'error' | 'conclave' | 'fail-job' {
  if (isFailJob(error)) return 'fail-job';
  return errors.isConclaveError(error) ? 'conclave' : 'error';
}

/** Restores the class of built-in and Conclave errors. Any other error becomes an `Error` with its name. */
export const unpackError: (packed: PackedError) => unknown = weakMemo((packed: PackedError) => {
  if (packed.kind === 'serialized') markSerialized(packed.value);
  if ('value' in packed) return packed.value;
  if (packed.kind === 'list') return packed.items.map(unpackError);
  const error = packed.kind === 'fail-job' ? new FailJob('') : blankError(packed.kind, packed.name);
  for (const { name, value, enumerable } of packed.fields)
    Object.defineProperty(error, name, {
      value: unpackError(value),
      enumerable,
      writable: true,
      configurable: true,
    });
  return error;
});

/** `onError` gets the string itself, which can neither carry a tag nor be held weakly. */
function markSerialized(text: string): void {
  serializedObjects.delete(text);
  serializedObjects.add(text);
  const [oldest = text] = serializedObjects;
  if (serializedObjects.size > 1_000) serializedObjects.delete(oldest);
}

/** Creates an instance of the named class with only the base constructor, because the others need arguments. */
function blankError(kind: 'error' | 'conclave', name: string): unknown {
  if (kind === 'error') {
    const builtInClass = builtIn.find((each) => each.name === name) ?? Error;
    return Reflect.construct(Error, [], builtInClass);
  }
  const conclaveClass = new Map(Object.entries(errors)).get(name) ?? errors.ConclaveError;
  return Reflect.construct(errors.ConclaveError, [], conclaveClass);
}
