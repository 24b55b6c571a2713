import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

type Loop = (client: Conclave, callback: () => void, onError: () => void) => Promise<void>;

/** Returns the context in which each of the first calls of a failing callback and of `onError` started. */
async function contextsIn(loop: Loop): Promise<readonly unknown[]> {
  await using world = await World.open();
  const client = await world.client();
  await client.queue('q').enqueueAll([{ value: 1 }, { value: 2 }, { value: 3 }]);
  const tenant = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const enter = (): void => {
    seen.push(tenant.getStore());
    tenant.enterWith('leaked');
  };
  const fail = (): void => {
    enter();
    throw new Error('failed');
  };
  tenant.run('caller', () => loop(client, fail, enter)).catch(() => {});
  await world.advance(10_000);
  tenant.disable();
  return seen.slice(0, 6);
}

const clean = Array.from({ length: 6 }, () => 'caller');

it('each job handler starts in the context of the work call', async () => {
  expect(
    await contextsIn((client, handler, onError) => client.queue('q').work(handler, { onError })),
  ).toEqual(clean);
});

it('each batch handler starts in the context of the workBatches call', async () => {
  const loop: Loop = (client, handler, onError) =>
    client.queue('q').workBatches(handler, { maxBatchSize: 1, onError });
  expect(await contextsIn(loop)).toEqual(clean);
});

it('each lead callback starts in the context of the lead call', async () => {
  expect(await contextsIn((client, work, onError) => client.election('e').lead(work, { onError }))).toEqual(
    clean,
  );
});

it('each shard callback starts in the context of the run call', async () => {
  const loop: Loop = (client, work, onError) => client.group('g').shards(1).run(work, { onError });
  expect(await contextsIn(loop)).toEqual(clean);
});
