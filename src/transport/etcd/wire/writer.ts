/**
 * Writes protobuf messages backward, from the last field to the first. The length of a nested message is
 * therefore known when its prefix is written, so no sizing pass or extra copy is needed.
 */
export class Writer {
  #slab: Buffer = Buffer.allocUnsafeSlow(slabBytes);
  /**
   * The current message is between `#start` and `#end`. Bytes after `#end` belong to frames that were already
   * returned.
   */
  #end: number = slabBytes;
  #start: number = slabBytes;

  /** Discards an unfinished message, so that a failed write cannot leak into the next message. */
  clear(): void {
    this.#start = this.#end;
  }

  /**
   * Returns the message with the five-byte gRPC prefix. The writer never modifies the returned bytes again.
   */
  takeFrame(): Buffer {
    const { length } = this;
    if (this.#start < framePrefixBytes) this.#grow(framePrefixBytes);
    this.#start -= framePrefixBytes;
    this.#slab[this.#start] = 0; // not compressed
    this.#slab.writeUInt32BE(length, this.#start + 1);
    const frame = this.#slab.subarray(this.#start, this.#end);
    this.#end = this.#start;
    return frame;
  }

  /**
   * The number of bytes written so far. To write a nested message, save this value, write the fields, and
   * pass it to `message`.
   */
  get length(): number {
    return this.#end - this.#start;
  }

  /** Wraps everything written since `length` was `before` in a nested message. */
  message(field: number, before: number): void {
    this.#number(field, lengthDelimited, this.#end - this.#start - before);
  }

  /** Writes a bytes field even if it is empty, because presence is significant in a `oneof`. */
  bytes(field: number, value: Uint8Array): void {
    if (this.#start < value.length) this.#grow(value.length);
    this.#start -= value.length;
    this.#slab.set(value, this.#start);
    this.#number(field, lengthDelimited, value.length);
  }

  text(field: number, value: string): void {
    this.bytes(field, Buffer.from(value));
  }

  flag(field: number, value: boolean): void {
    if (value) this.#number(field, varint, 1);
  }

  /**
   * Writes an enum or an integer of up to 64 bits, using two's complement for negative values. Omits 0, the
   * protobuf default.
   */
  integer(field: number, value: number | bigint): void {
    if (value !== 0 && value !== 0n) this.integerOrZero(field, value);
  }

  /** Writes an integer even if it is 0, for `oneof` and repeated fields. */
  integerOrZero(field: number, value: number | bigint): void {
    const number = Number(value);
    if (number >= 0 && number <= Number.MAX_SAFE_INTEGER) this.#number(field, varint, number);
    else this.#longNumber(field, BigInt.asUintN(64, BigInt(value)));
  }

  /** Writes a varint (the value or the length of a field), preceded by the field's tag. */
  #number(field: number, type: number, value: number): void {
    if (this.#start < maxNumberBytes) this.#grow(maxNumberBytes);
    if (value < 0x80) this.#slab[--this.#start] = value;
    else this.#varint(value);
    const tag = field * 8 + type;
    if (tag >= 0x80) this.#slab[--this.#start] = Math.floor(tag / 0x80);
    this.#slab[--this.#start] = tag < 0x80 ? tag : (tag % 0x80) + 0x80;
  }

  /** Writes a varint of at least `size` bytes. With `mark`, more bytes of the same varint follow it. */
  #varint(value: number, size = 1, mark = 0): void {
    let length = 1;
    for (let limit = 0x80; value >= limit || length < size; limit *= 0x80) length++;
    this.#start -= length;
    let at = this.#start;
    let rest = value;
    for (; length > 1; length--) {
      this.#slab[at++] = (rest & 0x7f) | 0x80;
      rest = Math.floor(rest / 0x80);
    }
    this.#slab[at] = rest | mark;
  }

  /**
   * Like `#number`, for a value outside the safe integer range, such as a lease ID. It is written in two halves
   * that are safe integers. The field number must be below 16.
   */
  #longNumber(field: number, value: bigint): void {
    if (this.#start < maxNumberBytes) this.#grow(maxNumberBytes);
    this.#varint(Number(value >> 28n));
    this.#varint(Number(value & 0xfff_ffffn), 4, 0x80);
    this.#slab[--this.#start] = field * 8 + varint;
  }

  /** Makes room for `size` more bytes in front of the bytes already written. */
  #grow(size: number): void {
    const written = this.#slab.subarray(this.#start, this.#end);
    const slab = Buffer.allocUnsafeSlow(Math.max(slabBytes, 2 * (written.length + size)));
    this.#end = slab.length;
    this.#start = slab.length - written.length;
    slab.set(written, this.#start);
    this.#slab = slab;
  }
}

/** Protobuf wire types, stored in the low three bits of a tag. */
const varint = 0;
const lengthDelimited = 2;

/** A 64-bit varint takes up to ten bytes, and its tag up to two. */
const maxNumberBytes = 12;
export const framePrefixBytes = 5;
const slabBytes = 64 * 1024;
