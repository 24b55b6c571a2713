import { expect, it } from 'vitest';
import { compare, get, prefix, put, txn } from '../../src/index.js';
import type { WatchMessage } from '../../src/store/transport.js';
import { World } from '../../src/testing/index.js';
import { Inbox, keysSeen, watchOf } from './inbox.js';

const denied = { code: 'AUTH' };

it('a denied prefix rejects every request of that client that names one of its keys', async () => {
  await using world = await World.open();
  const other = await world.client();
  const client = await world.client();
  world.deny(client, 'b/');

  await expect(client.store.put('b/1', '')).rejects.toMatchObject(denied);
  await expect(client.store.get(prefix(''))).rejects.toMatchObject(denied);
  await expect(client.store.txn({ if: [compare.version('b/1', '=', 0n)] })).rejects.toMatchObject(denied);
  const unreached = { then: [put('a', '')], else: [txn({ then: [get('b/1')] })] };
  await expect(client.store.txn(unreached)).rejects.toMatchObject(denied);
  expect((await world.store.get('a')).kvs).toEqual([]);
  await client.store.put('b0', '');
  await other.store.put('b/1', '');
  world.allow(client, 'b/');
  await client.store.put('b/1', '');
});

it('a lease with a denied key cannot be revoked', async () => {
  await using world = await World.open();
  const client = await world.client();
  const { id } = await client.store.lease.grant({ ttlSeconds: 60 });
  await client.store.put('b/1', '', { lease: id });
  world.deny(client, 'b/');

  await expect(client.store.lease.revoke(id)).rejects.toMatchObject(denied);
  world.mend();
  await client.store.lease.revoke(id);
});

it('a denied prefix rejects a new watch, but not an open watch', async () => {
  await using world = await World.open();
  const peer = world.peer();
  const inbox = new Inbox<WatchMessage>();
  const stream = peer.transport.watchStream('member-1', inbox);
  stream.send(watchOf('b/'));
  await world.settle();
  world.deny(peer, 'b/');
  stream.send({
    kind: 'create',
    watchId: 2n,
    range: prefix('b/'),
    startRevision: 0n,
    prevKv: false,
    exclude: [],
  });
  await world.store.put('b/1', '');
  await world.settle();

  expect(keysSeen(inbox)).toEqual(['b/1']);
  expect(inbox.messages.filter(({ canceled }) => canceled)).toMatchObject([
    { created: true, cancelReason: 'etcdserver: permission denied' },
  ]);
  stream.close();
});

it('a request is checked when it is executed, not when it is sent', async () => {
  await using world = await World.open();
  const client = await world.client();
  world.latency(client, { requestMs: 100 });
  const writing = client.store.put('a', '');
  await world.advance(50);
  world.rotatePassword(client);

  await expect(world.run(writing)).rejects.toMatchObject(denied);
});

it('a rotated password rejects requests, but the session lives on through its open stream', async () => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs: 3_000 });
  const hold = await client.mutex('m').acquire();
  await world.advance(2_000);
  world.rotatePassword(client);

  await expect(world.run(client.store.get('a'))).rejects.toMatchObject(denied);
  await world.advance(10_000);
  expect(hold.isHeld()).toBe(true);
  world.updatePassword(client);
  await world.run(hold.release());
});

it('a rotated password rejects a new stream, so a broken keep-alive stream ends the session', async () => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs: 3_000 });
  const hold = await client.mutex('m').acquire();
  world.rotatePassword(client);
  world.breakStreams(client, 'keepAlive');

  await world.advance(4_000);
  expect(hold.isHeld()).toBe(false);
});
