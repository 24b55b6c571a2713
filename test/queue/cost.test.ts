import { describe, expect, it } from 'vitest';
import { type Conclave, type EnqueueOptions, type Op, txn } from '../../src/index.js';
import { QueueLayout } from '../../src/queue/model/keys.js';
import { Search } from '../../src/queue/model/search.js';
import { depthOf } from '../../src/store/request/txn-limit.js';
import { World } from '../../src/testing/index.js';
import { assertsFormat1, byFormat, isFormat2 } from '../support/queue-format.js';
import { candidatesIn, isClaim, isSettlement } from './requests.js';

/** Counts the requests that `work` makes, the commits among them and the keys that etcd scans. */
async function cost(
  world: World,
  client: Conclave,
  work: () => Promise<unknown>,
): Promise<{ requests: number; commits: number; walked: number }> {
  const before = world.calls(client).length;
  const revision = world.revision;
  const walked = world.engine.keysWalked;
  await work();
  return {
    requests: world.calls(client).length - before,
    commits: Number(world.revision - revision),
    walked: world.engine.keysWalked - walked,
  };
}

/** Returns a client whose session is open and whose queue maintenance has started. */
async function ready(world: World): Promise<Conclave> {
  const client = await world.client({ sessionTtlMs: 600_000 });
  const queue = client.queue('q');
  await queue.enqueue('first');
  await (await queue.receive()).ack();
  await world.settle();
  return client;
}

/** Measures the virtual time that `processes` need to complete `jobs`, with 2 ms per round trip. */
async function timeToProcess(jobs: number, processes: number, concurrency: number): Promise<number> {
  await using world = await World.open({ trace: false });
  const clients = await Promise.all(Array.from({ length: processes }, () => world.client()));
  await clients[0]!.queue('q').enqueueAll(Array.from({ length: jobs }, (_, value) => ({ value })));
  for (const client of clients) world.latency(client, { requestMs: 1, replyMs: 1 });
  const stop = new AbortController();
  let left = jobs;
  const handler = (): void => {
    if (--left === 0) stop.abort();
  };
  const startedAt = world.now();
  const options = { concurrency, signal: stop.signal };
  await world.run(Promise.all(clients.map((client) => client.queue('q').work(handler, options))));
  return world.now() - startedAt;
}

