import { createHash } from 'node:crypto';

const trailerBytes = 32;
/** The size of a database file is a multiple of this. */
const sectorBytes = 512;

/**
 * Verifies that a byte stream is a complete snapshot. etcd appends the SHA-256 hash of the database to the
 * stream.
 */
export class SnapshotCheck {
  readonly #hash = createHash('sha256');
  #size = 0;
  /** The last bytes received, which may turn out to be the checksum. */
  #tail: Uint8Array = new Uint8Array();

  get size(): number {
    return this.#size;
  }

  update(bytes: Uint8Array): void {
    this.#size += bytes.length;
    if (bytes.length < trailerBytes) {
      this.#keepTail(Buffer.concat([this.#tail, bytes]));
    } else {
      this.#hash.update(this.#tail);
      this.#keepTail(bytes);
    }
  }

  /**
   * Verifies the snapshot. Call it once, after the last chunk.
   *
   * @returns a description of the problem, or undefined if the snapshot is valid
   */
  verify(): string | undefined {
    if (this.#size % sectorBytes !== trailerBytes)
      return `the snapshot ended without a checksum after ${this.#size} bytes`;
    const isValid = this.#hash.digest().equals(this.#tail);
    return isValid ? undefined : 'the snapshot does not match its checksum';
  }

  #keepTail(bytes: Uint8Array): void {
    const from = Math.max(0, bytes.length - trailerBytes);
    this.#hash.update(bytes.subarray(0, from));
    this.#tail = new Uint8Array(bytes.subarray(from)); // copy, so that the rest of the chunk can be freed
  }
}
