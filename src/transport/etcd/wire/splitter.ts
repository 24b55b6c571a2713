import { TransportError } from '../../../store/transport.js';
import { MalformedMessage } from './reader.js';
import { framePrefixBytes } from './writer.js';

/** Splits a byte stream into gRPC messages, regardless of chunk boundaries. */
export class Splitter {
  readonly #maxBytes: number;
  readonly #tooLong: (bytes: number) => string;
  #chunks: Uint8Array[] = [];
  #arrivedBytes = 0;
  /** The number of bytes needed to make progress: a length prefix, or the prefix and its whole message. */
  #neededBytes: number = framePrefixBytes;

  /**
   * @param maxBytes the maximum size of a message; a longer message is rejected as soon as its prefix arrives
   * @param tooLong builds the error message for that case
   */
  constructor(
    maxBytes: number,
    tooLong = (bytes: number): string =>
      `the response of ${bytes} bytes exceeds the limit of ${maxBytes} bytes`,
  ) {
    this.#maxBytes = maxBytes;
    this.#tooLong = tooLong;
  }

  /** Whether a message has been received only partially. */
  get isWithinMessage(): boolean {
    return this.#arrivedBytes > 0;
  }

  /**
   * Adds a chunk.
   *
   * @returns the messages that this chunk completes; they may share its memory
   * @throws MalformedMessage; TransportError if a message is too long
   */
  push(chunk: Uint8Array): Uint8Array[] {
    this.#chunks.push(chunk);
    this.#arrivedBytes += chunk.length;
    const messages: Uint8Array[] = [];
    while (this.#arrivedBytes >= this.#neededBytes) {
      const arrived = this.#joined();
      const end = framePrefixBytes + this.#lengthIn(arrived);
      if (end > arrived.length) {
        this.#neededBytes = end;
        break;
      }
      messages.push(arrived.subarray(framePrefixBytes, end));
      this.#chunks = end < arrived.length ? [arrived.subarray(end)] : [];
      this.#arrivedBytes -= end;
      this.#neededBytes = framePrefixBytes;
    }
    return messages;
  }

  #joined(): Uint8Array {
    const [first] = this.#chunks;
    if (first && this.#chunks.length === 1) return first;
    const joined = Buffer.concat(this.#chunks);
    this.#chunks = [joined];
    return joined;
  }

  #lengthIn(prefix: Uint8Array): number {
    if (prefix[0] !== 0)
      throw new MalformedMessage('received a compressed message, but compression was not negotiated');
    let length = 0;
    for (let at = 1; at < framePrefixBytes; at++) length = length * 256 + (prefix[at] ?? 0);
    if (length > this.#maxBytes) throw new TransportError('resource-exhausted', this.#tooLong(length));
    return length;
  }
}
