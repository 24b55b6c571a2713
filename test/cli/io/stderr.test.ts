import { Writable } from 'node:stream';
import { expect, it } from 'vitest';
import { tolerateFailures } from '../../../src/cli/io/stderr.js';

it('drops messages beyond 1 MiB while stderr is stalled, and then reports how many', () => {
  const written: string[] = [];
  const stderr = new Writable({
    write(chunk: Buffer, _encoding, done): void {
      written.push(String(chunk));
      done();
    },
  });
  tolerateFailures(stderr);
  stderr.cork();
  for (let i = 0; i < 1_500; i++) stderr.write('x'.repeat(1_024));
  expect(stderr.writableLength).toBe(2 ** 20);

  stderr.uncork();
  stderr.write('next');
  stderr.write('last');
  expect(written.slice(1_024)).toEqual([expect.stringContaining('dropped 476 messages'), 'next', 'last']);
});
