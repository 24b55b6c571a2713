// contract/stopping-holds.test.ts has the times of each call. These holds end in other ways, or delay nothing.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome, ticketsOf } from '../../lock/observe.js';
import { byFormat } from '../../support/queue-format.js';
import { collectWarnings } from '../../support/warnings.js';

async function open() {
  const world = await World.open({ trace: false });
  world.allowKeys('conclave/');
  return world;
}

async function durationOf(world: World, stop: () => Promise<unknown>): Promise<number> {
  const start = world.now();
  await world.run(stop(), { limitMs: 130_000 });
  return world.now() - start;
}

// shutdown.md: drain
describe('a shutdown', () => {
  it('without a timeout does not wait indefinitely for a release that etcd denies', async () => {
    await using world = await open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    world.deny(client, 'conclave/lock/');
    client.stopping.addEventListener('abort', () => void hold.release().catch(() => {}));

    expect(await durationOf(world, () => client.shutdown({ drainTimeoutMs: Infinity }))).toBeLessThan(15_000);
  });

  it.each<[string, (client: Conclave, world: World) => Promise<unknown>]>([
    ['a released lock', async (client) => (await client.mutex('m').acquire()).release()],
    ['a leadership', (client) => client.election('e').campaign('me')],
    ['a reservation', (client) => client.mutex('m').tryReserve({ owner: 'me', ttlMs: 60_000 })],
    ['a barrier entry', (client) => client.doubleBarrier('b', { parties: 1 }).enter()],
    ['a lock that exceeded maxHoldMs', (client) => client.mutex('m').acquire({ maxHoldMs: 1_000 })],
    [
      'a lock of a lost session',
      (client, world) =>
        client
          .mutex('m')
          .acquire()
          .then(() => world.expireSession(client)),
    ],
    [
      'a force-released lock',
      (client) =>
        client
          .mutex('m')
          .acquire()
          .then(() => client.forceRelease('mutex', 'm')),
    ],
    [
      'a job that timed out',
      async (client) => {
        await client.queue('q').enqueue(null, { timeoutMs: 1_000 });
        await client.queue('q').receive();
      },
    ],
    [
      'the permit of an idle worker',
      async (client) => void client.queue('q', { maxRunning: 1 }).work(() => {}),
    ],
  ])('does not wait for %s', async (_, prepare) => {
    await using world = await open();
    const warnings = collectWarnings();
    const client = await world.client();
    await world.run(prepare(client, world));
    await world.advance(2_000);

    expect(await durationOf(world, () => client.shutdown())).toBe(0);

    expect(warnings).toEqual([]);
  });

  it('takes as long as close if an outage delays an earlier release', async () => {
    const durations: number[] = [];
    for (const stop of ['shutdown', 'close'] as const) {
      await using world = await open();
      const client = await world.client({ sessionTtlMs: 60_000 });
      const hold = await client.mutex('m').acquire();
      world.partition(client);
      void outcome(hold.release());
      durations.push(await durationOf(world, () => client[stop]({ drainTimeoutMs: 5_000 })));
      await world.advance(60_000);
    }
    expect(durations[0]).toBe(durations[1]);
  });

  it('stops waiting for a lock that is lost during the drain', async () => {
    await using world = await open();
    const client = await world.client();
    await client.mutex('m').acquire({ maxHoldMs: 3_000 });

    expect(await durationOf(world, () => client.shutdown())).toBe(3_000);
  });

  it('stops waiting for the lock of a derived client that is closed', async () => {
    await using world = await open();
    const client = await world.client();
    const session = await client.withSession();
    await session.mutex('m').acquire();
    void world.sleep(client, 2_000).then(() => session.close());

    expect(await durationOf(world, () => client.shutdown())).toBe(2_000);
  });

  it('of a derived client does not wait for a lock of its parent', async () => {
    await using world = await open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();

    expect(await durationOf(world, () => client.inNamespace('other').shutdown())).toBe(0);

    expect(hold.isHeld()).toBe(true);
  });

  it('is not delayed by a lock that is released when stopping aborts', async () => {
    await using world = await open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    hold.stopping.addEventListener('abort', () => void hold.release());

    expect(await durationOf(world, () => client.shutdown())).toBe(0);

    expect([hold.signal.aborted, await ticketsOf(world, 'm')]).toEqual([false, []]);
  });

  it('lets the holder use the client, and waits for a lock that it acquires during the drain', async () => {
    await using world = await open();
    const client = await world.client();
    await client.queue('q').enqueue(null, { id: 'a' });
    const job = await client.queue('q').receive();
    const working = (async () => {
      await world.sleep(client, 1_000);
      await using hold = await client.mutex('m').acquire();
      await job.ack('done', { next: client.queue('q').nextJob(null, { id: 'b' }) });
      await world.sleep(client, 1_000);
      await client.counter('credits').add(1);
      return hold.signal;
    })();

    expect(await durationOf(world, () => client.shutdown())).toBe(2_000);

    expect([job.signal.aborted, (await working).aborted]).toEqual([false, false]);
    expect(await (await world.client()).queue('q').get('b')).toMatchObject({ state: 'ready' });
  });

  it('waits for a lock that a callback of another client has acquired', async () => {
    await using world = await open();
    const [client, other] = [await world.client(), await world.client()];
    const running = other.mutex('outer').run(async () => {
      await using hold = await client.mutex('m').acquire();
      await world.sleep(other, 8_000);
      return hold.signal.aborted;
    });
    await world.advance(1_000);

    expect(await durationOf(world, () => client.shutdown())).toBe(7_000);

    expect(await world.run(running)).toBe(false);
  });

  it('keeps the leadership and the wait queue of a holder available during its cleanup', async () => {
    await using world = await open();
    collectWarnings();
    const [client, other] = [await world.client(), await world.client()];
    await client.election('e').campaign('me');
    const hold = await client.mutex('m').acquire();
    const cleanup = once(hold.signal, 'abort').then(async () => {
      await world.sleep(client, 1_000);
      const seen = [
        (await client.mutex('m').inspect()).holder?.key,
        await outcome(client.mutex('unrelated').inspect()),
        await other.election('e').candidates(),
      ];
      await hold.release();
      return seen;
    });

    await world.run(client.shutdown());

    expect(await cleanup).toMatchObject([hold.key, { code: 'CLOSED' }, { length: 1 }]);
  });

  it('costs one drain if the lock is released only afterward, and says so', async () => {
    await using world = await open();
    const warnings = collectWarnings();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();

    expect(await durationOf(world, () => client.shutdown().then(() => hold.release()))).toBe(15_000);

    expect(warnings).toEqual([
      expect.stringMatching(
        /within 10000 ms: mutex "m".*before shutdown\(\) returns.*when `stopping` aborts, or use an election/,
      ),
    ]);
  });

  it('without a timeout names a hold once after 10 s, and keeps waiting', async () => {
    await using world = await open();
    const warnings = collectWarnings();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const shutdown = client.shutdown({ drainTimeoutMs: Infinity });

    await world.advance(9_900);
    expect(warnings).toEqual([]);
    await world.advance(100);
    expect(warnings).toEqual([expect.stringContaining('still waiting, without a timeout, for mutex "m"')]);
    await world.advance(60_000);

    expect([hold.signal.aborted, hold.isHeld(), warnings.length]).toEqual([false, true, 1]);
    await world.run(Promise.all([hold.release(), shutdown]), { limitMs: 0 });
  });

  it('without a timeout names a hold that a long callback leaves behind', async () => {
    await using world = await open();
    const warnings = collectWarnings();
    const client = await world.client();
    const leaking = client.mutex('outer').run(async () => {
      const hold = await client.mutex('m').acquire();
      await world.sleep(client, 25_000);
      return hold;
    });
    await world.settle();
    const shutdown = client.shutdown({ drainTimeoutMs: Infinity });

    await world.advance(29_000);
    expect(warnings).toEqual([]);
    await world.advance(1_000);

    expect(warnings).toEqual([expect.stringContaining('mutex "m"')]);
    await world.run(Promise.all([(await leaking).release(), shutdown]));
  });

  it('rejects a receive whose job arrives in the turn in which the client closes', async () => {
    await using world = await open();
    const client = await world.client();
    await client.queue('q').enqueue(null, { id: 'a' });
    const closeSoon = (message: unknown): void => {
      if ((message as { key: string }).key.includes(byFormat('/a/', '/run/')))
        queueMicrotask(() => void client.close());
    };
    subscribe('conclave:acquired', closeSoon);

    const result = await world.run(outcome(client.queue('q').receive()));

    unsubscribe('conclave:acquired', closeSoon);
    expect(result).toMatchObject({ code: 'CLOSED' });
    expect(await world.run((await world.client()).queue('q').receive())).toMatchObject({ attempt: 1 });
  });
});
