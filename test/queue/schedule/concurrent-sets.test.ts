import { describe, expect, it } from 'vitest';
import { type Conclave, get, prefix, toText } from '../../../src/index.js';
import type { Op } from '../../../src/store/model/operations.js';
import { depthOf } from '../../../src/store/request/txn-limit.js';
import { World } from '../../../src/testing/index.js';
import {
  countIn,
  createsTurn,
  declare,
  deployed,
  does,
  type List,
  listOf,
  replica,
  roundTripMs,
  schedules,
  sentBy,
  stored,
  turns,
} from './sets.js';

const older: List = { cleanup: 'old', invoices: 'old', report: 'old' };
const newer: List = { cleanup: 'new', report: 'new', 'send-invoices': 'new' };

/** Returns what was stored at each revision since `from`. */
function history(world: World, from: bigint): Promise<List[]> {
  const length = Number(world.revision - from) + 1;
  return Promise.all(Array.from({ length }, (_, i) => stored(world, from + BigInt(i))));
}

const lacksInvoices = (list: List): boolean => !('invoices' in list || 'send-invoices' in list);

/** Crashes a replica that has stored the first batch of a list. @returns the list */
async function crashMidway(world: World): Promise<List> {
  const client = await replica(world);
  const list = listOf(150, 's');
  world.dropRequest(client, { method: 'txn', where: does('put', schedules), nth: 2, isSilent: true });
  declare(client, list).catch(() => {});
  await world.advance(20 * roundTripMs);
  world.crash(client);
  expect(Object.keys(await stored(world))).toHaveLength(120);
  return list;
}

