import { describe, expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';

describe('names', () => {
  it.each(['', '\ud800'])('that are invalid are rejected before any request: %j', async (name) => {
    await using world = await World.open();
    const client = await world.client();

    expect(() => client.mutex(name)).toThrow(TypeError);
    expect(() => client.mutex({ path: name })).toThrow(TypeError);
    expect(world.calls(client)).toEqual([]);
  });

  it('with a slash have their own wait queues', async () => {
    await using world = await World.open();
    const client = await world.client();
    await using a = await client.mutex('a').acquire();
    await using b = await client.mutex('a/b').acquire({ timeoutMs: 0 });

    expect([a.isHeld(), b.isHeld()]).toEqual([true, true]);
  });
});
