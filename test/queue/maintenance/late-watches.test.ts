/** etcd serves a watch that starts at a past revision every 100 ms, and on a busy cluster each revision is past. */
import { expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { World } from '../../../src/testing/index.js';
import { Random } from '../../../src/testing/random.js';
import { Frontend } from '../../evidence/simulation/frontend.js';

const roundTripMs = 2;

async function openWorld(): Promise<World> {
  const frontend = new Frontend({ hasLateWatches: true }, new Random(1), () => world.now());
  const world: World = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
  return world;
}

/** Starts maintenance, and waits until etcd has just served the watches that are behind. */
async function startMaintainer(world: World) {
  const maintainer = await world.client();
  await maintainer.queue('q').schedule('s', { everyMs: 86_400_000 }, 'x');
  await world.advance(1_100 - (world.now() % 100));
  world.latency(maintainer, { requestMs: roundTripMs / 2, replyMs: roundTripMs / 2 });
  return maintainer;
}

// guarantees.md: queue-progress
it.each([0, 1, 2, 3, 4, 5, 6, 8, 50])(
  'the first dependent starts promptly if its dependency finishes after %i ms',
  async (afterMs) => {
    await using world = await openWorld();
    const maintainer = await startMaintainer(world);
    const queue = (await world.client()).queue('q');
    await queue.enqueueFlow([
      { id: 'first', value: '' },
      { id: 'second', value: '', after: ['first'] },
      { id: 'third', value: '', after: ['second'] },
    ]);
    const first = await queue.receive(); // like any write, the claim puts the watch behind
    let startedAt = Infinity;
    const receiving = queue.receive().finally(() => (startedAt = world.now()));
    await world.advance(afterMs);
    await first.ack();
    const finishedAt = world.now();
    await world.advance(200);

    expect(startedAt - finishedAt).toBeLessThanOrEqual(8 * roundTripMs);
    const watched = world.watches(maintainer).map(({ range }) => toText(range.key));
    expect(watched.filter((key) => key === 'conclave/queue/q/job/')).toHaveLength(1);
    await (await receiving).ack();
  },
);

it('a dependent that dies while the watch is behind remembers a completion that is not retained', async () => {
  await using world = await openWorld();
  await startMaintainer(world);
  const client = await world.client();
  const queue = client.queue('q', { keepDeadMs: 60_000 });
  await queue.enqueueFlow([
    { id: 'charge', value: '' },
    { id: 'pack', value: '', dependentsIfFailed: 'fail' },
    { id: 'ship', value: '', after: ['charge', 'pack'] },
  ]);
  const [charge, pack] = [await client.queue('q', { keepMs: 0 }).receive(), await queue.receive()];
  await world.advance(20);
  await charge.ack();
  await pack.fail('no box');
  await world.advance(200);
  await world.store.compact(world.revision);

  await queue.deadLetters.retryAll();
  await (await world.run(queue.receive())).ack();

  await using ship = await world.run(queue.receive({ timeoutMs: 1_000 }));
  expect(ship.id).toBe('ship');
});

// guarantees.md: job-dependencies
it('a completion does not overtake the cancellation of another dependency that is not retained', async () => {
  await using world = await openWorld();
  await startMaintainer(world);
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueueFlow([
    { id: 'charge', value: '' },
    { id: 'pack', value: '' },
    { id: 'ship', value: '', after: ['charge', 'pack'] },
  ]);
  const [charge, pack] = [await queue.receive(), await queue.receive()];
  await charge.ack();
  await world.advance(30);
  await queue.enqueue('again', { id: 'charge', reuseId: true });
  await client.queue('q', { keepMs: 0 }).cancel('charge');
  await pack.ack();
  await world.advance(200);

  expect(await queue.deadLetters.get('ship')).toMatchObject({
    error: 'the job depends on "charge", which was canceled',
  });
});