describe('the cost of queue operations', () => {
  it('concurrent enqueues share one round trip', async () => {
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const queue = client.queue('q');

    const one = await cost(world, client, () => queue.enqueue('x'));
    const many = await cost(world, client, () =>
      Promise.all(Array.from({ length: 30 }, (_, i) => queue.enqueue(i))),
    );

    expect(one).toMatchObject({ requests: 1, commits: 1 });
    expect(many).toMatchObject({ requests: 1, commits: 1 });
  });

  it('an enqueue takes at most two round trips when other producers add to the same backlog', async () => {
    await using world = await World.open({ trace: false });
    const [client, other] = [await ready(world), await world.client()];
    const requests: number[] = [];

    for (let i = 0; i < 20; i++) {
      await other.queue('q').enqueue('x');
      requests.push((await cost(world, client, () => client.queue('q').enqueue('x'))).requests);
    }

    expect(Math.max(...requests)).toBe(byFormat(2, 1));
    const queue = client.queue('q');
    for (let i = 0; i < 40; i++) await (await queue.receive()).ack();
  });

  it('a job takes four requests from enqueue to ack, or 0.3 in a batch of fifty', async () => {
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const queue = client.queue('q');
    await queue.enqueue('x');
    await (await queue.receive()).ack();

    const one = await cost(world, client, async () => {
      await queue.enqueue('x');
      await (await queue.receive()).ack();
    });
    const fifty = await cost(world, client, async () => {
      await queue.enqueueAll(Array.from({ length: 50 }, (_, value) => ({ value })));
      const deliveries = await Promise.all(Array.from({ length: 50 }, () => queue.receive()));
      await Promise.all(deliveries.map((delivery) => delivery.ack()));
    });

    expect(one.requests).toBeLessThanOrEqual(4);
    expect(fifty.requests / 50).toBeLessThanOrEqual(0.3);
  });

  it('a worker that processes jobs sequentially sends one request per job', async () => {
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const queue = client.queue('q');
    await queue.enqueueAll(Array.from({ length: 100 }, (_, value) => ({ value })));
    const stop = new AbortController();
    let done = 0;

    const { requests } = await cost(world, client, () =>
      queue.work(
        () => {
          if (++done === 100) stop.abort();
        },
        { signal: stop.signal },
      ),
    );

    expect(requests).toBeLessThanOrEqual(110);
  });

  it('four processes finish a backlog in less than two thirds of the time that one needs', async () => {
    const [one, four] = [await timeToProcess(600, 1, 16), await timeToProcess(600, 4, 16)];
    expect(four / one).toBeLessThan(2 / 3);
  });

  it.each([1, 4])(
    '%i processes with concurrency 50 need at most two round trips per 50 jobs',
    async (processes) => {
      const setupMs = 20;
      expect(await timeToProcess(1_000, processes, 50)).toBeLessThanOrEqual(setupMs + (1_000 / 50) * 2 * 2);
    },
  );

  it("a claim with permits, spares and ten priorities stays within etcd's limit on operations", async () => {
    await using world = await World.open({ trace: false });
    const clients = await Promise.all(Array.from({ length: 5 }, () => world.client()));
    const jobs = Array.from({ length: 900 }, (_, value) => ({ value, priority: value < 10 ? value : 0 }));
    await clients[0]!.queue('q').enqueueAll(jobs);
    const stop = new AbortController();
    let left = jobs.length;
    const handler = (): void => {
      if (--left === 0) stop.abort();
    };

    const workers = clients.map((client, i) => {
      world.latency(client, { requestMs: 1 + i / 2, replyMs: 1 + i / 2 });
      return client.queue('q', { maxRunning: 200 }).work(handler, { concurrency: 40, signal: stop.signal });
    });
    await world.run(Promise.all(workers));

    const requests = clients.flatMap((client) => world.calls(client));
    const deepest = Math.max(...requests.map((call) => (call.method === 'txn' ? depthOf(call.request) : 0)));
    const candidates = requests.map((call) => call.method === 'txn' && candidatesIn(call.request));
    if (!isFormat2()) expect(candidates).toContain(16 + 24);
    expect(deepest).toBeLessThanOrEqual(128);
  });

  it('concurrent receives share two round trips, and an ack takes one', async () => {
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const queue = client.queue('q');
    await queue.enqueueAll(Array.from({ length: 17 }, (_, value) => ({ value })));
    await (await queue.receive()).ack();

    let deliveries: Awaited<ReturnType<typeof queue.receive>>[] = [];
    const many = await cost(world, client, async () => {
      deliveries = await Promise.all(Array.from({ length: 16 }, () => queue.receive()));
    });
    const ack = await cost(world, client, async () => deliveries[0]?.ack());
    for (const delivery of deliveries.slice(1)) await delivery.ack();

    expect(many).toMatchObject({ requests: 2, commits: byFormat(1, 2) }); // format 2 announces the calls
    expect(ack).toMatchObject({ requests: 1, commits: 1 });
  });

  it('a job takes at most seven requests with ten priorities and many unrelated writes to etcd', async () => {
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const queue = client.queue('q');
    for (let priority = 0; priority < 10; priority++) await queue.enqueue('x', { priority });
    for (let i = 0; i < 10; i++) await (await queue.receive()).ack();
    for (let i = 0; i < 20_000; i++) await world.store.put('other', 'x');

    const one = await cost(world, client, async () => {
      await queue.enqueue('x');
      await (await queue.receive()).ack();
    });

    expect(one.requests).toBeLessThanOrEqual(7);
  });

  it('a job takes four round trips from enqueue to ack, also in an idle group', async () => {
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const queue = client.queue('q');
    const roundTrip = async (options: EnqueueOptions): Promise<void> => {
      await queue.enqueue('x', options);
      await (await queue.receive()).ack();
      await world.settle();
    };
    await roundTrip({ group: 'g' }); // creates the floor of the group

    expect(await cost(world, client, () => roundTrip({}))).toMatchObject({ requests: 4 });
    expect(await cost(world, client, () => roundTrip({ group: 'g' }))).toMatchObject({ requests: 4 });
  });

  it('an ack sends three deletes, and two reads in case it fails', async () => {
    assertsFormat1('the keys of a claim');
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    await client.queue('q').enqueue('x');

    await (await client.queue('q').receive()).ack();

    const ack = world.calls(client).findLast((call) => call.method === 'txn' && isSettlement(call.request));
    expect(ack).toHaveProperty('request.then.length', 3);
    expect(ack).toHaveProperty('request.else.length', 2);
  });

  it('concurrent acks send their deletes without those reads', async () => {
    assertsFormat1('the keys of a claim');
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const queue = client.queue('q');
    await queue.enqueueAll(Array.from({ length: 20 }, (_, value) => ({ value })));
    const deliveries = await world.run(Promise.all(Array.from({ length: 20 }, () => queue.receive())));
    const before = world.calls(client).length;

    await Promise.all(deliveries.map((delivery) => delivery.ack()));

    const kindsIn = (op: Op): string[] =>
      op.kind === 'txn' ? [...op.then, ...op.else].flatMap(kindsIn) : [op.kind];
    const calls = world.calls(client).slice(before);
    const kinds = calls.flatMap((call) => (call.method === 'txn' ? kindsIn(txn(call.request)) : []));
    expect(kinds).toEqual(Array(3 * 20).fill('remove'));
  });

  it('concurrent enqueues into one group cost little more than without a group', async () => {
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const queue = client.queue('q');

    const many = await cost(world, client, async () => {
      await Promise.all(Array.from({ length: 120 }, (_, i) => queue.enqueue(i, { group: 'g' })));
      await world.settle();
    });

    expect(many.requests).toBeLessThan(25);
  });

  // etcd-setup.md: etcd-setup
  it('a waiting worker writes nothing and reads only periodically', async () => {
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const receiving = client.queue('q').receive();
    await world.advance(1_000);

    const short = await cost(world, client, () => world.advance(9_000));
    const long = await cost(world, client, () => world.advance(600_000));

    expect(short).toMatchObject({ commits: 0 });
    expect(short.requests).toBeLessThan(4);
    expect(long.commits).toBe(0);
    expect(long.requests).toBeLessThan(600_000 / 2_000);
    await client.queue('q').enqueue('x');
    await (await world.run(receiving)).ack();
  });

  it('one job causes only one claim among many waiting workers', async () => {
    await using world = await World.open({ trace: false });
    const clients = await Promise.all(Array.from({ length: 20 }, () => world.client()));
    const producer = await world.client();
    const receiving = [];
    for (const client of clients) {
      receiving.push(
        client
          .queue('q')
          .receive({ timeoutMs: 5_000 })
          .catch(() => undefined),
      );
      await world.advance(20);
    }

    await producer.queue('q').enqueue('x');
    await world.advance(2_000);

    const claims = clients.flatMap((client) =>
      world.calls(client).filter(({ method, request }) => method === 'txn' && isClaim(request as never)),
    );
    expect(claims).toHaveLength(1);
    await world.advance(5_000);
    for (const delivery of await Promise.all(receiving)) await delivery?.ack();
  });

  it('a search scans at most twice as many jobs as it needs once it knows their density', async () => {
    assertsFormat1('searches of lanes');
    await using world = await World.open({ trace: false });
    const client = await world.client();
    for (let i = 0; i < 200; i++) await client.queue('q').enqueue(i);
    const search = new Search(client.store, new QueueLayout('conclave', 'q').ready);
    const first = (): Promise<unknown> => search.first(4, new AbortController().signal);
    await first();

    const walked: number[] = [];
    for (let i = 0; i < 6; i++) walked.push((await cost(world, client, first)).walked);

    expect(Math.max(...walked)).toBeLessThanOrEqual(2 * 4 + 1); // plus the floor of their lane
  });

  it('a search stops scanning a backlog that arrived in a lane that it does not need', async () => {
    assertsFormat1('searches of lanes');
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const queue = client.queue('q');
    const search = new Search(client.store, new QueueLayout('conclave', 'q').ready);
    const first = (): Promise<unknown> => search.first(1, new AbortController().signal);
    for (let i = 0; i < 500; i++) await world.store.put('other', 'x');
    await first();
    await queue.enqueue('urgent', { priority: 1 });
    for (let i = 0; i < 300; i++)
      await queue.enqueueAll(Array.from({ length: 10 }, (_, value) => ({ value })));

    for (let i = 0; i < 3; i++) await first();

    expect((await cost(world, client, first)).walked).toBeLessThan(1_100);
  });

  it('a job does not make etcd scan the deleted keys of all finished jobs', async () => {
    await using world = await World.open({ trace: false });
    const client = await ready(world);
    const queue = client.queue('q');
    const runJobs = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) {
        await queue.enqueue(i);
        await (await queue.receive()).ack();
      }
    };
    await runJobs(1_000);

    const { walked } = await cost(world, client, () => runJobs(200));

    expect(walked / 200).toBeLessThan(1_000);
  });

  it('the number of keys that etcd scans does not grow with the backlog', async () => {
    const walkedAt = async (backlog: number): Promise<{ enqueue: number; claim: number }> => {
      await using world = await World.open({ trace: false });
      const client = await ready(world);
      const queue = client.queue('q');
      for (let put = 0; put < backlog; put += 1_000) {
        const values = Array.from({ length: Math.min(1_000, backlog) }, (_, value) => ({ value }));
        await queue.enqueueAll(values);
      }
      const rounds = 300;
      const enqueues = await cost(world, client, async () => {
        for (let i = 0; i < rounds; i++) await queue.enqueue(i);
      });
      const claims = await cost(world, client, async () => {
        for (let i = 0; i < rounds; i++) {
          await (await queue.receive()).ack();
          if (i % 3 === 0) await queue.enqueue(i);
        }
      });
      return { enqueue: enqueues.walked / rounds, claim: claims.walked / rounds };
    };

    const few = await walkedAt(400);
    const many = await walkedAt(5_000);

    expect(many.enqueue).toBeLessThanOrEqual(few.enqueue * 1.3);
    expect(many.claim).toBeLessThanOrEqual(few.claim * 1.3);
  });
});
