import { expect, it } from 'vitest';

import { World } from '../../../src/testing/world.js';
import { outcome } from '../../lock/observe.js';
import { byFormat } from '../../support/queue-format.js';

// guarantees.md: one-ack
it('an ack is never confirmed to a worker whose session has already expired, even if its first request is lost', async () => {
  await using world = await World.open();
  const [slow, other] = [await world.client(), await world.client()];
  await other.queue('q').enqueue('x');
  const delivery = await slow.queue('q').receive();
  world.lagWatches(slow, 60_000);
  world.dropRequest(slow, { method: 'txn', isSilent: true });
  const acking = outcome(delivery.ack());
  await world.settle();
  await world.expireSession(slow);
  const next = other.queue('q').receive();
  await world.advance(2_000);
  await (await next).ack();
  await world.advance(60_000);
  // In format 2, the receipt shows that the ack was not applied.
  expect(await acking).toMatchObject({ code: byFormat('OUTCOME_UNKNOWN', 'HOLD_LOST') });
});

/** Expires the session while an ack is in flight, and returns the outcome of the ack. */
async function endWhileAcking(isInTime: boolean): Promise<unknown> {
  await using world = await World.open();
  const [slow, other] = [await world.client(), await world.client()];
  await other.queue('q').enqueue('x');
  const delivery = await slow.queue('q').receive();
  if (isInTime) world.delayReply(slow, { method: 'txn', ms: 300 });
  else world.latency(slow, { requestMs: 300 });
  const acking = outcome(delivery.ack());
  await world.settle();
  await world.expireSession(slow);
  const next = isInTime ? undefined : other.queue('q').receive();
  await world.advance(3_000);
  await (await next)?.ack();
  expect(await other.queue('q').inspect()).toMatchObject({ ready: 0, running: [] });
  return await acking;
}

// guarantees.md: one-ack
it('an ack that reached etcd in time is confirmed, even if the session loss is detected first', async () => {
  expect(await endWhileAcking(true)).toBeUndefined();
});

it('an ack that reached etcd too late is rejected, even if the session loss is detected first', async () => {
  expect(await endWhileAcking(false)).toMatchObject({ code: 'HOLD_LOST' });
});
