import { fstatSync } from 'node:fs';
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
  const chunks: Buffer[] = [];
  for await (const chunk of process.stdin) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

/** Reads all of stdin as text. @throws Failure if `TextReader` cannot decode it */
export async function readStdinText(): Promise<string> {
  let text = '';
  for await (const piece of stdinText()) text += piece;
  return text;
}

/** Yields the text of stdin as it arrives. @throws Failure if `TextReader` cannot decode it */
export async function* stdinText(): AsyncGenerator<string, void, undefined> {
  const reader = new TextReader('stdin');
  for await (const chunk of process.stdin) yield reader.read(chunk as Buffer);
  yield reader.end();
}
