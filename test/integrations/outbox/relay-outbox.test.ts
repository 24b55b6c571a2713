import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Conclave, toText } from '../../../src/index.js';
import { relayOutbox } from '../../../src/integrations/outbox/index.js';
import { Random } from '../../../src/testing/random.js';
import { checkpointKey, commit, Shop } from './shop.js';

const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i + 1);
const hang = (): Promise<never> => new Promise(() => {});
const fail = (): Promise<never> => Promise.reject(new Error('database is down'));

// guarantees.md: outbox-once
describe('exactly-once relay', () => {
  it('relays a backlog in order without delay, and a row that commits after rows with higher ids', async () => {
    await using shop = await Shop.open();
    shop.insert(...upTo(90));
    await shop.relay();
    await shop.relay(() => ({ read: fail }));
    expect(await shop.sentAfter(1)).toEqual(upTo(90));
    shop.insert(0);
    expect(await shop.sentAfter(500)).toEqual([0]);
    expect([shop.rows, shop.errors]).toEqual([[], []]);
  });

  it('delays a row whose runAt is a Temporal value', async () => {
    await using shop = await Shop.open();
    const runAt = Temporal.Instant.fromEpochMilliseconds(shop.world.wallNow() + 5_000);
    shop.rows = [{ id: 1, value: 1, options: { id: 'a', runAt } }];
    const client = await shop.relay();
    expect(await shop.sentAfter(1)).toEqual([]);
    expect(await client.queue('mails').get('a')).toMatchObject({ runAt: new Date(runAt.epochMilliseconds) });
  });

  it('removes the rows that a crashed leader enqueued, long after the queue has forgotten their jobs', async () => {
    await using shop = await Shop.open();
    const { world } = shop;
    shop.rows = [
      { id: 1, value: 1, options: null },
      { id: '2', value: 2, options: { id: 'named' } },
      { id: 3n, value: 3, options: { id: 'reused', reuseId: true } },
    ];
    world.crash(await shop.relay(() => ({ remove: hang })));
    expect(await shop.sentAfter(1)).toEqual([1, 2, 3]);
    const { kvs } = await world.store.get(checkpointKey);
    expect(JSON.parse(toText(kvs[0]!.value))).toEqual({
      v: 1,
      ids: [1, '2', { bigint: '3' }],
      digests: ['cPgU66LoJytYD7n2', 'AjTHCeiWFGI6wZMc', '0ViC3UOmaIXZ_VA_'],
    });
    await world.advance(86_400_000);
    shop.insert(0);
    await shop.relay();
    expect(await shop.sentAfter(1)).toEqual([0]);
    expect([shop.rows, shop.errors]).toEqual([[], []]);
  });

  it.each(['was paused', 'has not noticed'])(
    'ignores stale rows from a deposed leader that %s',
    async (mode) => {
      await using shop = await Shop.open();
      const { world } = shop;
      shop.insert(1, 2);
      const old = shop.read(40);
      let respond = (): void => {};
      const formerLeader = await shop.relay(() => ({
        read: () => new Promise((resolve) => (respond = () => resolve(old))),
      }));
      await shop.relay();
      if (mode === 'was paused') world.pause(formerLeader);
      else world.lagWatches(formerLeader, 2_000);
      await world.expireSession(formerLeader);
      expect(await shop.sentAfter(mode === 'was paused' ? 10_000 : 1)).toEqual([1, 2]);
      respond();
      await world.settle();
      world.mend();
      expect(await shop.sentAfter(5_000)).toEqual([]);
    },
  );

  it('does not apply a delayed request from a leader that has stopped', async () => {
    await using shop = await Shop.open();
    const fault = shop.world.delayRequest(await shop.relay(), { ...commit, ms: 2_000 });
    shop.insert(1);
    await shop.world.advance(600);
    shop.stop.abort();
    expect(await shop.sentAfter(5_000)).toEqual([]);
    expect([fault.hasFired, shop.rows.length]).toEqual([true, 1]);
  });

  it('does not apply a duplicate request, even if its sender is still the leader', async () => {
    await using shop = await Shop.open();
    shop.insert(1);
    const leader = await shop.relay();
    await shop.world.advance(499);
    const fault = shop.world.repeatRequest(leader, { ...commit, ms: 100, isSilent: true });
    shop.insert(2);
    expect(await shop.sentAfter(2)).toEqual([1, 2]);
    expect(await shop.sentAfter(10_000)).toEqual([]);
    expect([fault.hasFired, shop.rows]).toEqual([true, []]);
  });

  it.each(upTo(5))('holds under random network, process and database faults, seed %i', async (seed) => {
    await using shop = await Shop.open(seed);
    const { world } = shop;
    const random = new Random(seed);
    const below = (end: number): number => Math.floor(random.between(0, end));
    const start = (): Promise<Conclave> =>
      shop.relay((client) => {
        const travel = (): Promise<void> =>
          below(15) === 0 ? fail() : world.sleep(client, below(300), { signal: shop.stop.signal });
        const query = <T>(run: () => T): Promise<T> => travel().then(run).finally(travel);
        return {
          timeoutMs: 500,
          read: (limit) => query(() => shop.read(limit)),
          remove: (ids) => query(() => shop.remove(ids)),
        };
      });
    const relays = [await start(), await start()];
    const sent: unknown[] = [];
    for (const id of upTo(40).reverse()) {
      const victim = below(2);
      const client = relays[victim]!;
      const faults: readonly (() => unknown)[] = [
        () => world.dropRequest(client, commit),
        () => world.dropReply(client, commit),
        () => world.delayRequest(client, { ...commit, ms: below(4_000) }),
        () => world.repeatRequest(client, { ...commit, ms: below(4_000), isSilent: true }),
        () => world.partition(client, { blocks: 'replies' }),
        () => world.pause(client),
        async () => {
          world.crash(client);
          relays[victim] = await start();
        },
      ];
      await faults[below(faults.length)]!();
      shop.insert(id);
      sent.push(...(await shop.sentAfter(below(4_000))));
      world.mend();
    }
    sent.push(...(await shop.sentAfter(20_000)));
    expect(sent.toSorted((a, b) => Number(a) - Number(b))).toEqual(upTo(40));
    expect(shop.rows).toEqual([]);
  });
});

