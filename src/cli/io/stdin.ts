import { fstatSync } from 'node:fs';
import { maxSendableBytes } from '../../base/bytes.js';
import { readUpTo } from '../../base/read-up-to.js';
import { type Failure, usageError } from '../failure.js';
import { TextReader } from './text-reader.js';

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
  const bytes = await readUpTo(process.stdin, maxSendableBytes);
  if (!bytes) throw tooLong('stdin', maxSendableBytes);
  return bytes;
}

/** Reads all of stdin as text. @throws Failure as soon as it is too long, or if `TextReader` cannot decode it */
export async function readStdinText(): Promise<string> {
  let text = '';
  for await (const piece of stdinText()) {
    text += piece;
    if (text.length > maxSendableBytes) throw tooLong('stdin', maxSendableBytes);
  }
  return text;
}

/**
 * Yields the lines that each chunk of stdin completes. A blank line becomes an empty string. A line's leading byte
 * order marks, which concatenated files contain, are dropped.
 *
 * @throws Failure as soon as a line exceeds `maxLength`, or if `TextReader` cannot decode it
 */
export async function* stdinLines(
  maxLength: number = maxSendableBytes,
): AsyncGenerator<string[], void, undefined> {
  let line = '';
  let lineNumber = 1;
  let isAfterReturn = false;
  for await (const text of stdinText()) {
    const lines: string[] = [];
    const pieces = (isAfterReturn ? text.replace(/^\n/, '') : text).split(/\r\n|\n|\r/);
    if (text !== '') isAfterReturn = text.endsWith('\r');
    for (const [index, piece] of pieces.entries()) {
      if (index > 0) {
        lines.push(line.trim() && line);
        line = '';
        lineNumber++;
      }
      line += line === '' ? piece.replace(/^\ufeff+/, '') : piece;
      if (line.length > maxLength) throw tooLong(`line ${lineNumber}`, maxLength);
    }
    yield lines;
  }
  if (line.trim() !== '') yield [line];
}

/** Yields the text of stdin as it arrives. @throws Failure if `TextReader` cannot decode it */
async function* stdinText(): AsyncGenerator<string, void, undefined> {
  const reader = new TextReader('stdin');
  for await (const chunk of process.stdin) yield reader.read(chunk as Buffer);
  yield reader.end();
}

/** Creates the failure for input that exceeds a limit in bytes. */
export function tooLong(what: string, limit: number): Failure {
  const advice = 'Split it, or store large data elsewhere and pass a reference to it';
  return usageError(`${what} exceeds the limit of ${limit} bytes. ${advice}`);
}
