import { afterEach, beforeEach, expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { credits } from '../../../src/store/request/throttle.js';
import { World } from '../../../src/testing/index.js';

let world: World;
let client: Conclave;

beforeEach(async () => {
  world = await World.open({ trace: false });
  client = await world.client();
});

afterEach(async () => {
  await world[Symbol.asyncDispose]();
});

const callMany = <T>(length: number, call: (name: string) => Promise<T>): Promise<T>[] =>
  Array.from({ length }, (_, i) => call(`n${i}`));
const setLimits = (group: string, signal?: AbortSignal): Promise<void> =>
  client.queue('q').setLimits({ group, concurrency: 2, signal });

it('writes a limited number of keys at a time, and the others do not time out while etcd responds', async () => {
  const [startedAt, sent] = [world.now(), world.calls(client).length];
  world.latency(client, { requestMs: 300, replyMs: 300 });

  const writes = Promise.all(callMany(800, setLimits));

  await world.advance(100);
  expect(world.calls(client).length - sent).toBe(credits.initial);
  await world.run(writes);
  expect(world.now() - startedAt).toBeGreaterThan(1.5 * client.store.timeoutMs);
});

it('fails all waiting writes after one timeout in an outage, and frees their credits', async () => {
  const startedAt = world.now();
  world.partition(client);

  const writes = callMany(400, (name) =>
    expect(setLimits(name)).rejects.toHaveProperty('code', 'UNAVAILABLE'),
  );

  await world.run(Promise.all(writes));
  expect(world.now() - startedAt).toBeLessThan(1.5 * client.store.timeoutMs);
  world.heal(client);
  await world.run(setLimits('later'));
});

it('keeps the call order of a key that waits for a credit, and skips an aborted write', async () => {
  const queue = client.queue('q');
  const controller = new AbortController();
  const others = callMany(credits.usual, setLimits);
  const aborted = setLimits('aborted', controller.signal).catch((reason: unknown) => reason);
  const ordered = [3, 4].map((concurrency) => queue.setLimits({ group: 'g', concurrency }));
  controller.abort('stop');

  await world.run(Promise.all([...others, ...ordered]));

  expect(await aborted).toBe('stop');
  expect(await queue.limits({ group: 'aborted' })).toEqual(await queue.limits({ group: 'unused' }));
  expect(await queue.limits({ group: 'g' })).toMatchObject({ concurrency: 4 });
});

it('does not deadlock if more writes than there are credits make writes of their own', async () => {
  const settings = client.settings('s');
  const update = (name: string) => settings.update(name, () => settings.set(`${name}/inner`, 1).then(String));
  await world.run(Promise.all(callMany(credits.max + 1, update)));

  const entries = [{ name: 's', when: '@yearly' }];
  for (const set of [entries, []])
    await world.run(
      Promise.all(callMany(credits.max + 1, (name) => client.queue(name).scheduleAll('set', set))),
    );
  expect(await client.queue('n100').schedules()).toEqual([]);
});
