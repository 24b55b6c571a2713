import { expect, it } from 'vitest';
import { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

it('a ticket is unregistered from release messages however it ends', async () => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs: 60_000 });
  const other = await world.client({ sessionTtlMs: 60_000 });
  await using blocking = await other.mutex('m').acquire();
  const { messages } = await Conclave.contextOf(client).session();
  await client.mutex('free').run(() => expect(messages.isEmpty).toBe(false));

  await (await client.mutex('free').acquire()).release();
  await client.mutex('m').tryAcquire();
  await client.rwLock('l').read.run((hold) => hold.tryUpgrade());
  await (await (await client.rwLock('l').write.acquire()).downgrade()).release();
  await (await client.multiLock(['a', 'b']).acquire()).release();
  const first = await client.mutex('free').acquire();
  const second = client.mutex('free').acquire();
  await first.release();
  await (await second).release();
  const waiting = outcome(client.mutex('m').acquire({ timeoutMs: 100 }));
  await world.advance(100);
  await waiting;
  world.dropReply(client, { method: 'txn' });
  await (await world.run(client.mutex('free').acquire())).release();
  const lost = await client.mutex('lost').acquire();
  await other.forceRelease('mutex', 'lost', { reason: 'x' });
  await world.settle();
  expect(lost.isHeld()).toBe(false);
  world.delayRequest(client, { method: 'txn', ms: 5_000, isSilent: true });
  await world.run(outcome(client.mutex('m').acquire({ timeoutMs: 1_000 })));
  await world.advance(20_000);

  expect(messages.isEmpty).toBe(true);
  expect(blocking.isHeld()).toBe(true);
});
