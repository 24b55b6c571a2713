import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { sleep, systemRuntime } from '../../../src/base/runtime.js';
import { type Conclave, toText } from '../../../src/index.js';
import type { GetResult } from '../../../src/store/model/results.js';
import { TransportError } from '../../../src/store/transport.js';
import { World } from '../../../src/testing/index.js';
import { RestorableEngine } from '../../support/restorable-engine.js';
import { restoreKinds } from '../../support/rig/restore.js';
import { useVirtualClock } from '../../support/virtual-clock.js';
import { declare, deployed, listOf, replica, roundTripMs, schedules, stored } from './sets.js';

const tenants = Array.from({ length: 50 }, (_, i) => `tenant-${i}`);

/** Returns a function that counts the schedules that range reads have returned since. */
function downloads({ engine }: World): () => number {
  let count = 0;
  const execute = engine.execute.bind(engine);
  engine.execute = (method, request) => {
    const response = execute(method, request);
    if (method === 'get')
      count += (response as GetResult).kvs.filter(({ key }) => toText(key).startsWith(schedules)).length;
    return response;
  };
  return () => count;
}

describe('a set per tenant', () => {
  type Each = (call: (set: string) => Promise<unknown>) => Promise<unknown>;
  const styles: Record<string, Each> = {
    concurrent: (call) => Promise.all(tenants.map(call)),
    sequential: async (call) => {
      for (const set of tenants) await call(set);
    },
  };

  it.each(Object.entries(styles))('downloads each schedule about once in %s calls', async (_, each) => {
    await using world = await World.open({ trace: false });
    await (await world.client()).queue('q').schedule('maintenance', { everyMs: 3_600_000 }, '');
    await world.advance(1_000);
    const downloaded = downloads(world);

    for (const [size, value] of [
      [2, 'new'],
      [2, 'new'],
      [2, 'changed'],
      [1, 'changed'],
    ] as const) {
      const [client, before] = [await replica(world), downloaded()];
      await world.run(each((set) => declare(client, listOf(size, set, value), { set })));
      expect(downloaded() - before).toBeLessThanOrEqual(4 * tenants.length + 1);
      expect(Object.values(await stored(world))).toEqual([
        '',
        ...Array<string>(size * tenants.length).fill(value),
      ]);
    }
  });

  it('takes one round trip for all concurrent calls that change nothing', async () => {
    await using world = await World.open({ trace: false });
    const declareAll = (client: Conclave) =>
      Promise.all(tenants.map((set) => declare(client, listOf(2, set), { set })));
    await declareAll(await world.client());

    await world.run(declareAll(await replica(world)), { limitMs: roundTripMs });
  });

  it('is stored even if the calls of other tenants fail', async () => {
    await using world = await World.open();
    const client = await replica(world);
    const controller = new AbortController();
    const calls = Promise.allSettled([
      declare(client, { a: '' }, { set: 'aborted during its read', signal: controller.signal }),
      declare(client, { b: 'x'.repeat(500_000) }, { set: 'invalid' }),
      declare(client, { c: '' }, { set: 'rejected by etcd'.repeat(200_000) }),
      declare(client, { d: '' }, { set: 'good' }),
    ]);
    await world.advance(1);
    controller.abort();

    const results = await world.run(calls);

    expect(results.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected', 'fulfilled']);
    expect(await stored(world)).toEqual({ d: '' });
  });
});

// guarantees.md: schedule-set
describe('a scheduleAll call that follows another', () => {
  const list = { a: '', b: '' };
  const changes: Record<string, (other: Conclave) => Promise<unknown>> = {
    'an update': (other) => declare(other, { ...list, a: 'other' }),
    'a creation': (other) => declare(other, { ...list, c: '' }),
    'a deletion': (other) => declare(other, { a: '' }),
    'a deletion and a creation': (other) => declare(other, { a: '', c: '' }),
    'more updates than a page': async (other) => {
      await declare(other, listOf(500, 'A', 'changed'), { set: 'other' });
      await declare(other, { ...list, b: 'other' });
    },
  };

  it.each(Object.entries(changes))('undoes %s in between, also after a compaction', async (name, change) => {
    await using world = await World.open({ trace: false });
    const [client, other] = [await world.client(), await world.client()];
    if (name.includes('page')) await declare(other, listOf(500, 'A'), { set: 'other' });
    await declare(client, list);

    await change(other);
    world.compact();
    await declare(client, list);

    expect(Object.entries(await stored(world)).filter(([key]) => !key.startsWith('A'))).toEqual(
      Object.entries(list),
    );
  });

  it('does not rely on a read that started before it', async () => {
    await using world = await World.open();
    await deployed(world, list);
    const [client, other] = [await replica(world, { requestMs: 1, replyMs: 100 }), await world.client()];
    const earlier = declare(client, list);
    await world.advance(50);

    await other.queue('q').unschedule('a');
    await world.run(Promise.all([earlier, declare(client, list)]));

    expect(await stored(world)).toEqual(list);
  });

  it('sees what the earlier call wrote before it was aborted', async () => {
    for (let atMs = 1; atMs < 12 * roundTripMs; atMs += roundTripMs) {
      await using world = await World.open({ trace: false });
      await deployed(world, list);
      const client = await replica(world);
      const controller = new AbortController();
      const earlier = declare(client, { c: '' }, { signal: controller.signal }).catch(() => {});
      const later = declare(client, list);
      await world.advance(atMs);

      controller.abort();
      await world.run(Promise.all([earlier, later]));

      expect(await stored(world), `at ${atMs} ms`).toEqual(list);
    }
  });

  it('returns the stored value even if the caller has mutated an earlier result', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const call = () => queue.scheduleAll('app', [{ name: 'a', when: { everyMs: 60_000 }, value: [1] }]);
    ((await call())[0]!.value as number[]).push(2);
    const before = (await world.store.get(`${schedules}a`)).kvs;

    expect(await call()).toMatchObject([{ value: [1] }]);
    expect((await world.store.get(`${schedules}a`)).kvs).toEqual(before);
  });

  it('reads all schedules again after a second without calls', async () => {
    await using world = await World.open();
    const client = await world.client();
    await declare(client, list);
    await world.advance(1_001);
    const downloaded = downloads(world);

    await declare(client, list);

    expect(downloaded()).toBe(2);
  });
});