describe('the database', () => {
  it.each([
    ['read fails', { read: fail }, 'database is down'],
    ['remove fails', { remove: fail }, 'database is down'],
    ['read hangs', { read: hang }, /^WaitTimeoutError: .*"mails".*\bread\b.*\b1000\b/],
    ['remove hangs', { remove: hang }, /^WaitTimeoutError: .*"mails".*\bremove\b.*\b1000\b/],
    ['read returns no array', { read: () => ({ rows: [] }) as never }, /^TypeError: .*read.*{ id, value }/],
    ['read returns other columns', { read: () => [{ id: 1, payload: 1 }] as never }, '"payload"'],
    [
      'read returns a rounded id',
      { read: () => [{ id: 2 ** 53, value: 1 }] },
      /^TypeError: .*9007199254740992/,
    ],
    [
      'read returns a row twice',
      { read: () => [1, 1].map((id) => ({ id, value: id })) },
      /^TypeError: .*\bid\b.*\b1\b/,
    ],
  ])('is handed over to another replica if %s', async (_, broken, message) => {
    await using shop = await Shop.open();
    shop.insert(1, 2);
    await shop.relay(() => ({ ...broken, timeoutMs: 1_000 }));
    await shop.relay();
    expect(await shop.sentAfter(1_100)).toEqual([1, 2]);
    expect([shop.rows, shop.errors]).toEqual([[], [expect.stringMatching(message)]]);
  });

  it('does not flood the queue if remove removes nothing', async () => {
    await using shop = await Shop.open();
    shop.insert(1);
    await shop.relay((client) => ({ remove: (_, signal) => shop.world.sleep(client, 100, { signal }) }));
    expect(await shop.sentAfter(3_000)).toEqual([1]);
    expect(shop.errors[0]).toMatch(/^ConflictError: .*\b1\b.*\bremove\b/);
  });

  it('is only polled while the outbox is empty, with no writes to etcd', async () => {
    await using shop = await Shop.open();
    shop.insert(1);
    shop.world.crash(await shop.relay());
    await shop.relay(() => ({ remove: fail }));
    await shop.world.advance(30_000);
    const { kvs } = await shop.world.store.get(checkpointKey);
    expect(JSON.parse(toText(kvs[0]!.value))).toMatchObject({ ids: [] });
    const { revision } = shop.world;
    await shop.world.advance(10_000);
    expect([shop.world.revision, shop.errors]).toEqual([revision, []]);
  });
});

