import { describe, expect, it } from 'vitest';
import type { WaitOptions } from '../../src/base/wait.js';
import type { Conclave } from '../../src/client/conclave.js';
import { World } from '../../src/testing/world.js';
import { isFullSize } from '../support/full-size.js';
import { type Method, methods } from './calls.js';

const roundTripMs = 10;
const distant = { requestMs: roundTripMs / 2, replyMs: roundTripMs / 2 };

const named = (name: string): Method => methods.find((method) => method.name === name)!;

/** Returns the error messages of `count` concurrent calls that have `limitMs` each. */
async function messagesOf(
  method: Method,
  { limitMs, count = 1, hasSession = true }: { limitMs: number; count?: number; hasSession?: boolean },
  disturb: (world: World, client: Conclave) => unknown,
): Promise<string[]> {
  await using world = await World.open({ trace: false });
  const client = await world.client(method.bound === 'dialTimeoutMs' ? { dialTimeoutMs: limitMs } : {});
  world.allowKeys('');
  if (hasSession) await world.run(client.mutex('opens the session').run(() => {}));
  const call = await world.run(Promise.resolve(method.prepare(client)));
  await disturb(world, client);
  const results = await world.run(
    Promise.allSettled(Array.from({ length: count }, (_, id) => call(id, limitMs))),
  );
  world.heal(client);
  return results.flatMap((result) => (result.status === 'rejected' ? (result.reason as Error).message : []));
}

/** Returns the reason that a single call gives for its timeout. */
async function reasonOf(name: string, ...rest: Rest): Promise<string | undefined> {
  const [message] = await messagesOf(named(name), ...rest);
  return message?.replace(/^.*?timed out after \d+ ms; /, '');
}

type Rest = Parameters<typeof messagesOf> extends [Method, ...infer Others] ? Others : never;

const moveAway = (world: World, client: Conclave): void => world.latency(client, distant);

describe.each(methods.filter(({ bound }) => /timeoutMs/i.test(bound)))('a timeout of $name', (method) => {
  const sessions = isFullSize ? [true, false] : [methods.indexOf(method) % 2 === 0];

  it('blames neither a healthy etcd nor an unused resource', async () => {
    for (const hasSession of sessions)
      for (const limitMs of isFullSize ? [15, 25, 35, 45] : [25])
        for (const message of await messagesOf(method, { limitMs, hasSession }, moveAway))
          expect(message).not.toMatch(/not respond|running there|exhausted|held|holds|conflicts/);
  });

  it('reports an outage', async () => {
    for (const hasSession of sessions) {
      const options = { limitMs: 100, count: 3, hasSession };
      const messages = await messagesOf(method, options, (world, client) => world.partition(client));
      expect(messages).toHaveLength(3);
      for (const message of messages) expect(message).toMatch(/etcd has not responded for|no response/);
    }
  });
});

