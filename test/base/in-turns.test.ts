import { expect, it } from 'vitest';
import { allInTurns, mapInTurns } from '../../src/base/in-turns.js';

const busy = { untilLoopTurns: () => new Promise<void>((resume) => setImmediate(resume)) };

it('mapInTurns yields between items only while the event loop is busy', async () => {
  const seen: string[] = [];
  const record = (item: string, index: number) => (seen.push(item), `${item}${index}`);

  const results = [mapInTurns(busy, ['a', 'b'], record), mapInTurns({}, ['c', 'd'], record)];

  expect(seen).toEqual(['a', 'c', 'd']);
  expect((await Promise.all(results)).flat()).toEqual(['a0', 'b1', 'c0', 'd1']);
});

it('allInTurns does not wait for earlier calls, and leaves no rejection unhandled', async () => {
  const error = new Error('failed');
  const calls = [() => new Promise(() => {}), () => Promise.reject(error), () => Promise.resolve()];

  await expect(allInTurns(busy, calls, (call) => call())).rejects.toBe(error);
});
