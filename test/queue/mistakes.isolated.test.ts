/* Each of these warnings is emitted once per process, so no other test file may share this one. */
import { describe, expect, it } from 'vitest';
import type { Queue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { collectWarnings } from '../support/warnings.js';

describe('a call that is probably a mistake', () => {
  const deliveryOf = (queue: Queue) => queue.enqueue(1).then(() => queue.receive());

  it.each<[string, (queue: Queue) => Promise<unknown>, string]>([
    ['a Map as a result', async (queue) => (await deliveryOf(queue)).ack(new Map()), 'result of a job'],
    ['NaN as progress', async (queue) => (await deliveryOf(queue)).progress(NaN), 'progress: value is NaN'],
    ['a time zone as the value', (queue) => queue.schedule('s', '@daily', { timeZone: 'CET' }), 'UTC'],
  ])('works, with one warning: %s', async (name, call, text) => {
    await using world = await World.open();
    const queue = (await world.client()).queue(name);
    const warnings = collectWarnings();

    await call(queue);
    await call(queue);

    expect(warnings).toEqual([expect.stringContaining(text)]);
  });
});
