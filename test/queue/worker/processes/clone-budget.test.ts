import { serialize } from 'node:v8';
import { expect, it } from 'vitest';
import { packError, unpackError } from '../../../../src/queue/worker/processes/packed-error.js';

const megabyte = 'x'.repeat(1_000_000);

it.each<[string, unknown]>([
  ['a string', megabyte.repeat(20)],
  ['a Buffer in an object', { body: Buffer.alloc(20_000_000) }],
  ['a Map', new Map(Array.from({ length: 20 }, (_, i) => [i, megabyte]))],
  ['a long array', Array.from({ length: 200_000 }).fill('row')],
  ['an error in an object', { inner: new Error(megabyte.repeat(20)) }],
])('sends the field of an error as a short string if it is too large: %s', (_, response) => {
  const packed = packError(Object.assign(new Error('failed'), { response, retry: { afterMs: 5 } }));

  expect(serialize(packed).length).toBeLessThan(10_000);
  expect(unpackError(packed)).toMatchObject({
    message: 'failed',
    response: expect.any(String) as unknown,
    retry: { afterMs: 5 },
  });
});

it('limits all parts of an error together', () => {
  const errors = Array.from({ length: 50 }, () => Object.assign(new Error('failed'), { body: megabyte }));
  expect(serialize(packError(new AggregateError(errors))).length).toBeLessThan(11_000_000);
});
