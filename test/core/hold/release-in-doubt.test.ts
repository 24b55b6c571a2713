import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

type Locks = (client: Conclave) => {
  acquire(): Promise<{ release(): Promise<void> }>;
  run(work: () => Promise<void>): Promise<void>;
};

describe.each<[string, Locks]>([
  ['a mutex', (client) => client.mutex('m')],
  ['a writer', (client) => client.rwLock('l').write],
  ['several mutexes', (client) => client.multiLock(['m', 'n'])],
])('the release of %s', (_, lock) => {
  // guarantees.md: clock-jump
  it('reports a loss if etcd had already expired the lease, regardless of which response arrives first', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    const hold = await lock(client).acquire();
    const next = lock(other).acquire();
    world.suspend(client); // only its wall clock keeps running
    await world.advance(60_000);
    const nextHold = await next;
    world.resume(client); // the lease expiry event races with the response to the release

    expect(await world.run(outcome(hold.release()))).toMatchObject({ code: 'HOLD_LOST' });
    await nextHold.release();
  });

  it('reports a loss if the lease is revoked before the request arrives', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await lock(client).acquire();
    world.dropRequest(client, { method: 'txn', nth: 1 });
    const releasing = outcome(hold.release());
    await world.expireSession(client);

    expect(await world.run(releasing)).toMatchObject({ code: 'HOLD_LOST' });
  });

  // guarantees.md: clock-jump
  it('makes run reject if the machine was suspended during the callback', async () => {
    await using world = await World.open();
    const client = await world.client();
    let wake = (): void => {};
    const running = outcome(lock(client).run(() => new Promise((resolve) => (wake = resolve))));
    await world.settle();
    world.suspend(client);
    await world.advance(60_000);
    world.resume(client);
    wake();

    expect(await world.run(running)).toMatchObject({ code: 'HOLD_LOST' });
  });

  it('reports a loss if the machine was suspended and etcd is unreachable', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await lock(client).acquire();
    world.partition(client);
    world.suspend(client);
    await world.advance(60_000);
    world.resume(client);

    expect(await world.run(outcome(hold.release()))).toMatchObject({ code: 'HOLD_LOST' });
    world.heal(client);
  });

  it('succeeds if etcd is unreachable until the session deadline', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await lock(client).acquire();
    world.partition(client);

    expect(await world.run(outcome(hold.release()))).toBeUndefined();
    world.heal(client);
  });
});
