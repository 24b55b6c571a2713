import { expect, it, vi } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { Watcher } from './watcher.js';
import { Worker } from './worker.js';

it('a group watch decodes only the keys that changed', async () => {
  await using world = await World.open({ trace: false });
  const group = (await world.client()).group('g');
  const watcher = new Watcher(group);
  await world.settle();
  const decode = vi.spyOn(globalThis, 'decodeURIComponent');
  await Promise.all(Array.from({ length: 200 }, (_, i) => group.join('', { id: `host/${i}` })));
  await world.settle();
  const decoded = decode.mock.calls.length;
  decode.mockRestore();
  expect(watcher.last?.members).toHaveLength(200);
  expect(decoded).toBeLessThanOrEqual(2 * 200);
  await watcher.stop();
});

it('members on one connection share the watch on the plan, and parse each plan once', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const parse = vi.spyOn(JSON, 'parse');
  const workers = Array.from({ length: 100 }, () => new Worker(client, { shards: 100 }));
  await world.advance(2_000);
  const parsed = parse.mock.calls.filter(([text]) => text.includes('"owners"')).length;
  parse.mockRestore();
  expect(workers.filter(({ owned }) => owned.length !== 1)).toEqual([]);
  expect(parsed).toBeLessThan(20);
  // One each for the session, the candidates and the plan.
  expect(world.watches(client)).toHaveLength(3);
  await world.run(Promise.all(workers.map((worker) => worker.stop())));
});