describe('after a restore', () => {
  useVirtualClock(50);

  it.each(restoreKinds)('that is %s, scheduleAll stores its list again', async (kind) => {
    await using etcd = new RestorableEngine(systemRuntime);
    await using client = await etcd.connect();
    await declare(client, { a: 'old' });
    await etcd.save();
    await declare(client, { a: 'new' });

    await etcd.restore(kind);
    await declare(client, { a: 'new' });

    expect(await client.queue('q').schedules()).toMatchObject([{ value: 'new' }]);
  });

  // guarantees.md: schedule-set
  it.each(['fails a read', 'happens during a slow validation'])(
    'that %s, a client without a watch stores its list again',
    async (when) => {
      let validationMs = 0;
      const schema = z.string().refine(() => sleep(systemRuntime, validationMs).then(() => true));
      const store = (client: Conclave, value: string): Promise<unknown> =>
        client
          .queue('q', { schema })
          .scheduleAll('app', [{ name: 'a', when: { everyMs: 3_600_000 }, value }]);
      await using etcd = new RestorableEngine(systemRuntime);
      await using other = await etcd.connect();
      await store(other, 'old');
      await etcd.save();
      await store(other, 'new');
      await other.close();
      await using client = await etcd.connect();
      etcd.engine.noSpace = true; // a call that fails starts no maintenance
      await expect(store(client, 'newest')).rejects.toThrow('quota');

      await etcd.restore('bumped');
      if (when.includes('slow')) validationMs = 3_000;
      else vi.spyOn(etcd.engine, 'execute').mockThrowOnce(new TransportError('unavailable', 'refused'));
      await store(client, 'new');

      expect(await client.queue('q').schedules()).toMatchObject([{ value: 'new' }]);
    },
  );
});
