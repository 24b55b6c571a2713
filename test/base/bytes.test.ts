import { describe, expect, it } from 'vitest';
import { type Bytes, compareBytes, equalBytes, toBytes, toText } from '../../src/base/bytes.js';

describe('bytes', () => {
  it('are the UTF-8 encoding of a string', () => {
    expect(toBytes('aé')).toEqual(new Uint8Array([0x61, 0xc3, 0xa9]));
    expect(toBytes('')).toEqual(new Uint8Array());
  });

  it('round-trip a string, including a byte order mark', () => {
    for (const text of ['', 'key', 'grün/日本/🔒', '\uFEFFkey', '\0'])
      expect(toText(toBytes(text))).toBe(text);
  });

  it('encode the whole string at any length', () => {
    for (const letter of ['a', 'é', '日', '🔒'])
      for (const length of [60, 64, 85, 86, 128, 255, 256, 257, 511, 512, 513, 10_000])
        for (const text of [letter.repeat(length), `a${letter.repeat(length)}`])
          expect(Buffer.from(text).equals(toBytes(text))).toBe(true);
  });

  it('keep their content while later ones fill the memory that they share', () => {
    const texts = Array.from({ length: 2_000 }, (_, n) => `${n}${'日'.repeat(n % 510)}`);
    const all = texts.map((text, n) => toBytes(n % 3 === 0 ? Buffer.from(text) : text));
    expect(all.map(toText)).toEqual(texts);
  });

  it("share no memory with Node's pool of Buffers, which a clone for another thread would include", () => {
    for (const value of ['key', Buffer.from('key'), 'k'.repeat(1_000), Buffer.alloc(1_000)]) {
      const secret = Buffer.from('a secret of the application');
      expect(Buffer.from(structuredClone(toBytes(value)).buffer).includes(secret)).toBe(false);
    }
  });

  it('reject a lone surrogate, which would silently become a different key', () => {
    expect(() => toBytes('a\uD800')).toThrow(TypeError);
    expect(() => toBytes('\uDC00a', 'key')).toThrow(/\bkey\b/);
  });

  it.each([undefined, null, 7, {}, [1], new ArrayBuffer(1)])('reject %o', (value) => {
    expect(() => toBytes(value as Bytes, 'key')).toThrow(new TypeError('key must be a string or Uint8Array'));
  });

  it('are copied, so the caller can reuse its buffer while a request or watch is active', () => {
    const buffer = Buffer.from('before');
    const bytes = toBytes(buffer);
    buffer.write('AFTER!');
    expect(toText(bytes)).toBe('before');
  });

  it('sort like etcd keys: unsigned, with a prefix first', () => {
    const sorted = [[], [0], [0, 0], [1], [0x7f], [0x80], [0xff], [0xff, 0]].map((b) => new Uint8Array(b));
    expect([...sorted].reverse().sort(compareBytes)).toEqual(sorted);
  });

  it('are compared by content, regardless of the underlying buffer', () => {
    expect(equalBytes(Buffer.from('xab').subarray(1), toBytes('ab'))).toBe(true);
    expect(equalBytes(toBytes('ab'), toBytes('abc'))).toBe(false);
    expect(equalBytes(toBytes('ab'), toBytes('ac'))).toBe(false);
  });
});
