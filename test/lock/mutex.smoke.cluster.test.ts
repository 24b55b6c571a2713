import { randomUUID } from 'node:crypto';
import { expect, it } from 'vitest';

import { connect } from '../../src/client/connect.js';
import { prefix } from '../../src/store/model/operations.js';
import { Client } from '../support/rig/client.js';
import { startServer } from '../support/rig/server.js';
import { untilWaiting } from './fixture.js';

it('a lock passes to the next process on release and when its holder is killed', async () => {
  await using server = await startServer();
  const namespace = randomUUID();
  const options = { endpoints: server.endpoints, namespace, sessionTtlMs: 60_000 };
  const conclave = await connect(options);
  const mutex = conclave.mutex('smoke');
  await using first = await Client.connect(options);
  await using second = await Client.connect(options);

  const held = await first.acquire('smoke');
  const next = second.acquire('smoke');
  await untilWaiting(mutex, 1);
  expect(await mutex.tryAcquire()).toBeUndefined();
  await first.call('release', { key: held.key });
  const tokens = [BigInt(held.fencingToken), BigInt((await next).fencingToken)];

  const ours = mutex.acquire();
  await untilWaiting(mutex, 1);
  await second.kill();
  // Faster than waiting for the lease to expire, which crash.cluster.test.ts covers.
  const { kvs } = await conclave.store.get((await next).key);
  await conclave.store.lease.revoke(kvs[0]!.lease);
  const hold = await ours;
  tokens.push(hold.fencingToken);
  expect(tokens).toEqual([...tokens].sort((a, b) => (a < b ? -1 : 1)));
  expect(await conclave.store.txn({ if: hold.guard() })).toMatchObject({ succeeded: true });

  first.signal('SIGTERM');
  expect(await first.ended).toMatchObject({ code: 0 });
  await conclave.close();
  expect(hold.signal.aborted).toBe(true);
  await using after = await connect(options);
  expect((await after.store.get(prefix(namespace))).count).toBe(0);
});
