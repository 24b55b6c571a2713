import { expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { get, prefix, put, remove } from '../../../src/store/model/operations.js';
import type { KeepAliveMessage } from '../../../src/store/transport.js';
import { Inbox, TestWatch, open, rejectionOf, settled } from './support.js';

const grant = (id: bigint, ttlSeconds = 10): { id: bigint; ttlSeconds: number } => ({ id, ttlSeconds });

it('grants a TTL of at least two seconds, with the requested id or a generated one', () => {
  const { engine } = open();
  expect(engine.execute('leaseGrant', grant(7n, -1))).toMatchObject({ id: 7n, ttlSeconds: 2 });
  expect(engine.execute('leaseGrant', grant(0n, 3)).id).not.toBe(0n);
  expect(engine.execute('leaseList', {}).leases).toHaveLength(2);
});

it('rejects an id that is in use and a TTL that is too large', () => {
  const { engine } = open();
  engine.execute('leaseGrant', grant(7n));
  expect(rejectionOf(() => engine.execute('leaseGrant', grant(7n)))).toBe(
    'failed-precondition: etcdserver: lease already exists',
  );
  expect(rejectionOf(() => engine.execute('leaseGrant', grant(8n, 9_000_000_001)))).toBe(
    'out-of-range: etcdserver: too large lease TTL',
  );
});

it('deletes the keys of a revoked lease in key order in one revision', async () => {
  const { engine } = open();
  engine.execute('leaseGrant', grant(7n));
  for (const key of ['b', 'c', 'a']) engine.execute('put', put(key, '', { lease: 7n }));
  const watch = new TestWatch(engine).create(prefix(''));
  expect(engine.execute('leaseRevoke', { id: 7n }).header.revision).toBe(5n);
  await settled();
  expect(watch.events).toEqual([['5 delete a', '5 delete b', '5 delete c']]);
  expect(rejectionOf(() => engine.execute('leaseRevoke', { id: 7n }))).toBe(
    'not-found: etcdserver: requested lease not found',
  );
});

it('keeps a key that was detached, deleted and re-created, or moved to another lease', () => {
  const { engine } = open();
  engine.execute('leaseGrant', grant(7n));
  engine.execute('leaseGrant', grant(8n));
  for (const key of ['detached', 'moved', 'reborn']) engine.execute('put', put(key, '', { lease: 7n }));
  engine.execute('put', put('detached', ''));
  engine.execute('put', put('moved', '', { lease: 8n }));
  engine.execute('remove', remove('reborn'));
  engine.execute('put', put('reborn', ''));
  const { revision } = engine.execute('leaseRevoke', { id: 7n }).header;
  expect(revision).toBe(8n); // nothing was deleted
  const { keys } = engine.execute('leaseTimeToLive', { id: 8n, keys: true });
  expect(keys.map(toText)).toEqual(['moved']);
});

it('reports the remaining TTL of a lease, and -1 for an unknown lease', () => {
  const { engine, runtime } = open();
  engine.execute('leaseGrant', grant(7n));
  runtime.advance(3_100);
  expect(engine.execute('leaseTimeToLive', { id: 7n, keys: false })).toMatchObject({
    ttlSeconds: 6,
    grantedTtlSeconds: 10,
    keys: [],
  });
  expect(engine.execute('leaseTimeToLive', { id: 8n, keys: true })).toMatchObject({
    ttlSeconds: -1,
    grantedTtlSeconds: 0,
  });
});

it('expires a lease at the first scan after its TTL has elapsed', () => {
  const { engine, runtime } = open();
  runtime.advance(123);
  engine.execute('leaseGrant', grant(7n, 2));
  engine.execute('put', put('a', '', { lease: 7n }));
  runtime.advance(1_999);
  expect(engine.execute('get', get('a')).count).toBe(1);
  runtime.advance(501);
  expect(engine.execute('get', get('a')).count).toBe(0);
});

it('renews a lease to its full TTL, and responds with 0 for an unknown lease', async () => {
  const { engine, runtime } = open();
  engine.execute('leaseGrant', grant(7n, 2));
  const inbox = new Inbox<KeepAliveMessage>();
  const stream = engine.keepAliveStream(inbox);
  for (let i = 0; i < 5; i++) {
    runtime.advance(1_500);
    stream.send({ lease: 7n });
  }
  stream.send({ lease: 8n });
  await settled();
  expect(inbox.messages.map(({ lease, ttlSeconds }) => [lease, ttlSeconds])).toEqual([
    ...Array.from({ length: 5 }, () => [7n, 2]),
    [8n, 0],
  ]);
});

it('responds to the renewal of an expired lease only after revoking it, which delays later renewals', async () => {
  const { engine, runtime } = open();
  engine.execute('leaseGrant', grant(8n, 60));
  runtime.advance(100); // so that the lease below expires between two scans
  engine.execute('leaseGrant', grant(7n, 2));
  runtime.advance(2_100);
  const inbox = new Inbox<KeepAliveMessage>();
  const stream = engine.keepAliveStream(inbox);
  stream.send({ lease: 7n });
  stream.send({ lease: 8n });
  await settled();
  expect(inbox.messages).toEqual([]);
  runtime.advance(500);
  await settled();
  expect(inbox.messages.map(({ ttlSeconds }) => ttlSeconds)).toEqual([0, 60]);
});

it('resets every TTL on a leader change, even for a lease that has just expired', async () => {
  const { engine, runtime } = open();
  engine.execute('leaseGrant', grant(8n, 60));
  runtime.advance(100);
  engine.execute('leaseGrant', grant(7n, 2));
  runtime.advance(2_100);
  const inbox = new Inbox<KeepAliveMessage>();
  engine.keepAliveStream(inbox).send({ lease: 7n });
  engine.raftTerm += 1n;
  engine.extendLeases();
  await settled();
  expect(inbox.messages).toMatchObject([{ ttlSeconds: 2 }]);
  runtime.advance(1_900);
  expect(engine.execute('leaseTimeToLive', { id: 7n, keys: false })).toMatchObject({
    ttlSeconds: 0, // not -1
    grantedTtlSeconds: 2,
    header: { raftTerm: 3n },
  });
});

it('expires a lease early on expireLease()', () => {
  const { engine } = open();
  engine.execute('leaseGrant', grant(7n));
  engine.execute('put', put('a', '', { lease: 7n }));
  expect(engine.expireLease(7n)).toBe(true);
  expect(engine.expireLease(7n)).toBe(false);
  expect(engine.execute('get', get('a')).count).toBe(0);
});

it('runs a timer only while a lease exists', () => {
  const { engine, runtime } = open();
  expect(runtime.pendingTimers).toBe(0);
  engine.execute('leaseGrant', grant(7n, 2));
  engine.execute('leaseGrant', grant(8n, 2));
  expect(runtime.pendingTimers).toBe(1);
  engine.execute('leaseRevoke', { id: 8n });
  expect(runtime.pendingTimers).toBe(1);
  runtime.advance(3_000);
  expect(runtime.pendingTimers).toBe(0);
  engine.execute('leaseGrant', grant(9n));
  engine.close();
  expect(runtime.pendingTimers).toBe(0);
});
