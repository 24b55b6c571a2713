import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { errorMatching } from '../../support/error-matching.js';

describe('enqueueFlow rejects before any I/O', () => {
  const bad: readonly (readonly [string, unknown, Error])[] = [
    ['a value that is not an array', { id: 'a', value: 1 }, errorMatching(TypeError, '{ id, value, after')],
    ['a job without an id', [{ value: 1 }], errorMatching(TypeError, /\bid\b/)],
    ['an id twice', [job('a'), job('a')], errorMatching(TypeError, '"a"')],
    ['a missing job', [job('a', 'b')], errorMatching(TypeError, /"a".*"b"/)],
    ['the same job twice', [job('a'), job('b', 'a', 'a')], errorMatching(TypeError, /"b".*after/)],
    [
      'a string instead of an array',
      [job('a'), { ...job('b'), after: 'a' }],
      errorMatching(TypeError, /"b".*after/),
    ],
    ['a job that waits for itself', [job('a', 'a')], errorMatching(TypeError, /"a".*"a"/)],
    [
      'jobs that wait for each other',
      [job('x', 'c'), job('a', 'b'), job('b', 'c', 'y'), job('c', 'a'), job('y')],
      errorMatching(TypeError, /"c"[^"]+"a"[^"]+"b"[^"]+"c"/),
    ],
    [
      'an unknown policy',
      [{ ...job('a'), dependentsIfFailed: 'ignore' }],
      errorMatching(TypeError, /dependentsIfFailed.*hold, fail, run/),
    ],
    [
      'a job that would replace another',
      [{ ...job('a'), replace: true }],
      errorMatching(TypeError, 'reuseId'),
    ],
    ['an unknown option', [{ ...job('a'), before: ['b'] }], errorMatching(TypeError, '"before"')],
    [
      'a bad option of one of them',
      [job('a'), { ...job('b', 'a'), priority: 10 }],
      errorMatching(RangeError, 'priority'),
    ],
    [
      'more names than a request carries',
      [
        ...Array.from({ length: 1_000 }, (_, i) => job(name(i))),
        job('z', ...Array.from({ length: 1_000 }, (_, i) => name(i))),
      ],
      errorMatching(RangeError, '"z"'),
    ],
  ];

  it.each(bad)('%s', async (_, jobs, error) => {
    await using world = await World.open();
    const client = await world.client();
    await expect(client.queue('q').enqueueFlow(jobs as never)).rejects.toThrow(error);
    expect(world.calls(client)).toEqual([]);
  });

  it('a queue that does not retain job outcomes', async () => {
    await using world = await World.open();
    const client = await world.client();
    await expect(client.queue('q', { keepMs: 0 }).enqueueFlow([job('a')])).rejects.toThrow(
      errorMatching(RangeError, 'keepMs'),
    );
    expect(world.calls(client)).toEqual([]);
  });
});

function job(
  id: string,
  ...after: readonly string[]
): { id: string; value: string; after: readonly string[] } {
  return { id, value: id, after };
}

function name(i: number): string {
  return `${i}`.padStart(480, 'x');
}
