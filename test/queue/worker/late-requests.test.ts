import { expect, it } from 'vitest';
import { type Conclave, type KeyValue, prefix } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { assertsFormat1 } from '../../support/queue-format.js';
import { isClaim, isWakeUp } from '../requests.js';

assertsFormat1('idle tickets and spares');

type Txn = RequestTo<'txn'>;

const jobs = (count: number): { value: number }[] => Array.from({ length: count }, (_, value) => ({ value }));

function latest(world: World, client: Conclave, where: (request: Txn) => boolean): Txn {
  return world
    .calls(client)
    .flatMap((call) => (call.method === 'txn' ? [call.request] : []))
    .findLast(where)!;
}

async function tickets(world: World): Promise<readonly KeyValue[]> {
  await world.settle();
  return (await world.store.get(prefix('conclave/queue/q/workers/t/'))).kvs;
}

it('an idle worker reuses the name of its ticket, however the wait ended', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  const names = new Set<string>();

  for (const hasJob of [true, false, true, false]) {
    const receiving = queue.receive({ timeoutMs: 5_000 }).catch(() => undefined);
    await world.advance(2_000);
    names.add(String((await tickets(world))[0]!.key));
    if (hasJob) await queue.enqueue('x');
    await (await world.run(receiving))?.ack();
    await world.settle();
  }

  expect(names.size).toBe(1);
});

it('a late wake-up does not affect a newer ticket of the same name', async () => {
  await using world = await World.open();
  const [stalled, worker] = [await world.client(), await world.client()];
  for (const client of [stalled, worker]) {
    client
      .queue('q')
      .work(() => {})
      .catch(() => {});
    await world.advance(1_000);
  }
  world.pause(stalled);
  await worker.queue('q').enqueue('x');
  await world.advance(1_000);
  world.resume(stalled);
  const before = await tickets(world);

  world.engine.execute('txn', latest(world, worker, isWakeUp));

  expect(before).toHaveLength(2);
  expect(await tickets(world)).toEqual(before);
});

/** Makes a client lose its first claim, so that its next claims name spares. */
async function contended(world: World): Promise<Conclave> {
  const [client, other] = [await world.client(), await world.client()];
  await other.queue('q').enqueue('x');
  world.delayRequest(client, { method: 'txn', where: isClaim, ms: 100, isSilent: true });
  client
    .queue('q')
    .work(({ value }) => world.sleep(client, value === 0 ? 1_000 : 0))
    .catch(() => {});
  await world.advance(50);
  await (await other.queue('q').receive()).ack();
  await world.advance(100);
  return client;
}

it('a duplicate of a claim does not move on to the spares', async () => {
  await using world = await World.open();
  const client = await contended(world);
  await client.queue('q').enqueueAll(jobs(4));
  await world.settle();

  world.engine.execute('txn', latest(world, client, isClaim));

  expect(await client.queue('q').inspect()).toMatchObject({ ready: 3 });
  await world.advance(2_000);
});

it('a late claim does not remove a newer ticket of the same name', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  const receiving = queue.receive();
  const [{ key, value, lease }] = (await tickets(world)) as [KeyValue];
  receiving.catch(() => {});
  world.delayRequest(client, { method: 'txn', where: isClaim, ms: 100, isSilent: true });
  await queue.enqueue('x');
  await world.advance(50);
  await world.store.remove(key);
  await world.store.put(key, value, { lease });

  await world.advance(100);

  expect(await tickets(world)).toHaveLength(1);
});

it('a claim whose first candidates are gone takes the first spare that is left', async () => {
  await using world = await World.open();
  const client = await contended(world);
  const other = (await world.client()).queue('q');
  world.delayRequest(client, { method: 'txn', where: isClaim, ms: 100, isSilent: true });
  await other.enqueueAll([2, 1, 0, 3].map((value) => ({ id: `job-${value}`, value })));
  await world.advance(50);
  const claim = latest(world, client, isClaim);
  for (let i = 0; i < 2; i++) await (await other.receive()).ack();
  const { revision } = world;

  await world.advance(100);

  expect(world.revision).toBe(revision + 1n); // no surplus job was claimed and returned
  expect(await other.inspect()).toMatchObject({ ready: 1, running: [{ id: 'job-0' }] });
  expect(latest(world, client, isClaim)).toBe(claim);
  await world.advance(2_000);
});
