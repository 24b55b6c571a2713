import { expect, it } from 'vitest';
import { get, put } from '../../src/index.js';
import { World } from '../../src/testing/index.js';

it('a lagging member returns stale data to serializable reads and delays linearizable reads', async () => {
  await using world = await World.open({ members: 1 });
  world.allowKeys('app');
  const client = await world.client();
  await client.store.put('app', 'old');
  await world.advance(1_000);
  await client.store.put('app', 'new');
  world.lagMember('member-1', 400);
  const [old] = (await client.store.do(get('app', { serializable: true }))).kvs;
  expect(Buffer.from(old?.value ?? []).toString()).toBe('old');
  const startedAt = world.now();
  const { kvs } = await world.run(client.store.get('app'));
  expect(Buffer.from(kvs[0]?.value ?? []).toString()).toBe('new');
  expect(world.now() - startedAt).toBe(400);
});

it('a member with readsStale returns stale data to every read', async () => {
  await using world = await World.open({ members: 1 });
  const client = await world.client();
  await client.store.put('app', 'old');
  await world.advance(1_000);
  const { header } = await client.store.put('app', 'new');
  world.lagMember('member-1', 400, { readsStale: true });
  const reader = await world.client(); // a client that has seen the latest revision would retry
  const read = await reader.store.get('app');
  expect(Buffer.from(read.kvs[0]?.value ?? []).toString()).toBe('old');
  expect(read.header.revision).toBe(header.revision - 1n);
  world.lagMember('member-1', 0);
  expect((await reader.store.get('app')).header.revision).toBe(header.revision);
});

it('a lagging member delays watch events, even for clients that connect later', async () => {
  await using world = await World.open({ members: 1 });
  world.lagMember('member-1', 300);
  const client = await world.client();
  const seen: number[] = [];
  const ended = (async () => {
    for await (const notice of client.store.watch('app')) {
      if (notice.kind !== 'events') continue;
      seen.push(world.now());
      return;
    }
  })();
  await world.advance(1_000);
  world.engine.execute('put', put('app', ''));
  const at = world.now();
  await world.run(ended);
  expect(seen).toEqual([at + 300]);
});

it.each([
  ['a lease expired', (world: World) => void world.engine.expireLease(1n)],
  ['the test itself wrote', (world: World) => void world.engine.execute('put', put('app', 'new'))],
])('a lagging member catches up within its lag, even when %s', async (_, inject) => {
  await using world = await World.open({ members: 1 });
  world.allowKeys('app');
  const client = await world.client();
  world.engine.execute('leaseGrant', { id: 1n, ttlSeconds: 60 });
  await client.store.put('app', 'old');
  world.engine.execute('put', put('other', '', { lease: 1n }));
  world.lagMember('member-1', 10, { readsStale: true });
  await world.advance(1_000);
  inject(world);
  const { revision } = world;
  expect((await client.store.get('app')).header.revision).toBe(revision - 1n);
  await world.advance(10);
  expect((await client.store.get('app')).header.revision).toBe(revision);
  world.engine.expireLease(1n);
});

it('a watch on an old revision keeps its member busy in proportion to the history it replays', async () => {
  await using world = await World.open({ members: 2 });
  world.allowKeys('app');
  const [reader, writer] = [await world.client(), await world.client()];
  for (let i = 0; i < 100; i++) world.engine.execute('put', put('other', ''));
  world.slowCatchUp(10);
  const startedAt = world.now();
  const watch = reader.store.watch('app', { startRevision: world.revision - 49n });
  await watch.next(); // `created` arrives immediately
  const next = watch.next();
  await writer.store.put('app', 'elsewhere');
  expect(world.now()).toBe(startedAt);
  await world.run(next);
  expect(world.now() - startedAt).toBe(500);
  await watch.return();
  await reader.store.watch('app', { startRevision: 2n }).next();
  world.mend();
  await reader.store.put('app', 'at once');
});

it('rejects unknown members and invalid durations', async () => {
  await using world = await World.open();
  const client = await world.client();
  expect(() => world.lagMember('nope', 5)).toThrow(TypeError);
  expect(() => world.lagMember('member-1', -1)).toThrow(RangeError);
  expect(() => world.lagMember('member-1', NaN)).toThrow(RangeError);
  expect(() => world.slowCatchUp(NaN)).toThrow(RangeError);
  expect(() => world.latency(client, { requestMs: NaN })).toThrow(RangeError);
  expect(() => world.latency(client, { replyMs: [5, 1] })).toThrow(RangeError);
  expect(() => world.lagWatches(client, -1)).toThrow(RangeError);
  expect(() => world.jumpWall(client, Infinity)).toThrow(RangeError);
  expect(() => world.delayReply(client, { ms: NaN })).toThrow(RangeError);
  await expect(world.run(Promise.resolve(), { limitMs: NaN })).rejects.toThrow(RangeError);
  world.mend(); // none of the rejected faults was stored
});
