import { TextReader } from './text-reader.js';

/** All of stdin, every byte of it. Before anything is opened: what waits here ends by a signal. */
export async function readStdin(): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of process.stdin) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

/** The same as text. @throws Failure as `TextReader` */
export async function readStdinText(): Promise<string> {
  let text = '';
  for await (const piece of stdinText()) text += piece;
  return text;
}

/** Text, as it comes. @throws Failure as `TextReader` */
export async function* stdinText(): AsyncGenerator<string, void, undefined> {
  const reader = new TextReader('stdin');
  for await (const chunk of process.stdin) yield reader.read(chunk as Buffer);
  yield reader.end();
}