describe('concurrent scheduleAll calls', () => {
  // guarantees.md: schedule-set
  it('each store their list, and leave one of the lists', async () => {
    const lists = [older, newer, { ...newer, cleanup: 'newest' }];
    for (let seed = 1; seed <= 30; seed++) {
      await using world = await World.open({ seed, trace: false });
      const start = await deployed(world, [older, newer, { ...older, ...newer }][seed % 3]!);

      const calls = lists.map(async (list) =>
        declare(await replica(world, { requestMs: [1, 9], replyMs: [1, 9] }), list),
      );
      await world.run(Promise.all(calls));

      const states = await history(world, start);
      expect(lists, `seed ${seed}`).toContainEqual(states.at(-1));
      expect(states, `seed ${seed}`).toEqual(expect.arrayContaining(lists));
      expect(states.filter(lacksInvoices), `seed ${seed}`).toEqual([]);
    }
  });

  it('do not both delete if the first finishes between the read and the turn of the second', async () => {
    await using world = await World.open();
    const [first, second] = [await replica(world), await replica(world)];
    const start = await deployed(world, { invoices: '', 'send-invoices': '' });
    world.delayRequest(second, { method: 'txn', where: does('put', turns), ms: 500, isSilent: true });

    await world.run(
      Promise.all([declare(first, { invoices: '' }), declare(second, { 'send-invoices': '' })]),
    );

    expect((await history(world, start)).filter(lacksInvoices)).toEqual([]);
    expect(await stored(world)).toEqual({ 'send-invoices': '' });
  });

  it('need no time to pass, and leave no turn', async () => {
    await using world = await World.open();
    const clients = await Promise.all([1, 2, 3].map(() => world.client()));

    await Promise.all(clients.map((client, i) => declare(client, i === 1 ? newer : older)));

    await world.settle();
    expect(await stored(world)).toEqual(newer);
    expect((await world.store.get(prefix(turns))).count).toBe(0);
  });

  it('for two sets with the same names leave all of them in one set', async () => {
    await using world = await World.open({ trace: false });
    const [first, second] = [await replica(world), await replica(world)];
    const list = listOf(20, 's');

    await world.run(Promise.all([declare(first, list), declare(second, list, { set: 'renamed' })]));

    const sets = (await world.run(first.queue('q').schedules())).map(({ set }) => set);
    expect(sets).toEqual(Array(20).fill('renamed'));
  });

  it('for many sets take turns in order, without competing', async () => {
    await using world = await World.open({ trace: false });
    const clients = await Promise.all(Array.from({ length: 20 }, () => replica(world)));

    await world.run(
      Promise.all(clients.map((client, i) => declare(client, listOf(1, `${i}`), { set: `${i}` }))),
    );

    expect(Object.keys(await stored(world))).toHaveLength(20);
    expect(sentBy(world, clients).filter(createsTurn)).toHaveLength(20);
  });

  it.each([
    ['more schedules than a page', 510, 'x'],
    ['more bytes than a request', 6, 'x'.repeat(390_000)],
  ])('write each schedule once, with a low --max-txn-ops and %s', async (_, count, value) => {
    await using world = await World.open({ trace: false });
    world.engine.maxTxnOps = 16;
    const clients = [await replica(world), await replica(world)];
    const lists = [listOf(count, 'a', value), listOf(count, 'b', value)];

    await world.run(Promise.all(clients.map((client, i) => declare(client, lists[i]!))));

    expect(await stored(world)).toEqual(lists[1]);
    const sent = sentBy(world, clients);
    const accepted = sent.filter((op) => depthOf(op) <= world.engine.maxTxnOps);
    expect([countIn(accepted, 'put'), countIn(accepted, 'remove')]).toEqual([2 * count, count]);
    const creations = sent.filter(createsTurn);
    expect(creations, 'neither call loses its turn').toHaveLength(2);
  });

  it('finish even if each write is so slow that its caller appears stalled', async () => {
    await using world = await World.open({ trace: false });
    const lists = ['a', 'b', 'c', 'd'].map((value) => ({ s: value }));

    const calls = lists.map(async (list) => {
      const client = await replica(world);
      const slow = { method: 'txn', where: does('put', schedules), ms: 4_500, isSilent: true } as const;
      for (let nth = 1; nth <= 20; nth++) world.delayRequest(client, { ...slow, nth });
      return declare(client, list);
    });
    await world.run(Promise.all(calls));

    expect(lists).toContainEqual(await stored(world));
  });

  it('do not repeat or hold up occurrences that fire in the meantime', async () => {
    await using world = await World.open({ trace: false });
    const near = await world.client();
    const everyMs = 1_000;
    const kept = listOf(10, 'kept');
    await declare(near, { ...kept, ...listOf(10, 'gone') }, { everyMs });
    const lists = ['a', 'b'].map((value) => listOf(10, 'kept', value));
    const far = { requestMs: 90, replyMs: 90 };

    await world.run(
      Promise.all(lists.map(async (list) => declare(await replica(world, far), list, { everyMs }))),
    );

    await world.advance(everyMs - (world.now() % everyMs) + 1);
    expect(await stored(world)).toEqual(lists[1]);
    const { count } = await world.store.get(prefix('conclave/queue/q/job/kept'), { countOnly: true });
    expect(count).toBe(10 * Math.floor(world.now() / everyMs));
  });
});

