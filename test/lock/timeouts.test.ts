import { describe, expect, it } from 'vitest';
import { WaitTimeoutError } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome, ticketsOf } from './observe.js';

describe('a wait', () => {
  it('times out with an error that names the holder, and leaves no ticket', async () => {
    await using world = await World.open();
    await using hold = await (await world.client({ holder: 'billing-1' })).mutex('m').acquire();
    const waiting = outcome((await world.client()).mutex('m').acquire({ timeoutMs: 1_000 }));
    await world.advance(1_000);

    expect(await waiting).toBeInstanceOf(WaitTimeoutError);
    expect(await waiting).toMatchObject({
      message: expect.stringMatching(/mutex "m".*conclave\/lock\/m\/.*1000.*billing-1.*token/) as unknown,
    });
    await world.settle();
    expect((await ticketsOf(world, 'm')).map(({ key }) => key)).toEqual([hold.key]);
  });

  it('times out with an error that names this process if a local task holds the lock', async () => {
    await using world = await World.open();
    const client = await world.client();
    await using hold = await client.mutex('m').acquire();
    const waiting = outcome(client.mutex('m').acquire({ timeoutMs: 1_000 }));
    await world.advance(1_000);

    expect(await waiting).toMatchObject({
      code: 'WAIT_TIMEOUT',
      message: expect.stringContaining('this process') as unknown,
    });
    expect(hold.isHeld()).toBe(true);
  });

  it('applies one timeout across the local queue and an etcd outage', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.partition(client, { refuses: true });
    const waiting = outcome(client.mutex('m').acquire({ timeoutMs: 20_000 }));

    await world.advance(19_999);
    let isDone = false;
    void waiting.then(() => (isDone = true));
    await world.settle();
    expect(isDone).toBe(false);
    await world.advance(1);

    expect(await waiting).toMatchObject({
      code: 'WAIT_TIMEOUT',
      message: expect.stringContaining('UnavailableError') as unknown,
    });
  });

  it('continues through an etcd outage if it has no timeout', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.partition(client, { refuses: true });
    const waiting = client.mutex('m').acquire();
    await world.advance(120_000);

    world.heal(client);
    await world.advance(20_000);

    await using hold = await waiting;
    expect(hold.isHeld()).toBe(true);
  });

  it('rejects with the exact abort reason', async () => {
    await using world = await World.open();
    await using hold = await (await world.client()).mutex('m').acquire();
    const caller = new AbortController();
    const waiting = outcome((await world.client()).mutex('m').acquire({ signal: caller.signal }));
    await world.settle();
    const reason = { not: 'an error' };

    caller.abort(reason);

    expect(await waiting).toBe(reason);
    expect(hold.isHeld()).toBe(true);
  });

  it('in the local queue aborts immediately and passes its turn on', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const caller = new AbortController();
    const second = outcome(client.mutex('m').acquire({ signal: caller.signal }));
    const third = client.mutex('m').acquire();
    await world.settle();

    caller.abort('enough');
    expect(await second).toBe('enough');
    await hold.release();

    await using next = await third;
    expect(next.isHeld()).toBe(true);
  });

  it('times out even while it is checking why its ticket is gone', async () => {
    await using world = await World.open();
    await using hold = await (await world.client()).mutex('m').acquire();
    const client = await world.client();
    const waiting = outcome(client.mutex('m').acquire({ timeoutMs: 1_000 }));
    await world.settle();
    const [, mine] = await ticketsOf(world, 'm');
    world.dropRequest(client, { method: 'txn', isSilent: true }); // drops that check
    const before = world.now();

    await world.store.remove(mine?.key ?? '');

    expect(await world.run(waiting)).toBeInstanceOf(WaitTimeoutError);
    expect(world.now() - before).toBe(1_000);
    expect(hold.isHeld()).toBe(true);
  });

  it('that aborts during a local handover does not block other clients', async () => {
    await using world = await World.open();
    const client = await world.client();
    const other = await world.client();
    const hold = await client.mutex('m').acquire();
    const caller = new AbortController();
    const local = outcome(client.mutex('m').acquire({ signal: caller.signal }));
    await world.settle();
    world.delayReply(client, { method: 'txn', nth: 1, ms: 300 });
    const releasing = hold.release();
    await world.advance(100);

    caller.abort('enough');
    await world.advance(1_000);

    await releasing;
    expect(await local).toBe('enough');
    await using next = await other.mutex('m').acquire({ timeoutMs: 1_000 });
    expect(next.isHeld()).toBe(true);
  });

  it.each([Number.NaN, -1])('rejects a timeout of %s before any request', async (timeoutMs) => {
    await using world = await World.open();
    const client = await world.client();

    expect(await outcome(client.mutex('m').acquire({ timeoutMs }))).toBeInstanceOf(RangeError);
    expect(world.calls(client)).toEqual([]);
  });

  it('with a timeout of 0 acquires a free lock, and does not queue for a held one', async () => {
    await using world = await World.open();
    const client = await world.client();
    await using hold = await client.mutex('free').acquire({ timeoutMs: 0 });
    await using acquired = await (await world.client()).mutex('m').acquire();

    expect(await outcome(client.mutex('m').acquire({ timeoutMs: 0 }))).toBeInstanceOf(WaitTimeoutError);

    expect(hold.isHeld()).toBe(true);
    expect((await ticketsOf(world, 'm')).map(({ key }) => key)).toEqual([acquired.key]);
  });
});

describe('a call that does not wait', () => {
  it('rejects with UnavailableError after dialTimeoutMs if etcd is unreachable', async () => {
    await using world = await World.open();
    const client = await world.client({ dialTimeoutMs: 3_000 });
    world.partition(client);
    const calls = [outcome(client.mutex('m').tryAcquire()), outcome(client.withSession())];

    await world.advance(3_000);

    for (const error of await Promise.all(calls)) expect(error).toMatchObject({ code: 'UNAVAILABLE' });
  });
});
