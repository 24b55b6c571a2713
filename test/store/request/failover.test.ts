import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { memberProbe, put } from '../../../src/store/model/operations.js';
import { type Sent, World } from '../../../src/testing/index.js';

/** A client with an open session, and the record of what it sends from now on. */
async function open(world: World): Promise<{ client: Conclave; sent: () => readonly Sent[] }> {
  const client = await world.client();
  await (await client.mutex('warm-up').acquire()).release();
  const from = world.calls(client).length;
  return { client, sent: () => world.calls(client).slice(from) };
}

const isProbe = ({ request }: Sent): boolean => request === memberProbe;

/** Returns the virtual time that `work` needs from now on. */
async function timed(world: World, work: Promise<unknown>): Promise<number> {
  const startedAt = world.now();
  await world.run(work);
  return world.now() - startedAt;
}

/** Each entry prepares a call, and returns a function that makes it. */
const calls: Record<string, (client: Conclave) => Promise<() => Promise<unknown>>> = {
  acquire: (client) => Promise.resolve(() => client.mutex('m').acquire()),
  release: async (client) => {
    const hold = await client.mutex('m').acquire();
    return () => hold.release();
  },
  campaign: (client) => Promise.resolve(() => client.election('e').campaign('a')),
  proclaim: async (client) => {
    const leadership = await client.election('e').campaign('a');
    return () => leadership.proclaim('b');
  },
  enqueue: async (client) => {
    await client.queue('q').enqueue('first');
    return () => client.queue('q').enqueue('second');
  },
  ack: async (client) => {
    await client.queue('q').enqueue('job');
    const delivery = await client.queue('q').receive();
    return () => delivery.ack();
  },
};

describe.each(Object.entries(calls))('%s', (_, prepare) => {
  // guarantees.md: etcd-leader-change
  it('finishes on the same member within 1 s of the election if the former leader lost its requests', async () => {
    await using world = await World.open();
    world.allowKeys('conclave/');
    const { client } = await open(world);
    const call = await prepare(client);
    await world.advance(100);
    const { endpoint } = client.store;
    const losses = Array.from({ length: 5 }, () => world.dropRequest(client, { isSilent: true }));
    const finished = call();
    await world.advance(1_200);
    for (const loss of losses) loss.cancel();

    world.leaderChange();

    expect(await timed(world, finished)).toBeLessThan(1_000);
    expect(client.store.endpoint).toBe(endpoint);
  });

  // guarantees.md: etcd-leader-change
  it('finishes on another member within 1.5 s if its member hangs', async () => {
    await using world = await World.open();
    world.allowKeys('conclave/');
    const { client } = await open(world);
    const call = await prepare(client);

    world.silence(client.store.endpoint);

    expect(await timed(world, call())).toBeLessThan(1_500);
  });
});

describe('a new Raft term', () => {
  it('also abandons a fence that was sent during the election', async () => {
    await using world = await World.open();
    const { client } = await open(world);
    world.dropRequest(client, { method: 'txn' });
    const fence = world.dropRequest(client, { method: 'txn', isSilent: true });
    const acquired = client.mutex('m').acquire();
    await world.advance(1_200);
    expect(fence.hasFired).toBe(true);

    world.leaderChange();

    expect(await timed(world, acquired)).toBeLessThan(1_000);
  });

  it('does not duplicate a job whose abandoned request is applied after all', async () => {
    await using world = await World.open();
    world.allowKeys('conclave/');
    const { client } = await open(world);
    const queue = client.queue('q');
    await queue.enqueue('first');
    world.delayRequest(client, { method: 'txn', isSilent: true, ms: 2_000 });
    const enqueued = queue.enqueue('second');
    world.leaderChange();

    expect(await timed(world, enqueued)).toBeLessThan(1_000);
    await world.advance(3_000);

    expect((await queue.inspect()).ready).toBe(2);
  });

  it('does not let a renewal that the former leader holds up delay a grant', async () => {
    await using world = await World.open();
    const { client } = await open(world);
    world.delayReply(client, { method: 'keepAlive', ms: 7_000 });
    await world.advance(5_100);

    world.leaderChange();

    expect(await timed(world, client.mutex('m').acquire())).toBeLessThan(100);
  });
});

describe("the application's own writes", () => {
  it('are neither resent nor aborted when the client leaves their member after an election', async () => {
    await using world = await World.open();
    const { client, sent } = await open(world);
    const hold = await client.mutex('held').acquire();
    const { store } = client;
    const { endpoint } = store;
    const from = sent().length;
    // The requests are applied immediately. Only the responses are late.
    world.partition(client, { endpoint, blocks: 'replies' });
    const writes = [store.put('a', ''), store.txn({ then: [put('b', '')] }), hold.commit([put('c', '')])];
    await world.settle();
    const requests = sent().slice(from);
    const acquired = client.mutex('m').acquire();
    world.leaderChange();

    await world.run(acquired);
    world.heal(client);

    await world.run(Promise.all(writes));
    expect(requests).toHaveLength(3);
    const { kvs } = await world.store.get({ key: Buffer.from('a'), end: Buffer.from('c\0') });
    expect(kvs.map(({ version }) => version)).toEqual([1n, 1n, 1n]);
  });
});

describe('a waiter whose member hangs', () => {
  // guarantees.md: etcd-leader-change
  it.each([0, 10, 500, 1_010, 1_500, 1_990])(
    'gets the released lock within 3 s, %i ms into the heartbeat',
    async (phaseMs) => {
      await using world = await World.open();
      const hold = await (await world.client()).mutex('m').acquire();
      const { client } = await open(world);
      world.latency(client, { requestMs: 1, replyMs: 1 });
      const acquired = client.mutex('m').acquire();
      await world.advance(2_000 + phaseMs);

      world.partition(client, { endpoint: client.store.endpoint });
      await hold.release();

      expect(await timed(world, acquired)).toBeLessThan(3_000);
    },
  );
});

describe('probes', () => {
  it('are not sent by a client that holds, waits or gets its responses in time', async () => {
    await using world = await World.open();
    const { client, sent } = await open(world);
    await (await world.client()).mutex('taken').acquire();
    const waiting = client.mutex('taken').acquire({ timeoutMs: 60_000 });
    world.latency(client, { requestMs: 50, replyMs: 50 });
    for (let i = 0; i < 20; i++) await world.run(client.mutex('m').run(() => {}));

    await expect(world.run(waiting, { limitMs: 120_000 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });

    expect(sent().filter(isProbe)).toEqual([]);
  });

  it('leave a slow write alone, cost at most four requests per second, and stop afterward', async () => {
    await using world = await World.open();
    const { client, sent } = await open(world);
    const { endpoint } = client.store;
    world.delayReply(client, { method: 'txn', ms: 3_000 });

    await world.run(client.mutex('m').acquire());
    await world.advance(5_000);

    const requests = sent().filter(({ method }) => method === 'txn');
    expect(requests.filter((each) => !isProbe(each))).toHaveLength(1);
    expect(requests.filter(isProbe).length).toBeLessThanOrEqual(12);
    expect(new Set(requests.map((each) => each.endpoint))).toEqual(new Set([endpoint]));
  });

  it('do not make a client leave its member if all members are equally slow', async () => {
    await using world = await World.open();
    const { client } = await open(world);
    const { endpoint } = client.store;
    world.latency(client, { requestMs: 600, replyMs: 600 });

    expect(await timed(world, client.mutex('m').acquire())).toBe(1_200);

    expect(client.store.endpoint).toBe(endpoint);
  });
});
