import { describe, expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';
import { exclusiveLocks } from './exclusive-locks.js';

const sessionTtlMs = 3_000;
const error = /Error: .*Error/;

it('local waiters that time out together all blame the held lock', async () => {
  await using world = await World.open();
  const [client, other] = [await world.client(), await world.client()];
  await other.mutex('m').acquire();
  world.latency(client, { requestMs: 5, replyMs: 5 });

  const waits = [1, 2, 3].map(() => client.mutex('m').acquire({ timeoutMs: 3_000 }).catch(String));

  for (const message of await world.run(Promise.all(waits)))
    expect(message).toMatch(
      / 3000 ms; (held by |another task in this process holds it or is waiting for it$)/,
    );
});

describe('a timeout message gives the current wait reason, not an earlier error,', () => {
  it.each([
    ['a token', 'take'],
    ['a job', 'receive'],
    ['a permit to run a job', 'receive one of few'],
  ])('when waiting for %s', async (_, kind) => {
    await using world = await World.open();
    const [client, other] = [await world.client({ sessionTtlMs }), await world.client()];
    const rate = { max: 1, perMs: 600_000 };
    await other.rateLimiter('r', rate).take();
    await other.queue('few', { maxRunning: 1 }).enqueue('x');
    await using running = await other.queue('few', { maxRunning: 1 }).receive();
    const timeoutMs = 60_000;
    const waits = {
      take: () => client.rateLimiter('r', rate).take({ timeoutMs }),
      receive: () => client.queue('q').receive({ timeoutMs }),
      'receive one of few': () => client.queue('few', { maxRunning: 1 }).receive({ timeoutMs }),
    };
    const message = Promise.resolve<unknown>(waits[kind as keyof typeof waits]()).catch(String);
    await world.advance(1_000);
    world.partition(client);
    await world.advance(15_000);
    world.heal(client);
    expect(await world.run(message, { limitMs: 100_000 })).toMatch(/^WaitTimeoutError: /);
    expect(await message).not.toMatch(error);
    expect(running.isHeld()).toBe(true);
  });

  it('when waiting for a released lock while etcd is not responding', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client({ sessionTtlMs }), await world.client()];
    const hold = await other.mutex('m').acquire();
    const message = client.mutex('m').acquire({ timeoutMs: 1_500 }).catch(String);
    await world.advance(1_000);
    world.leaderChange();
    world.staleTerms(client);
    await client.store.get('anything');
    await hold.release();
    expect(await world.run(message)).toMatch(/ 1500 ms; etcd has not confirmed the session yet$/);
    world.heal(client);
  });

  it('when waiting behind local calls that have since failed', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue({ path: '/q' }, { prioritized: true });
    await queue.enqueue('x', 1);
    world.partition(client);
    const first = queue.enqueue('y', 1).catch(String);
    await world.advance(1_000);
    const second = queue.enqueue('z', 1).catch(String);
    await world.run(first);
    expect(await world.run(second)).toMatch(/ 5000 ms; etcd has not responded for 5000 ms$/);
    world.heal(client);
  });
});

describe.each(exclusiveLocks)('a timeout on %s', (_, lock) => {
  it('says that it is held, with timeoutMs 0', async () => {
    await using world = await World.open();
    await lock(await world.client()).acquire();

    await expect(lock(await world.client()).run(() => {}, { timeoutMs: 0 })).rejects.toThrow('is held');
  });

  it('blames etcd only in an outage, even behind local waiters or without a session', async () => {
    await using world = await World.open();
    const client = await world.client();
    const blamesEtcd = async () => {
      const calls = Array.from({ length: 20 }, (_, i) => lock(client).acquire({ timeoutMs: 1_000 - i }));
      return new Set(
        await world.run(Promise.all(calls.map((call) => call.catch((e: unknown) => /etcd/.test(String(e)))))),
      );
    };
    const hold = await lock(client).acquire();
    expect(await blamesEtcd()).toEqual(new Set([false]));
    await hold.release();

    world.partition(client);

    expect(await blamesEtcd()).toEqual(new Set([true]));
    await world.advance(20_000);
    expect(await blamesEtcd()).toEqual(new Set([true]));
  });
});

it('a timeout behind a busy local queue does not blame etcd', async () => {
  await using world = await World.open();
  const client = await world.client();
  world.latency(client, { requestMs: 2, replyMs: 2 });

  const calls = Array.from({ length: 100 }, () =>
    client
      .mutex('m')
      .run(() => '', { timeoutMs: 101 })
      .catch(String),
  );

  expect((await world.run(Promise.all(calls))).at(-1)).toContain('holds it');
});
