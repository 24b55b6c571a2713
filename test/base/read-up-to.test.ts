import { expect, it } from 'vitest';
import { readUpTo } from '../../src/base/read-up-to.js';

it('joins the chunks of a stream that has exactly the maximum size, even within a character', async () => {
  const bytes = Buffer.from('a日');
  expect((await readUpTo([bytes.subarray(0, 2), bytes.subarray(2)], 4))?.toString()).toBe('a日');
});

it('distinguishes an empty stream from one that is too long', async () => {
  expect(await readUpTo([], 0)).toEqual(Buffer.alloc(0));
  expect(await readUpTo([Buffer.of(1)], 0)).toBeUndefined();
});

it('closes an endless stream at the first chunk that exceeds the limit', async () => {
  const stream = { chunks: 0, isClosed: false };
  async function* endless(): AsyncGenerator<Uint8Array> {
    try {
      for (;;) {
        stream.chunks++;
        yield new Uint8Array(4);
      }
    } finally {
      stream.isClosed = true;
    }
  }
  expect(await readUpTo(endless(), 8)).toBeUndefined();
  expect(stream).toEqual({ chunks: 3, isClosed: true });
});

it('rejects with the error of the stream instead of returning a part', async () => {
  const error = new Error('the connection broke');
  async function* broken(): AsyncGenerator<Uint8Array> {
    yield Buffer.of(1);
    throw error;
  }
  await expect(readUpTo(broken(), 8)).rejects.toBe(error);
});