describe('a timeout says', () => {
  it.each([
    'semaphore: resize',
    'queue: setLimits, timed pause',
    'queue: schedule, unschedule',
    'queue: scheduleAll',
    'queue({ path }, { prioritized }): enqueue',
  ])('that %s lost races', async (name) => {
    await using world = await World.open({ trace: false });
    const [client, rival] = [await world.client({ dialTimeoutMs: 105 }), await world.client()];
    world.allowKeys('');
    // Two calls of `scheduleAll` take turns instead of racing.
    const rivalName = name.replace('scheduleAll', 'schedule, unschedule');
    const [call, rivalCall] = [await named(name).prepare(client), await named(rivalName).prepare(rival)];
    const first = name.includes('setLimits') ? 1 : 0;
    world.latency(client, distant);

    let message: string | undefined;
    void call(first).then(
      () => (message = 'succeeded'),
      (error: unknown) => (message = String(error)),
    );
    for (let id = first + 2; id < 160; id += 2) {
      await world.run(rivalCall(id));
      await world.advance(3);
    }

    expect(message).toMatch(/ ms; conflicts with concurrent updates: \d; etcd responded \d+ ms ago/);
  });

  it.each([
    ['mutex: run with timeoutMs', false, 'this client was still opening its session; '],
    ['mutex: tryAcquire', false, 'this client was still opening its session; '],
    ['rateLimiter: take with timeoutMs', true, ''],
  ])('that %s got responses', async (name, hasSession, activity) => {
    expect(await reasonOf(name, { limitMs: 15, hasSession }, moveAway)).toBe(
      `${activity}etcd responded 5 ms ago, but the call had not finished`,
    );
  });

  it('that a latch waited for an earlier reset', async () => {
    await using world = await World.open();
    const client = await world.client({ dialTimeoutMs: 15 });
    const latch = client.latch('l', { count: 2 });
    await latch.arrive();
    world.latency(client, distant);

    const calls = [latch.reset(), latch.arrive(), latch.remaining()].map((call) => call.catch(String));

    for (const message of (await world.run(Promise.all(calls))).slice(1))
      expect(message).toMatch(/15 ms; an earlier reset has not finished$/);
  });

  it('once that etcd has not responded, with timeoutMs 0', async () => {
    await using world = await World.open();
    const client = await world.client({ dialTimeoutMs: 100 });
    world.partition(client);

    const message = client.once('o', () => 1, { timeoutMs: 0 }).catch(String);

    expect(await world.run(message)).toMatch(/after 100 ms; etcd has not responded for 100 ms$/);
    world.heal(client);
  });

  it('since when etcd has been silent, if the outage starts during the call', async () => {
    const reason = await reasonOf('rateLimiter: take with timeoutMs', { limitMs: 1_000 }, (world, client) => {
      world.latency(client, distant);
      void world.sleep(client, 12).then(() => world.partition(client));
    });
    expect(reason).toBe('etcd has not responded for 990 ms');
  });

  describe.each<[string, (client: Conclave, options: WaitOptions) => Promise<unknown>, RegExp]>([
    ['a lock', (c, options) => c.mutex('m').acquire(options), /^held by/],
    ['a gate', (c, options) => c.gate('g').wait(options), /^closed by/],
    ['a job', (c, options) => c.queue('q').waitFor('j', options), /^the job has not finished$/],
  ])('that the wait for %s', (_, wait, reason) => {
    async function reasonsOf(disturb: (world: World, client: Conclave) => unknown): Promise<string[]> {
      await using world = await World.open();
      const [client, other] = [await world.client(), await world.client()];
      await Promise.all([other.mutex('m').acquire(), other.gate('g').close()]);
      await other.queue('q').enqueue(1, { id: 'j' });
      const message = wait(client, { timeoutMs: 9_000 }).catch(String);
      await world.advance(1_000);
      world.partition(client, { refuses: true });
      await disturb(world, client);
      const reasons = String(await world.run(message)).split('; ');
      world.heal(client);
      return reasons.slice(1);
    }

    it('lost its connection', async () => {
      expect(await reasonsOf(() => {})).toEqual([
        expect.stringMatching(/^the watch on etcd is interrupted \(.*refused.*\)$/),
        expect.stringMatching(reason),
      ]);
    });

    it('is connected again', async () => {
      const heal = (world: World, client: Conclave) => world.advance(1_000).then(() => world.heal(client));
      expect(await reasonsOf(heal)).toEqual([expect.stringMatching(reason)]);
    });
  });

  it('that a counter lost races', async () => {
    await using world = await World.open({ trace: false });
    const [client, rival] = [await world.client({ dialTimeoutMs: 105 }), await world.client()];
    world.deny(client, 'conclave/counter/x/proposal/'); // a proposal would succeed
    world.latency(client, distant);

    const message = client.counter('x').add().catch(String);
    for (let i = 0; i < 60; i++) await world.run(rival.counter('x').add()).then(() => world.advance(3));

    expect(await message).toMatch(/105 ms; conflicts with concurrent updates: \d; etcd responded \d+ ms ago/);
  });

  it('nothing about a stopped etcd if dialTimeoutMs is shorter than a round trip', async () => {
    await using world = await World.open();
    const client = await world.client({ dialTimeoutMs: 5 });
    world.latency(client, distant);

    await expect(world.run(client.store.get('k'))).rejects.toThrow(/ within 5 ms\); tried .* for 5 ms\.$/);
  });

  it('that a rate limit is exhausted only while it is', async () => {
    await using world = await World.open();
    const client = await world.client();
    const limiter = client.rateLimiter('r', { max: 1, perMs: 1_000 });
    const take = (timeoutMs: number): Promise<unknown> =>
      world.run(limiter.take({ timeoutMs }).catch(String));
    await take(1);

    expect(await take(100)).toMatch(/; the rate limit of 1 per 1000 ms is exhausted$/);
    expect(await take(0)).toMatch(/; the rate limit is exhausted$/);
    await world.advance(5_000);
    world.latency(client, distant);
    const earlier = limiter.take();
    expect(await take(0)).toMatch(/; earlier calls in this process are waiting for tokens$/);
    await world.run(earlier);
  });

  it('whether a config waited for its schema, its callback or etcd', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.config('c').set(1, { force: true });
    const validate = (value: unknown) => world.sleep(client, 100).then(() => ({ value }));
    const slow = client.config('c', { schema: { '~standard': { version: 1, vendor: 'test', validate } } });
    const reason = (call: Promise<unknown>): Promise<unknown> =>
      world.run(call.catch((error: unknown) => String(error).split('ms; ')[1]));
    const options = { timeoutMs: 15 };

    expect(await reason(slow.ready(options))).toBe('the schema has not finished validating');
    expect(await reason(slow.update(() => 2, options))).toBe('its callback or the schema has not finished');
    await world.advance(1_000);
    world.partition(client);
    expect(await reason(client.config('d').ready(options))).toBe('etcd has not responded for 15 ms');
    world.heal(client);
  });

  it('whether atomically or a store call got no response, without suspecting a stopped etcd', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.latency(client, distant);
    const options = { timeoutMs: 5 };

    await expect(world.run(client.atomically((txn) => txn.get('k'), options))).rejects.toThrow(
      'atomically: timed out after 5 ms; etcd has not responded for 5 ms',
    );
    await expect(world.run(client.store.get('k', options))).rejects.toThrow(
      / within 5 ms\); tried .* for 5 ms\.$/,
    );
  });
});