// guarantees.md: outbox-keeps-row
describe('rows that the queue rejects', () => {
  it('are reported once, do not block other rows, and are relayed once corrected', async () => {
    await using shop = await Shop.open();
    shop.rows = [
      ...upTo(50).map((id) => ({ id, value: 'no number' })),
      { id: 51, value: 51, options: { priority: 10 } },
      { id: 52, value: 52, options: { id: 'a', replace: true } as never },
    ];
    shop.insert(53);
    await shop.relay((client) => ({ queue: client.queue('mails', { schema: z.number() }) }));
    expect(await shop.sentAfter(2_000)).toEqual([53]);
    shop.rows[0] = { id: 1, value: 1 };
    expect(await shop.sentAfter(500)).toEqual([1]);
    expect([shop.rows.length, shop.errors.length]).toEqual([51, 52]);
    expect(shop.errors[50]).toMatch(/\b51\b.*priority/);
  });

  it('are read only up to a limit', async () => {
    await using shop = await Shop.open();
    shop.rows = upTo(1_100).map((id) => ({ id, value: undefined }));
    await shop.relay();
    await shop.world.advance(13_000);
    expect(shop.errors.at(-1)).toMatch(/^ConflictError: .*\b1040\b/);
  });

  it('wait while the queue is full, even if another producer has just filled it', async () => {
    await using shop = await Shop.open();
    const { world } = shop;
    shop.insert(1);
    const leader = await shop.relay(undefined, { maxSize: 2 });
    world.delayRequest(leader, { ...commit, ms: 100, isSilent: true });
    shop.insert(2, 3, 4);
    await world.advance(550);
    await (await world.client()).queue('mails', { maxSize: 2 }).enqueue('other');
    for (const sent of [[1, 'other'], [2, 3], [4]]) expect(await shop.sentAfter(1_000)).toEqual(sent);
  });

  it('wait while etcd is over quota', async () => {
    await using shop = await Shop.open();
    await shop.relay();
    shop.world.engine.noSpace = true;
    shop.insert(1);
    await shop.world.advance(5_000);
    expect(shop.rows).toHaveLength(1);
    shop.world.mend();
    expect(await shop.sentAfter(20_000)).toEqual([1]);
  });
});