describe('a scheduleAll call that is interrupted at any point', () => {
  type Interrupt = (world: World, client: Conclave, abort: () => void) => unknown;
  const interruptions: Record<string, Interrupt> = {
    'a crash': (world, client) => world.crash(client),
    'an abort': (_world, _client, abort) => abort(),
    close: (_world, client) => void client.close(),
    'a shutdown': (_world, client) => void client.shutdown(),
    'a session loss': (world, client) => world.expireSession(client).catch(() => {}), // it may have none yet
    'a pause': (world, client) => world.pause(client),
  };

  // guarantees.md: schedule-set
  it.each(Object.entries(interruptions))(
    'loses no schedule and blocks no other call after %s',
    async (_, interrupt) => {
      for (let atMs = 2, isDone = false; !isDone; atMs += roundTripMs / 2) {
        await using world = await World.open({ trace: false });
        const start = await deployed(world, older);
        const [client, rival] = [await replica(world), await replica(world)];
        const controller = new AbortController();
        const call = Promise.allSettled([declare(client, newer, { signal: controller.signal })]);
        void call.then(() => (isDone = true));
        await world.advance(atMs);
        const wasDone: boolean = isDone;

        await interrupt(world, client, () => controller.abort());
        const rivalList = { ...older, report: 'rival' };
        await world.run(declare(rival, rivalList), { limitMs: 2_000 + 50 * roundTripMs });
        world.mend();
        await world.advance(1_000);

        const states = await history(world, start);
        expect(states.filter(lacksInvoices), `at ${atMs} ms`).toEqual([]);
        expect([rivalList, newer], `at ${atMs} ms`).toContainEqual(states.at(-1));
        isDone = wasDone;
      }
    },
  );

  it.each(['dropRequest', 'dropReply', 'delayRequest', 'repeatRequest'] as const)(
    'succeeds after %s, and a late request changes nothing',
    async (kind) => {
      for (let nth = 1, hasFired = true; hasFired; nth++) {
        await using world = await World.open({ trace: false });
        await deployed(world, older);
        const [client, rival] = [await replica(world), await replica(world)];
        const inject: World['repeatRequest'] = world[kind].bind(world);
        const fault = inject(client, { nth, ms: 10_000 });

        await world.run(declare(client, newer));
        ({ hasFired } = fault);
        fault.cancel();
        expect(await stored(world), `request ${nth}`).toEqual(newer);
        await world.run(declare(rival, older));
        await world.advance(11_000);

        expect(await stored(world), `request ${nth}`).toEqual(older);
        expect((await world.store.get(prefix(turns))).count, `request ${nth}`).toBe(0);
      }
    },
  );

  it.each([
    ['put', 'send-invoices'],
    ['remove', 'invoices'],
  ] as const)('cannot %s %s after another call has taken over', async (kind, name) => {
    await using world = await World.open();
    const list = { invoices: '' };
    await deployed(world, list);
    const [client, rival] = [await replica(world), await replica(world)];
    world.delayRequest(client, {
      method: 'txn',
      where: does(kind, schedules + name),
      ms: 4_000,
      isSilent: true,
    });
    declare(client, { 'send-invoices': '' }).catch(() => {});
    await world.advance(300);
    world.crash(client);

    await world.run(declare(rival, { ...list, other: '' }));
    await world.advance(4_000);

    expect(await stored(world)).toEqual({ ...list, other: '' });
  });

  it('appears stalled after 2 s, or after 4 s to a call that is waiting for the second time', async () => {
    await using world = await World.open();
    const rival = await replica(world);
    const list = await crashMidway(world);
    await world.store.put(`${turns}stalled`, '');
    const start = world.now();

    await world.run(declare(rival, list));

    expect(Math.floor((world.now() - start) / 1_000)).toBe(2 + 4);
  });

  it('is finished by a call that has the same list', async () => {
    await using world = await World.open();
    const rival = await replica(world);
    const list = await crashMidway(world);

    await world.run(declare(rival, list), { limitMs: 2_000 + 50 * roundTripMs });

    expect(await stored(world)).toEqual(list);
  });
});

