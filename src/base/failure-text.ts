import { inspect } from 'node:util';
import { readable, truncate } from './format.js';
import { JsonOverflow, writeJson } from './json-writer.js';
import { errorMessage, errorsInOrder, isError, thenDisposalFailed } from './thrown.js';

const maxLength = 1_000;
/** How much of a thrown object is serialized. Its text ends before a part that is too large to read. */
const maxJsonLength = 1_000_000;

/** The latest strings that replaced objects that a handler process could not clone. They must not be logged. */
export const serializedObjects: Set<string> = new Set();

/** Describes any thrown value in about 1,000 characters at most, since it may contain a whole response. */
export function failureText(thrown: unknown): string {
  const errors = errorsInOrder(thrown);
  const share = Math.floor(maxLength / errors.length);
  return errors.map((error) => truncate(textOf(error), share, '...')).join(thenDisposalFailed);
}

function textOf(error: unknown): string {
  try {
    return objectText(error) ?? String(error);
  } catch {
    return `the thrown value cannot be converted to a string: ${typeof error}`;
  }
}

/** Formats an object that is not an error as JSON, or with `inspect` if it is not JSON-serializable. */
function objectText(error: unknown): string | undefined {
  if (isError(error)) return `${error.name}: ${errorMessage(error)}`;
  if (typeof error !== 'object') return undefined;
  try {
    const json = writeJson(error, maxJsonLength, withShortStrings);
    if (json !== undefined) return json;
  } catch (problem) {
    if (problem instanceof JsonOverflow && problem.text !== '') return `${problem.text}...`;
    // It has a cycle or a bigint, or is a large Buffer.
  }
  return inspect(error, { customInspect: false, breakLength: Infinity });
}

function withShortStrings(_name: string, part: unknown): unknown {
  return typeof part === 'string' && readable(part) === part ? part.slice(0, maxLength) : part;
}
