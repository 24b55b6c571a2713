import { fstatSync } from 'node:fs';
import { maxJsonBytes } from '../../base/json.js';
import { readUpTo } from '../../base/read-up-to.js';
import { type Failure, usageError } from '../failure.js';
import { TextReader } from './text-reader.js';

/**
 * The most that is read for one value, whitespace included. etcd's request limit is a setting that a client cannot read,
 * and this is the highest that etcd accepts without a warning.
 */
export const maxInputBytes: number = 10 * 1024 * 1024;
/**
 * The most characters of JSON that are parsed. A stored value fits even if each byte is escaped.
 * Parsing can take dozens of times as much heap, so `maxInputBytes` alone could exhaust a small one.
 */
const maxJsonCharacters = 6 * maxJsonBytes;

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
  const bytes = await readUpTo(process.stdin, maxInputBytes);
  if (!bytes) throw tooLong('stdin', maxInputBytes);
  return bytes;
}

/**
 * Reads all of stdin as the text of one JSON value.
 *
 * @param valueLimit the limit in bytes that an error reports for JSON that is too long to parse
 * @throws Failure as soon as it is too long, or if `TextReader` cannot decode it
 */
export async function readStdinJson(valueLimit: number = maxJsonCharacters): Promise<string> {
  let text = '';
  let characters = 0;
  for await (const piece of stdinText()) {
    text += piece;
    characters += countCharacters(piece);
    if (characters > maxJsonCharacters) throw tooLong('stdin', valueLimit);
    if (text.length > maxInputBytes) throw tooLong('stdin', maxInputBytes);
  }
  return text;
}

/**
 * Yields the lines that each chunk of stdin completes. A blank line becomes an empty string. A line's leading byte
 * order marks, which concatenated files contain, are dropped.
 *
 * @throws Failure as soon as a line exceeds `maxLength` or cannot fit in a job, or if `TextReader` cannot decode it
 */
export async function* stdinLines(
  maxLength: number = maxInputBytes,
): AsyncGenerator<string[], void, undefined> {
  let line = '';
  let characters = 0;
  let lineNumber = 1;
  let isAfterReturn = false;
  for await (const text of stdinText()) {
    const lines: string[] = [];
    const pieces = (isAfterReturn ? text.replace(/^\n/, '') : text).split(/\r\n|\n|\r/);
    if (text !== '') isAfterReturn = text.endsWith('\r');
    for (const [index, piece] of pieces.entries()) {
      if (index > 0) {
        lines.push(characters === 0 ? '' : line);
        line = '';
        characters = 0;
        lineNumber++;
      }
      line += line === '' ? piece.replace(/^\ufeff+/, '') : piece;
      characters += countCharacters(piece);
      if (characters > maxJsonCharacters) throw tooLong(`line ${lineNumber}`, maxJsonBytes);
      if (line.length > maxLength) throw tooLong(`line ${lineNumber}`, maxLength);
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

/** Counts the characters besides whitespace. An opening bracket takes the most heap, so it counts like an escaped byte. */
function countCharacters(text: string): number {
  return text.replace(/\s+/g, '').length + 5 * text.replace(/[^[{]+/g, '').length;
}

function tooLong(what: string, limit: number): Failure {
  const advice = 'Split it, or store large data elsewhere and pass a reference to it';
  return usageError(`${what} exceeds the limit of ${limit} bytes. ${advice}`);
}
