import { createHash, randomBytes } from 'node:crypto';

import { describe, expect, it } from 'vitest';

import { SnapshotCheck } from '../../../src/store/admin/snapshot-check.js';

const database = randomBytes(3 * 512);
const whole = Buffer.concat([database, createHash('sha256').update(database).digest()]);

function errorOf(bytes: Uint8Array, pieceBytes: number): string | undefined {
  const check = new SnapshotCheck();
  for (let at = 0; at < bytes.length; at += pieceBytes) check.update(bytes.subarray(at, at + pieceBytes));
  expect(check.size).toBe(bytes.length);
  return check.verify();
}

describe.each([1, 7, 31, 32, 33, 512, 1_550, 10_000])('in chunks of %i bytes', (pieceBytes) => {
  it('a valid snapshot is accepted', () => expect(errorOf(whole, pieceBytes)).toBeUndefined());

  it.each([0, 511, database.length - 1, database.length, whole.length - 1])(
    'a flipped bit in byte %i is detected',
    (at) => {
      const damaged = Buffer.from(whole);
      damaged[at]! ^= 0x10;
      expect(errorOf(damaged, pieceBytes)).toMatch(/checksum/);
    },
  );

  it('a truncated snapshot is detected', () => {
    expect(errorOf(whole.subarray(0, -32), pieceBytes)).toMatch(/\b1536\b/);
    expect(errorOf(whole.subarray(0, -1), pieceBytes)).toMatch(/\b1567\b/);
    expect(errorOf(whole.subarray(0, -512), pieceBytes)).toMatch(/checksum/);
  });
});

it('an empty snapshot is rejected', () => expect(errorOf(new Uint8Array(), 1)).toMatch(/\b0\b/));
