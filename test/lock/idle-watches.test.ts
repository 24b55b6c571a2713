import { expect, it } from 'vitest';
import { toBytes } from '../../src/base/bytes.js';
import { AuthError, CompactedError } from '../../src/index.js';
import { DeletionWatch } from '../../src/lock/deletion-watch.js';
import { IdleWatches } from '../../src/lock/idle-watches.js';
import { WaitQueue } from '../../src/core/wait-queue/wait-queue.js';
import { World } from '../../src/testing/index.js';

const waitQueueOf = (name: string): WaitQueue => new WaitQueue({ prefix: `${name}/`, title: name });
const waitQueue = waitQueueOf('a');

async function start(world: World) {
  const client = await world.client();
  const open = (key: string): DeletionWatch =>
    new DeletionWatch(client.store, toBytes(key), 1n, { wake: () => {}, fail: () => {} });
  return { client, open, idle: new IdleWatches(client.store.runtime) };
}

/** Ends a watch as the watch hub does when etcd cancels it. */
function cancel(watch: DeletionWatch, error: AuthError | CompactedError): void {
  watch.end();
  watch.ended(error);
}

it('an idle watch is returned once, and only for its own key', async () => {
  await using world = await World.open();
  const { client, open, idle } = await start(world);
  const watch = open('a/1');
  idle.keep(waitQueue, watch);

  expect(idle.take(waitQueue, toBytes('a/2'))).toBeUndefined();
  expect(idle.take(waitQueue, watch.key)).toBe(watch);
  expect(idle.take(waitQueue, watch.key)).toBeUndefined();

  await world.advance(2_000);
  expect(world.watches(client)).toHaveLength(1);
  watch.end();
});

it('a watch that fails before or while it is idle is not reused', async () => {
  await using world = await World.open();
  const { open, idle } = await start(world);
  const [before, during] = [open('a/1'), open('a/2')];

  cancel(before, new AuthError('permission denied'));
  idle.keep(waitQueue, before);
  idle.keep(waitQueue, during);
  cancel(during, new AuthError('permission denied'));

  expect(idle.has(waitQueue)).toBe(false);
});

it('an idle watch forgets the revisions of a replaced cluster', async () => {
  await using world = await World.open();
  const { open, idle } = await start(world);
  const watch = open('a/1');
  watch.events(1_000_000n);
  idle.keep(waitQueue, watch);

  cancel(watch, new CompactedError('etcd was restored from a snapshot', 1n));

  // A waiter would otherwise reject every read below the old revision as stale.
  expect(watch.changedAt).toBe(0n);
});

it('a client keeps 8 idle watches per wait queue, for 256 wait queues', async () => {
  await using world = await World.open({ trace: false });
  const { client, open, idle } = await start(world);

  for (let i = 0; i < 20; i++) idle.keep(waitQueue, open(`a/${i}`));
  for (let i = 0; i < 300; i++) idle.keep(waitQueueOf(`b${i}`), open(`b${i}/1`));
  await world.settle();

  expect(world.watches(client)).toHaveLength(8 + 255);
});
