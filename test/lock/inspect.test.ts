import { describe, expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';
import { outcome } from './observe.js';

describe('inspect', () => {
  it('rejects tickets from a newer version, and lists foreign tickets without a holder', async () => {
    await using world = await World.open();
    const client = await world.client();
    await world.store.put('conclave/lock/m/1-1', '');
    await world.store.put('conclave/lock/m/1-2', '{"v":1,"later":true}');
    const { holder, waiters } = await client.mutex('m').inspect();
    expect([holder, ...waiters].map((ticket) => ticket?.holder)).toEqual([undefined, undefined]);

    await world.store.put('conclave/lock/m/1-3', '{"v":2}');
    expect(await outcome(client.mutex('m').inspect())).toMatchObject({ code: 'CONFLICT' });
    world.allowKeys('conclave/lock/m/');
  });
});
