import { isNativeError } from 'node:util/types';
import { serialize } from 'node:v8';
import * as errors from '../../../base/errors.js';
import { errorText } from '../../model/attempts.js';
import { FailJob, isFailJob } from '../fail-job.js';

/** Whatever was thrown, on its way to the other process. A structured clone of an error would lose its name and its fields. */
export type PackedError =
  | { readonly kind: 'value'; readonly value: unknown }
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

/** Never throws: what cannot be cloned goes as text. @param around what it is a part of: causes may form a circle */
export function packError(error: unknown, around: readonly unknown[] = []): PackedError {
  try {
    if (around.includes(error)) return { kind: 'value', value: '[Circular]' };
    const packPart = (part: unknown): PackedError => packError(part, [...around, error]);
    if (Array.isArray(error)) return { kind: 'list', items: error.map(packPart) };
    if (!(error instanceof Error || isNativeError(error))) {
      serialize(error);
      return { kind: 'value', value: error };
    }
    const names = new Set(['name', 'message', 'stack', ...Object.getOwnPropertyNames(error)]);
    const fields = [...names].map((name) => ({
      name,
      value: packPart(Reflect.get(error, name)),
      enumerable: Object.keys(error).includes(name),
    }));
    const kind = isFailJob(error) ? 'fail-job' : errors.isConclaveError(error) ? 'conclave' : 'error';
    return { kind, name: errorText(error.name), fields };
  } catch {
    return { kind: 'value', value: errorText(error) };
  }
}

/** Errors of JavaScript and of this library get their classes back; others are an `Error` of the same name. */
export function unpackError(packed: PackedError): unknown {
  if (packed.kind === 'value') return packed.value;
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

function blankError(kind: 'error' | 'conclave', name: string): unknown {
  if (kind === 'error')
    return Reflect.construct(Error, [], builtIn.find((each) => each.name === name) ?? Error);
  return Reflect.construct(
    errors.ConclaveError,
    [],
    new Map(Object.entries(errors)).get(name) ?? errors.ConclaveError,
  );
}
