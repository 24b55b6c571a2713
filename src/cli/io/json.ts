import { maxJsonBytes } from '../../base/json.js';
import { exitStatus, Failure, oneLine } from '../failure.js';
import { tooLong } from './stdin.js';

/**
 * Parses JSON from the command line or stdin.
 *
 * @param what the source, for error messages: `VALUE` for an argument, otherwise `stdin` or `line 7`
 * @throws Failure with `status` if the JSON is invalid, or has a number that JavaScript cannot represent; a usage
 *   error if it is far too large
 */
export function parseJson(text: string, what: string, status: number = exitStatus.usage): unknown {
  // Parsing can take dozens of times as much heap as the text. Each of these characters is a byte of the stored value.
  const [excess] = outsideStrings(text, /[[\]{},:]/).drop(maxJsonBytes);
  if (excess) throw tooLong(what, maxJsonBytes);
  let value: unknown;
  try {
    value = JSON.parse(text.trim()); // also removes a byte order mark
  } catch (error) {
    throw new Failure(status, `${what} is not valid JSON: ${syntaxHint(text, what) ?? oneLine(error)}`, {
      cause: error,
    });
  }
  const changed = outsideStrings(text, /-?\d[\d.eE+-]*/).find((number) => !isRepresentable(number));
  if (changed === undefined) return value;
  const advice = 'Put it in double quotes to pass it as a string';
  const shown = changed.length > 100 ? `${changed.slice(0, 100)}...` : changed;
  throw new Failure(
    status,
    `${what} contains the number ${shown}, which JavaScript would read as ${Number(changed)}. ${advice}`,
  );
}

/** Yields the matches of `pattern` that are not in a string. The JSON may be invalid, and of any length. */
function* outsideStrings(json: string, pattern: RegExp): Generator<string, undefined> {
  let isInString = false;
  for (const [match] of json.matchAll(new RegExp(`\\\\.|"|${pattern.source}`, 'g'))) {
    if (match === '"') isInString = !isInString;
    else if (!isInString && !match.startsWith('\\')) yield match;
  }
}

/** Returns whether a number survives parsing. Losing precision after the decimal point is accepted. */
function isRepresentable(number: string): boolean {
  const value = Number(number);
  const isInteger = /^-?\d+$/.test(number);
  return Number.isSafeInteger(value) || (isInteger ? String(value) === number : Number.isFinite(value));
}

/** Explains common mistakes that Node's error message does not. */
function syntaxHint(text: string, what: string): string | undefined {
  if (what.startsWith('line ') && /^[\s[{]+$/.test(text))
    return "each line must be a complete JSON value. Compact indented JSON with jq -c . first. To split an array into lines, use jq -c '.[]'";
  return what === 'stdin' || what.startsWith('line ') ? undefined : quotingHint(text);
}

/** Explains mistakes caused by a shell removing or preserving quotes. */
function quotingHint(text: string): string | undefined {
  if (/^\s*'/.test(text))
    return `it starts with a single quote that the shell did not remove. Use this form: "{\\"to\\":\\"ada\\"}"`;
  if (text.trim() === '' || text.includes('"')) return undefined;
  if (/^\s*[{[]/.test(text))
    return `it has no double quotes. Wrap it in single quotes so that the shell keeps them: '{"to":"ada"}'`;
  return `a string needs double quotes. Wrap it in single quotes so that the shell keeps them: '"Hello"'`;
}

/** Compacts JSON to one line, preserving its numbers exactly as written. */
export function compactJson(json: string): string {
  return json.replace(/"(?:[^"\\]+|\\.)*"|\s+/g, (part) => part.trim() && JSON.stringify(JSON.parse(part)));
}
