import { describe, expect, it } from 'vitest';
import { HoldLostError } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { outcome, ticketsOf } from '../../lock/observe.js';

describe('a release', () => {
  // guarantees.md: lost-response
  it('succeeds without reporting a loss if its response is lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    world.dropReply(client, { method: 'txn', nth: 1 });

    await world.run(hold.release());

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  // guarantees.md: lost-response
  it('does not delete a newer ticket if it arrives late', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    world.delayRequest(client, { method: 'txn', nth: 1, ms: 20_000 });
    await world.run(hold.release());
    await using next = await client.mutex('m').acquire();

    await world.advance(30_000);

    expect((await ticketsOf(world, 'm')).map(({ key }) => key)).toEqual([next.key]);
    expect(next.isHeld()).toBe(true);
  });

  it('does not admit a local successor before etcd has responded', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const next = client.mutex('m').acquire();
    await world.settle();
    world.delayReply(client, { method: 'txn', nth: 1, ms: 400 });
    let isGranted = false;
    void next.then(() => (isGranted = true));

    const released = hold.release();
    await world.advance(300);
    expect(isGranted).toBe(false);
    await world.advance(200);

    await released;
    await using nextHold = await next;
    expect(nextHold.fencingToken).toBeGreaterThan(hold.fencingToken);
  });

  it('leaves no orphaned ticket if its handover is applied just before etcd goes over quota', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const next = client.mutex('m').acquire();
    await world.settle();
    world.dropReply(client, { method: 'txn', nth: 1 });
    const released = hold.release();
    await world.settle(); // applied, but the response is lost
    world.engine.noSpace = true;

    await world.run(released);
    await using nextHold = await world.run(next);

    expect((await ticketsOf(world, 'm')).map(({ key }) => key)).toEqual([nextHold.key]);
    world.engine.noSpace = false;
  });

  it('creates no new ticket while etcd is over quota, and the next local task rejects', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const next = outcome(client.mutex('m').acquire());
    await world.settle();
    world.engine.noSpace = true;

    await world.run(hold.release());

    expect(await world.run(next)).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    expect(await ticketsOf(world, 'm')).toEqual([]);
    world.engine.noSpace = false;
    await world.advance(5_000);
  });

  // guarantees.md: force-release
  it('reports a loss if the ticket was deleted', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    await world.store.remove(hold.key);

    expect(await outcome(hold.release())).toBeInstanceOf(HoldLostError);
  });

  it('settles no later than the session deadline', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 3_000 });
    const hold = await client.mutex('m').acquire();
    world.partition(client);

    const released = outcome(hold.release());
    await world.advance(3_000);

    expect(await released).toBeUndefined();
    world.heal(client);
    await world.advance(10_000);
  });
});

describe('a handover within a process', () => {
  const isRequeue = ({ then }: RequestTo<'txn'>): boolean =>
    then.some(({ kind }) => kind === 'remove') && then.some(({ kind }) => kind === 'put');

  it('leaves no ticket if a duplicate request arrives late', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const next = client.mutex('m').acquire();
    await world.settle();
    world.repeatRequest(client, { method: 'txn', where: isRequeue, ms: 20_000 });

    await world.run(hold.release());
    await (await world.run(next)).release();
    await world.advance(30_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('reports a loss if the ticket was deleted, and the next task joins the wait queue', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const next = client.mutex('m').acquire();
    await world.settle();
    await world.store.remove(hold.key);

    expect(await outcome(hold.release())).toMatchObject({ code: 'HOLD_LOST' });
    await using nextHold = await next;
    expect(nextHold.fencingToken).toBeGreaterThan(hold.fencingToken);
  });

  it('falls back to a plain release while etcd is over quota', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client({ sessionTtlMs: 60_000 }), await world.client()];
    const hold = await client.mutex('m').acquire();
    const elsewhere = other.mutex('m').acquire();
    await world.settle();
    const next = outcome(client.mutex('m').acquire());
    await world.settle();
    world.engine.noSpace = true;

    await world.run(hold.release(), { limitMs: 1_000 });

    world.engine.noSpace = false;
    await using nextHold = await elsewhere;
    expect(nextHold.isHeld()).toBe(true);
    expect(await next).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
  });

  it('happens even if the lock is lost and never released', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 3_000 });
    const hold = await client.mutex('m').acquire();
    const next = client.mutex('m').acquire();
    await world.settle();

    await world.store.remove(hold.key);
    await world.advance(11_000); // the periodic resync

    await using nextHold = await next;
    expect([hold.isHeld(), nextHold.isHeld()]).toEqual([false, true]);
  });
});
