import { describe, expect, it, vi } from 'vitest';
import { Conclave, type Hold } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

const hourMs = 3_600_000;

/** Each function acquires a hold, and returns it with the call to test. */
const methods: Record<string, (client: Conclave, world: World) => Promise<[Hold, () => Promise<unknown>]>> = {
  proclaim: async (client) => {
    const leadership = await client.election('e').campaign('a');
    return [leadership, () => leadership.proclaim('b')];
  },
  transferTo: async (client, world) => {
    const election = client.election('e');
    const leadership = await election.campaign('a');
    void outcome((await world.client()).election('e').campaign('b'));
    await world.advance(0);
    const [, target] = await election.candidates();
    return [leadership, () => leadership.transferTo(target?.key ?? '')];
  },
  tryUpgrade: async (client) => {
    const hold = await client.rwLock('l').read.acquire();
    return [hold, () => hold.tryUpgrade()];
  },
  downgrade: async (client) => {
    const hold = await client.rwLock('l').write.acquire();
    return [hold, () => hold.downgrade()];
  },
};

// guarantees.md: loss-is-final
describe.each(Object.entries(methods))('%s while the session is in doubt', (_, prepare) => {
  it('waits for a renewal, and then succeeds', async () => {
    await using world = await World.open();
    const client = await world.client();
    const [hold, call] = await prepare(client, world);
    world.delayReply(client, { method: 'keepAlive', ms: 200 });
    world.jumpWall(client, hourMs);

    await world.run(call());

    expect(world.now()).toBeGreaterThanOrEqual(200);
    expect(hold.signal.aborted).toBe(false);
  });

  it('reports a loss only when the session is lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    const [hold, call] = await prepare(client, world);
    world.partition(client);
    world.jumpWall(client, hourMs);

    const error = await world.run(outcome(call()));

    expect(error).toBe(hold.signal.reason);
    expect(error).not.toHaveProperty('inDoubt');
    await world.advance(5_000);
    expect((await world.store.get(hold.key)).kvs).toEqual([]);
  });
});

describe('assertHeld', () => {
  it('distinguishes doubt from a release', async () => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await client.mutex('m').acquire();
    const check = () => outcome((async () => hold.assertHeld())());

    world.jumpWall(client, hourMs);
    expect(await check()).toMatchObject({ code: 'HOLD_LOST', inDoubt: true });
    await world.advance(100);
    expect(await check()).toBeUndefined();
    await hold.release();
    expect(await check()).toMatchObject({ code: 'HOLD_LOST' });
    expect(await check()).not.toHaveProperty('inDoubt');
  });

  it('causes a warning if doubt ends the callback of a leader, which then leads again', async () => {
    await using world = await World.open();
    using warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    const client = await world.client();
    let terms = 0;
    void client.election('e').lead((leadership) => {
      if (++terms === 1) world.jumpWall(client, hourMs);
      leadership.assertHeld();
    });

    await world.advance(500);

    expect(terms).toBe(2);
    expect(warnings).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('inDoubt'), expect.anything());
  });
});

const names = ['a', 'b', 'c', 'd'];

/** Each function starts callbacks whose holds are granted together. */
const starts: Record<string, (client: Conclave, work: (hold: Hold) => void) => Promise<unknown>> = {
  run: (client, work) => Promise.allSettled(names.map((name) => client.mutex(name).run(work))),
  lead: (client, work) => Promise.allSettled(names.map((name) => client.election(name).lead(work))),
  work: async (client, work) => {
    await Promise.all(names.map((name) => client.queue('q').enqueue(name)));
    await client.queue('q').work(work, { concurrency: names.length, onError: () => {} });
  },
};

// guarantees.md: callback-starts-valid
describe.each(Object.entries(starts))('%s', (_, start) => {
  it.each(['now', 'wallNow'] as const)(
    'starts no callback under an invalid hold after %s() advanced in another callback',
    async (clock) => {
      await using world = await World.open();
      world.allowKeys('conclave/');
      const client = await world.client();
      const { runtime } = Conclave.contextOf(client);
      const read = runtime[clock].bind(runtime);
      let elapsedMs = 0;
      runtime[clock] = () => read() + elapsedMs;
      const wereHeld: boolean[] = [];

      void outcome(
        start(client, (hold) => {
          if (wereHeld.push(hold.isHeld()) === 2) elapsedMs = 20_000;
        }),
      );
      await world.advance(30_000);

      expect(wereHeld).not.toContain(false);
      expect(wereHeld.length).toBeGreaterThanOrEqual(clock === 'now' ? 2 : names.length);
    },
  );
});

it('doubt before a handler starts uses neither the timeout nor an attempt of its job', async () => {
  await using world = await World.open();
  world.allowKeys('conclave/');
  const client = await world.client();
  const queue = client.queue('q', { timeoutMs: 300, attempts: 1 });
  await Promise.all(names.map((name) => queue.enqueue(name)));
  const handled: unknown[] = [];
  world.delayReply(client, { method: 'keepAlive', ms: 900 });

  void queue.work(
    ({ value }) => {
      if (handled.push(value) === 2) world.jumpWall(client, hourMs);
    },
    { concurrency: names.length },
  );
  await world.advance(2_000);

  expect(handled.sort()).toEqual(names);
});