describe('relayOutbox', () => {
  it('does not leak the async context of one callback into the next', async () => {
    await using shop = await Shop.open();
    const storage = new AsyncLocalStorage<string>();
    const seen = new Set<string | undefined>();
    const enter = (): void => {
      seen.add(storage.getStore());
      storage.enterWith('leaked');
    };
    shop.rows = [{ id: 1, value: undefined }];
    shop.insert(2);
    await shop.relay(() => ({
      read: (limit) => (enter(), shop.read(limit)),
      remove: (ids) => {
        enter();
        shop.remove(ids);
      },
      onError: enter,
    }));
    await shop.world.advance(2_000);
    storage.disable();
    expect([...seen]).toEqual([undefined]);
  });

  it('relays rows with one job id in full batches', async () => {
    await using shop = await Shop.open();
    shop.rows = upTo(80).map((id) => ({ id, value: id, options: { id: 'same' } }));
    await shop.relay();
    expect(await shop.sentAfter(1)).toEqual([1]);
    const { kvs } = await shop.world.store.get(checkpointKey);
    expect([shop.rows, kvs[0]?.version]).toEqual([[], 3n]); // the third write empties the checkpoint
  });

  it('splits large rows, many groups and duplicate job ids into valid transactions', async () => {
    await using shop = await Shop.open();
    shop.rows = [
      ...upTo(40).map((id) => ({ id, value: id, options: { group: `g${id}`, priority: id % 10 } })),
      ...[41, 42].map((id) => ({ id, value: 'x'.repeat(850_000) })),
      ...[43, 44].map((id) => ({ id, value: id, options: { id: 'same' } })),
    ];
    await shop.relay();
    expect(await shop.sentAfter(1_000)).toHaveLength(43);
    expect([shop.rows, shop.errors]).toEqual([[], []]);
  });

  it.each([
    ['{"v":2}', /^ConflictError: .*\b2\b/],
    ['hello', `^ConflictError: .*${checkpointKey}`],
  ])('relays nothing if the stored checkpoint is %s', async (value, message) => {
    await using shop = await Shop.open();
    await shop.world.store.put(checkpointKey, value);
    shop.insert(1);
    await shop.relay();
    expect(await shop.sentAfter(1)).toEqual([]);
    expect(shop.errors).toEqual([expect.stringMatching(message)]);
  });

  it('without onError, survives a lost response and rejects with any other error', async () => {
    await using shop = await Shop.open();
    const { world, read, remove } = shop;
    const client = await world.client();
    const queue = client.queue('mails');
    const fault = world.dropReply(client, commit);
    shop.insert(1);
    const relaying = relayOutbox({ name: 'mails', queue, read, remove });
    expect([await shop.sentAfter(2_000), fault.hasFired]).toEqual([[1], true]);
    shop.rows.push({ id: 2, value: undefined });
    await expect(world.run(relaying)).rejects.toThrow(/\brow 2\b/);
    await expect(relayOutbox({ name: 'mails', queue, read: fail, remove })).rejects.toThrow(
      'database is down',
    );
  });

  it('stops immediately on its signal or on close, and aborts a hanging read', async () => {
    await using shop = await Shop.open();
    const client = await shop.world.client();
    const signals: AbortSignal[] = [];
    const read = (_: number, signal: AbortSignal): Promise<never> => new Promise(() => signals.push(signal));
    const options = { name: 'mails', queue: client.queue('mails'), read, remove: fail };
    const stopped = relayOutbox({ ...options, signal: shop.stop.signal });
    const closed = relayOutbox({ ...options, name: 'other' }).catch((error: unknown) => error);
    await shop.world.settle();
    shop.stop.abort();
    await stopped;
    await client.close();
    expect(await closed).toMatchObject({ code: 'CLOSED' });
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true]);
  });

  it.each(
    Object.entries({
      queue: 'mails',
      read: 1,
      remove: undefined,
      onError: 1,
      name: '',
      pollMs: 0,
      timeoutMs: '5',
      signal: {},
      poll: 1,
    }),
  )('rejects an invalid %s before any I/O', async (option, value) => {
    await using shop = await Shop.open();
    const client = await shop.world.client();
    const options = { queue: client.queue('mails'), read: fail, remove: fail, [option]: value };
    await expect(relayOutbox(options)).rejects.toThrow(option);
    expect(shop.world.calls(client)).toEqual([]);
  });
});

it('rejects a second relay with the same name while the first is running', async () => {
  await using shop = await Shop.open();
  const table = {
    name: 'mails',
    queue: (await shop.world.client()).queue('mails'),
    read: () => [],
    remove: () => {},
  };
  for (let round = 0; round < 2; round++) {
    const stop = new AbortController();
    const { signal } = stop;
    const relays = [relayOutbox({ ...table, signal }), relayOutbox({ ...table, signal, name: 'invoices' })];
    await expect(relayOutbox(table)).rejects.toMatchObject({ code: 'CONFLICT' });
    stop.abort();
    await shop.world.run(Promise.all(relays));
  }
});
