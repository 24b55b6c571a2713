import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';

it('conclave.queues lists the existing queues with one request', async () => {
  await using world = await World.open();
  const client = await world.client();
  for (const name of ['mails', 'a/b', 'reports'])
    await client.queue(name).enqueueAll([{ value: 1 }, { value: 2 }]);
  const before = world.calls(client).length;
  const names: string[] = [];
  for await (const name of client.queues()) names.push(name);
  expect(names.sort()).toEqual(['a/b', 'mails', 'reports']);
  expect(world.calls(client).length - before).toBe(1);
});
