/**
 * Reads a protobuf message field by field. The input is untrusted: reading always terminates, and throws
 * `MalformedMessage` if the bytes are not a valid message.
 */
export class Reader {
  readonly #bytes: Uint8Array;
  #at = 0;
  /** The end offset of the current message. Enclosing messages end at this offset or later. */
  #end: number;
  #depth = 0;
  #type = 0;

  constructor(bytes: Uint8Array) {
    // Not a Buffer, whose `slice` shares memory and whose `subarray` is slow.
    this.#bytes = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#end = bytes.length;
  }

  /**
   * Returns the number of the next field, or 0 at the end of the message. Read or skip the value before
   * calling it again.
   */
  field(): number {
    if (this.#at === this.#end) return 0;
    if (this.#at > this.#end) throw new MalformedMessage('the message ends in the middle of a field');
    let tag = this.#bytes[this.#at] ?? 0;
    if (tag < 0x80) this.#at++;
    else tag = this.#varint(); // field numbers from 16 up have multi-byte tags
    const field = Math.floor(tag / 8);
    if (field === 0) throw new MalformedMessage('invalid field number 0');
    this.#type = tag % 8;
    return field;
  }

  /** Reads an integer that is known to be below 2^53. */
  integer(): number {
    if (this.#type !== varint) throw this.#unexpected(varint);
    return this.#varint();
  }

  flag(): boolean {
    return this.integer() !== 0;
  }

  uint64(): bigint {
    if (this.#type !== varint) throw this.#unexpected(varint);
    const from = this.#at;
    const value = this.#varint();
    if (value <= Number.MAX_SAFE_INTEGER) return BigInt(value);
    // Decode the value in two halves, each small enough for a JavaScript number to represent exactly.
    const middle = from + 7;
    const high = BigInt(this.#digits(middle, this.#at)) << 49n;
    return BigInt.asUintN(64, high + BigInt(this.#digits(from, middle)));
  }

  int64(): bigint {
    const value = this.uint64();
    return value <= maxInt64 ? value : BigInt.asIntN(64, value);
  }

  /** Reads bytes as a copy. With a view, even a small key would keep the whole message in memory. */
  bytes(): Uint8Array {
    const end = this.#endOfValue();
    const copy = this.#bytes.slice(this.#at, end);
    this.#at = end;
    return copy;
  }

  text(): string {
    return decoder.decode(this.bytes());
  }

  /** Reads the nested message in the current field with `read`. */
  message<T>(read: (reader: Reader) => T): T {
    const end = this.#endOfValue();
    this.#depth++;
    if (this.#depth > maxDepth)
      throw new MalformedMessage(`messages are nested more than ${maxDepth} levels deep`);
    const outerEnd = this.#end;
    this.#end = end;
    const value = read(this);
    this.#at = end;
    this.#end = outerEnd;
    this.#depth--;
    return value;
  }

  /** Skips the value of the current field, such as a field added by a later etcd version. */
  skip(): void {
    switch (this.#type) {
      case varint:
        this.#varint();
        return;
      case fixed64:
        this.#at += 8;
        return;
      case lengthDelimited:
        this.#at = this.#endOfValue();
        return;
      case fixed32:
        this.#at += 4;
        return;
      default:
        throw new MalformedMessage(`unsupported wire type ${this.#type}`);
    }
  }

  /** Consumes the length prefix of a value and returns the offset at which the value ends. */
  #endOfValue(): number {
    if (this.#type !== lengthDelimited) throw this.#unexpected(lengthDelimited);
    const length = this.#varint();
    if (length > this.#end - this.#at)
      throw new MalformedMessage('the message ends in the middle of a field');
    return this.#at + length;
  }

  #unexpected(type: number): MalformedMessage {
    return new MalformedMessage(`expected wire type ${type}, got ${this.#type}`);
  }

  /** Reads a varint. The result is exact below 2^53. */
  #varint(): number {
    const first = this.#bytes[this.#at] ?? 0;
    if (first < 0x80 && this.#at < this.#end) {
      this.#at++;
      return first;
    }
    let value = 0;
    for (let scale = 1; this.#at < this.#end; scale *= 0x80) {
      if (scale > maxScale) throw new MalformedMessage('a varint is longer than 64 bits');
      const byte = this.#bytes[this.#at++] ?? 0;
      value += (byte % 0x80) * scale;
      if (byte < 0x80) return value;
    }
    throw new MalformedMessage('the message ends in the middle of a field');
  }

  /** Decodes the 7-bit groups of a varint between two offsets. */
  #digits(from: number, to: number): number {
    let value = 0;
    for (let at = to - 1; at >= from; at--) value = value * 0x80 + ((this.#bytes[at] ?? 0) % 0x80);
    return value;
  }
}

/** Thrown when the bytes are not a valid etcd message. */
export class MalformedMessage extends Error {
  override readonly name = 'MalformedMessage';
}

/** Protobuf wire types, stored in the low three bits of a tag. */
const varint = 0;
const fixed64 = 1;
const lengthDelimited = 2;
const fixed32 = 5;

const decoder = new TextDecoder();
/**
 * Limits nested transactions, each of which adds two levels. The call stack could handle several times this
 * depth.
 */
const maxDepth = 1_000;
/** The weight of the tenth byte of a varint, the last one that a 64-bit value can have. */
const maxScale = 2 ** 63;
const maxInt64 = 2n ** 63n - 1n;
