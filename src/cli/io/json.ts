import { exitStatus, Failure, oneLine } from '../failure.js';

/** Texts, numbers and spaces of what is JSON. */
const parts = /"(?:[^"\\]+|\\.)*"|-?\d[\d.e+-]*|\s+/gi;

/**
 * Reads JSON that somebody has typed or saved.
 *
 * @param what for messages: `VALUE` if it was typed, else `stdin` or `line 7`
 * @throws Failure with this status; also for a number that JavaScript would make another one of
 */
export function parseJson(text: string, what: string, status: number = exitStatus.usage): unknown {
  let value: unknown;
  try {
    value = JSON.parse(text.trim()); // drops a byte order mark, too
  } catch (error) {
    throw new Failure(status, `${what} is not JSON: ${whyNot(text, what) ?? oneLine(error)}`, {
      cause: error,
    });
  }
  const changed = text.match(parts)?.find((part) => /^[-\d]/.test(part) && !isKept(part));
  if (changed === undefined) return value;
  const advice = 'Put it in double quotes, as a text';
  throw new Failure(
    status,
    `${what} has the number ${changed}, which would become ${Number(changed)}. ${advice}`,
  );
}

/** Digits behind the point may be more than are kept. */
function isKept(number: string): boolean {
  const value = Number(number);
  const isWhole = /^-?\d+$/.test(number);
  return Number.isSafeInteger(value) || (isWhole ? String(value) === number : Number.isFinite(value));
}

/** What people get wrong, and the message of Node does not say. */
function whyNot(text: string, what: string): string | undefined {
  if (what.startsWith('line ') && /^[\s[{]+$/.test(text))
    return "each line is a value of its own. jq -c '.[]' makes lines of an array";
  return what === 'stdin' || what.startsWith('line ') ? undefined : aboutQuotes(text);
}

/** Shells take quotes away, or leave them. */
function aboutQuotes(text: string): string | undefined {
  if (/^\s*'/.test(text))
    return `it begins with a single quote, which this shell has left there. Write "{\\"to\\":\\"ada\\"}"`;
  if (text.trim() === '' || text.includes('"')) return undefined;
  if (/^\s*[{[]/.test(text))
    return `it has no double quotes. A shell leaves them only within single ones: '{"to":"ada"}'`;
  return `a text needs double quotes, which a shell leaves only within single ones: '"Hello"'`;
}

/** The same JSON in one line, its numbers as they stand there. */
export function compactJson(json: string): string {
  return json.replace(parts, (part) => {
    if (part.startsWith('"')) return JSON.stringify(JSON.parse(part));
    return part.trim();
  });
}
