import { isNativeError } from 'node:util/types';
import { serialize } from 'node:v8';
import * as errors from '../../../base/errors.js';
import { failureText, serializedObjects } from '../../model/attempts.js';
import { FailJob, isFailJob } from '../fail-job.js';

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

/**
 * Never throws: a value that cannot be cloned is sent as text.
 *
 * @param parents the values that contain this one, because causes can form a cycle
 */
export function packError(error: unknown, parents: readonly unknown[] = []): PackedError {
  try {
    if (parents.includes(error)) return { kind: 'value', value: '[Circular]' };
    const packPart = (part: unknown): PackedError => packError(part, [...parents, error]);
    if (Array.isArray(error)) return { kind: 'list', items: error.map(packPart) };
    if (!(error instanceof Error || isNativeError(error))) {
      serialize(error);
      return { kind: 'value', value: error };
    }
    const inherited = ['name', 'message', 'stack', 'code', 'cause', 'errors'].filter((name) => name in error);
    const fields = [...new Set([...inherited, ...Object.getOwnPropertyNames(error)])].flatMap((name) => {
      try {
        const enumerable = Object.keys(error).includes(name);
        return { name, value: packPart(Reflect.get(error, name)), enumerable };
      } catch {
        return []; // its getter throws
      }
    });
    const kind = isFailJob(error) ? 'fail-job' : errors.isConclaveError(error) ? 'conclave' : 'error';
    return { kind, name: failureText(error.name), fields };
  } catch {
    return { kind: 'serialized', value: failureText(error) };
  }
}

/** Restores the class of built-in and Conclave errors. Any other error becomes an `Error` with its name. */
export function unpackError(packed: PackedError): unknown {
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
}

/** `onError` gets the string itself, which can neither carry a tag nor be held weakly. */
function markSerialized(text: string): void {
  serializedObjects.delete(text);
  const [oldest = text] = serializedObjects.add(text);
  if (serializedObjects.size > 1_000) serializedObjects.delete(oldest);
}

function blankError(kind: 'error' | 'conclave', name: string): unknown {
  if (kind === 'error')
    return Reflect.construct(Error, [], builtIn.find((each) => each.name === name) ?? Error);
  return Reflect.construct(
    errors.ConclaveError,
    [],
    new Map(Object.entries(errors)).get(name) ?? errors.ConclaveError,
  );
}
