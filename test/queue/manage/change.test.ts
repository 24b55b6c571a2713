import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { idsOf } from '../listed-ids.js';

describe('queue.change', () => {
  it('changes the value or the due time of a waiting job', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue<string>('q');
    await queue.enqueue('old', { id: 'a', delayMs: 3_600_000 });
    expect(await queue.change('a', { value: 'new' })).toBe(true);
    expect(await queue.get('a')).toMatchObject({ state: 'delayed', value: 'new' });
    expect(await queue.change('a', { delayMs: 0 })).toBe(true);

    const delivery = await queue.receive({ timeoutMs: 0 });
    expect([delivery.id, delivery.value]).toEqual(['a', 'new']);
    expect(await queue.change('a', { value: 'too late' })).toBe(false);
    await delivery.ack();
    expect(await queue.change('a', { value: 'too late' })).toBe(false);

    await queue.enqueue('now', { id: 'b', priority: 2 });
    const runAt = new Date(Date.UTC(2100, 0));
    expect(await queue.change('b', { runAt })).toBe(true);
    expect(await queue.change('b', { runAt })).toBe(true);
    expect(await queue.get('b')).toMatchObject({ state: 'delayed', runAt, priority: 2 });
  });

  it('lets the next job of a group run when the previous job is delayed', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    for (const id of ['a', 'b']) await queue.enqueue(id, { id, group: 'ann' });
    await world.settle();
    await queue.change('a', { delayMs: 60_000 });
    expect((await world.run(queue.receive())).id).toBe('b');
    await queue.change('a', { delayMs: 0 });
    await world.settle();
    expect(await idsOf(queue, 'grouped')).toEqual(['a']);
  });
});
