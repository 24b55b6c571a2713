import { constants } from 'node:buffer';
import { fstatSync } from 'node:fs';
import { maxJsonBytes } from '../../base/json.js';
import { readUpTo } from '../../base/read-up-to.js';
import { type Failure, usageError } from '../failure.js';
import { TextReader } from './text-reader.js';

/** The most that gRPC accepts in a request. etcd's own limit is a setting that a client cannot read. */
const maxBytes = 2 ** 31 - 1;
/** JSON of any length can describe a small value, because of whitespace. */
const maxTextLength = constants.MAX_STRING_LENGTH;
/**
 * The most characters, besides whitespace, in the JSON of a stored value. An escaped byte takes six. Longer input is
 * rejected before it is parsed, because a large export could exhaust the heap.
 */
const maxValueCharacters = 6 * maxJsonBytes;

/** Returns whether stdin is a pipe or a non-empty file. It reads nothing, because a read could block. */
export function isStdinRedirected(): boolean {
  try {
    const stats = fstatSync(0);
    return stats.isFIFO() || stats.isSocket() || (stats.isFile() && stats.size > 0);
  } catch {
    return false; // stdin is closed
  }
}

/**
 * Reads all of stdin as raw bytes. Call this before connecting, while a signal still terminates the process.
 */
export async function readStdin(): Promise<Buffer> {
  const bytes = await readUpTo(process.stdin, maxBytes);
  if (!bytes) throw tooLong('stdin', maxBytes);
  return bytes;
}

/** Reads all of stdin as text. @throws Failure if it is too long, or `TextReader` cannot decode it */
export async function readStdinText({
  isStoredValue,
}: { readonly isStoredValue?: boolean } = {}): Promise<string> {
  let text = '';
  let characters = 0;
  for await (const piece of stdinText()) {
    if (isStoredValue) characters += countNonBlank(piece);
    if (characters > maxValueCharacters) throw tooLong('stdin', maxJsonBytes);
    if (text.length + piece.length > maxTextLength) throw tooLong('stdin', maxTextLength);
    text += piece;
  }
  return text;
}

/**
 * Yields the lines that each chunk of stdin completes. A blank line of any length becomes an empty string. A
 * line's leading byte order marks, which concatenated files contain, are dropped.
 *
 * @throws Failure as soon as another line exceeds `maxLength` or cannot fit in a job, or if `TextReader` cannot decode it
 */
export async function* stdinLines(
  maxLength: number = maxTextLength,
): AsyncGenerator<string[], void, undefined> {
  let line = '';
  let length = 0;
  let characters = 0;
  let lineNumber = 1;
  let isAfterReturn = false;
  for await (const text of stdinText()) {
    const lines: string[] = [];
    const pieces = (isAfterReturn ? text.replace(/^\n/, '') : text).split(/\r\n|\n|\r/);
    if (text !== '') isAfterReturn = text.endsWith('\r');
    for (const [index, raw] of pieces.entries()) {
      if (index > 0) {
        lines.push(characters === 0 ? '' : line);
        line = '';
        length = 0;
        characters = 0;
        lineNumber++;
      }
      const piece = length === 0 ? raw.replace(/^\ufeff+/, '') : raw;
      length += piece.length;
      characters += countNonBlank(piece);
      if (characters > maxValueCharacters) throw tooLong(`line ${lineNumber}`, maxJsonBytes);
      if (length <= maxLength) line += piece;
      else if (characters > 0) throw tooLong(`line ${lineNumber}`, maxLength);
    }
    yield lines;
  }
  if (characters > 0) yield [line];
}

/** Yields the text of stdin as it arrives. @throws Failure if `TextReader` cannot decode it */
async function* stdinText(): AsyncGenerator<string, void, undefined> {
  const reader = new TextReader('stdin');
  for await (const chunk of process.stdin) yield reader.read(chunk as Buffer);
  yield reader.end();
}

function countNonBlank(text: string): number {
  return text.replace(/\s+/g, '').length;
}

function tooLong(what: string, limit: number): Failure {
  const advice = 'Split it, or store large data elsewhere and pass a reference to it';
  return usageError(`${what} exceeds the limit of ${limit} bytes. ${advice}`);
}
