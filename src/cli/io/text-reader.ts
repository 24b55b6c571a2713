import { isUtf8 } from 'node:buffer';
import { TextDecoder } from 'node:util';
import { exitStatus, Failure } from '../failure.js';

/** Decodes text incrementally. Accepts UTF-8 with or without a byte order mark, and UTF-16 with one. */
export class TextReader {
  readonly #source: string;
  /** The first bytes, buffered until there are two, which is enough to detect the encoding. */
  #head: Uint8Array = new Uint8Array();
  #decoder: TextDecoder | undefined;
  #line = 1;

  /** @param source where the text comes from, for error messages */
  constructor(source: string) {
    this.#source = source;
  }

  /** Decodes the next chunk. @throws Failure for any other encoding, which would corrupt the stored text */
  read(bytes: Uint8Array): string {
    if (this.#decoder) return this.#decode(this.#decoder, bytes, { stream: true });
    this.#head = Buffer.concat([this.#head, bytes]);
    return this.#head.length < 2 ? '' : this.#decode(this.#start(), this.#head, { stream: true });
  }

  /** Returns the remaining text at the end of the input. @throws Failure like `read` */
  end(): string {
    return this.#decoder
      ? this.#decode(this.#decoder, new Uint8Array())
      : this.#decode(this.#start(), this.#head);
  }

  #start(): TextDecoder {
    const [first, second] = this.#head;
    if (first === 0 || second === 0)
      throw encodingError(`${this.#source} appears to be UTF-16 without a byte order mark`, 'utf-16le');
    let encoding = 'utf-8';
    if (first === 0xff && second === 0xfe) encoding = 'utf-16le';
    if (first === 0xfe && second === 0xff) encoding = 'utf-16be';
    this.#decoder = new TextDecoder(encoding, { fatal: true });
    return this.#decoder;
  }

  #decode(decoder: TextDecoder, bytes: Uint8Array, options?: { readonly stream: boolean }): string {
    try {
      const text = decoder.decode(bytes, options);
      for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) this.#line++;
      return text;
    } catch (cause) {
      const lines = Buffer.from(bytes).toString('latin1').split('\n');
      const wrong = lines.findIndex((line) => !isUtf8(Buffer.from(line, 'latin1')));
      const where = `line ${this.#line + Math.max(0, wrong)} of ${this.#source}`;
      throw encodingError(`${where} is not valid ${decoder.encoding.toUpperCase()}`, 'windows-1252', cause);
    }
  }
}

/** Decodes a complete text. @throws Failure if the encoding is not supported */
export function readText(bytes: Uint8Array, source: string): string {
  const reader = new TextReader(source);
  return reader.read(bytes) + reader.end();
}

function encodingError(what: string, encoding: string, cause?: unknown): Failure {
  const advice = `Convert it first, for example with iconv -f ${encoding} -t utf-8`;
  return new Failure(exitStatus.badData, `${what}. ${advice}`, { cause });
}