describe('scheduleAll beside other writers', () => {
  it('keeps a schedule that leaves the set just before its deletion', async () => {
    await using world = await World.open();
    await deployed(world, { a: '' });
    const [client, other] = [await replica(world), await world.client()];
    world.delayRequest(client, { method: 'txn', where: does('remove', schedules), ms: 500, isSilent: true });
    const call = declare(client, {});
    await world.advance(300);

    await other.queue('q').schedule('a', { everyMs: 3_600_000 }, 'adopted');
    await world.run(call);

    expect(await stored(world)).toEqual({ a: 'adopted' });
  });

  it('resolves only after a read has found the whole list', async () => {
    await using world = await World.open();
    const [client, other] = [await replica(world), await world.client()];
    await deployed(world, { a: '' });
    world.delayRequest(client, {
      method: 'txn',
      where: does('put', `${schedules}b`),
      ms: 500,
      isSilent: true,
    });
    const call = declare(client, { a: '', b: '' });
    await world.advance(300);

    expect(await other.queue('q').unschedule('a')).toBe(true);
    await world.run(call);

    expect(await stored(world)).toEqual({ a: '', b: '' });
  });

  it.each(['kept', 'compacted'])('reads all pages at one revision, which is %s', async (fate) => {
    await using world = await World.open({ trace: false });
    const list = listOf(501, 's');
    await deployed(world, { ...list, 's-1500': 'other' });
    const [client, other] = [await replica(world), (await world.client()).queue('q')];
    const call = declare(client, list);
    await world.advance(roundTripMs - 1);

    await other.unschedule('s-1000');
    await other.schedule('s-1500', { everyMs: 3_600_000 }, 's');
    const [kv] = (await world.store.get(`${schedules}s-1500`)).kvs;
    await world.store.put(kv!.key, toText(kv!.value).replace('{', '{"set":"app",'));
    if (fate === 'compacted') world.compact();
    await world.run(call);

    expect(await stored(world)).toEqual(list);
  });

  it('still deletes while etcd is over quota', async () => {
    await using world = await World.open();
    await deployed(world, older);
    const client = await world.client();
    world.engine.noSpace = true;

    await world.run(declare(client, { cleanup: 'old' }));
    await expect(world.run(declare(client, newer))).rejects.toThrow('quota');

    expect(await stored(world)).toEqual({ cleanup: 'old' });
    world.engine.noSpace = false;
  });

  const withoutReceipt = {
    method: 'txn',
    where: (op: Op) => does('remove', schedules)(op) && !does('put', '')(op),
  } as const;

  it.each(['dropRequest', 'dropReply'] as const)('still deletes over quota after %s', async (kind) => {
    await using world = await World.open();
    await deployed(world, older);
    const client = await replica(world);
    world.engine.noSpace = true;
    const fault = world[kind](client, withoutReceipt);

    await world.run(declare(client, { cleanup: 'old' }));

    expect([await stored(world), fault.hasFired]).toEqual([{ cleanup: 'old' }, true]);
    world.engine.noSpace = false;
  });

  it('reports an unknown outcome over quota if an outage follows a lost response', async () => {
    await using world = await World.open();
    await deployed(world, older);
    const client = await replica(world);
    world.engine.noSpace = true;
    const fault = world.dropReply(client, withoutReceipt);
    const failure = declare(client, { cleanup: 'old' }).catch((error: unknown) => error);
    while (!fault.hasFired) await world.advance(1);
    await world.advance(roundTripMs + 1);

    world.partition(client);

    expect(await world.run(failure)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    world.engine.noSpace = false;
    world.mend();
  });
});

describe('200 replicas that call scheduleAll', () => {
  const fleet = (world: World): Promise<Conclave[]> =>
    Promise.all(Array.from({ length: 200 }, () => replica(world, { requestMs: [1, 9], replyMs: [1, 9] })));
  /** Returns the requests that a client sends until its call resolves, which is before it starts maintenance. */
  const requestsOf = async (world: World, client: Conclave, list: List): Promise<number> => {
    await declare(client, list);
    return world.calls(client).filter(({ at }) => at < world.now()).length;
  };

  // guarantees.md: schedule-set
  it('with the stored list send one read each, and open no session for it', async () => {
    await using world = await World.open({ trace: false });
    await deployed(world, older);
    const clients = await fleet(world);

    const counts = await world.run(Promise.all(clients.map((client) => requestsOf(world, client, older))));

    expect(counts).toEqual(Array(200).fill(1));
    expect(world.calls(clients[0]!)[0]?.request).toMatchObject({ range: get(prefix(schedules)).range });
  });

  // A waiter learns that its list is stored from a read after the turn has ended. The next turn needs three requests
  // to write. With latencies that differ ninefold, that can be faster, and the waiter has to store its list again. All
  // such waiters share one further turn. In 24 seeds, that happened in a third, to at most 18 replicas.
  it.each([
    ['one new list write it once', [newer], { maxTurns: 1, maxBusyCalls: 1 }],
    ['two new lists need at most one further turn', [older, newer], { maxTurns: 3, maxBusyCalls: 20 }],
  ])('with %s', async (_, lists, { maxTurns, maxBusyCalls }) => {
    await using world = await World.open({ trace: false });
    const clients = await fleet(world);

    const counts = await world.run(
      Promise.all(clients.map((client, i) => requestsOf(world, client, lists[i % lists.length]!))),
    );

    const sent = sentBy(world, clients);
    const { length } = sent.filter(does('remove', turns));
    expect(length).toBeLessThanOrEqual(maxTurns);
    expect([countIn(sent, 'put'), countIn(sent, 'remove')]).toEqual([3 * length, length - 1]);
    // A call that only waits sends nine requests. The others wrote, or waited a second time.
    expect(counts.toSorted((a, b) => a - b).at(-1 - maxBusyCalls)).toBe(9);
  });
});
