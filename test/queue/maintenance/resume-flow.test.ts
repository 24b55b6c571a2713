import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, type Queue, type QueueOptions, toText } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { jobsOf, named } from '../crashes.js';
import { isDependencyUpdate, isEnqueue, isRelease } from '../requests.js';
import { maintainers } from '../stored.js';

const minute = 60_000;
const start = 'conclave/queue/q/';
const flow = [
  { id: 'charge', value: 0 },
  { id: 'pack', value: 0, dependentsIfFailed: 'fail' },
  { id: 'ship', value: 0, after: ['charge', 'pack'] },
] as const;

type Options = Omit<QueueOptions, 'schema'>;

async function open(world: World, options?: Options): Promise<[Queue, Conclave]> {
  const client = await world.client({ sessionTtlMs: 10 * minute });
  return [client.queue('q', { keepMs: 5_000, keepDeadMs: 60 * minute, ...options }), client];
}

/** Starts a process that runs maintenance, but no jobs, and has no `keepDeadMs`. */
async function maintain(world: World): Promise<Conclave> {
  const [queue, client] = await open(world, { keepDeadMs: Infinity });
  await world.run(queue.schedule('never', { everyMs: 1e6 * minute }, null));
  await world.advance(500);
  return client;
}

async function settle(world: World, queue: Queue, how: 'ack' | 'fail'): Promise<void> {
  await world.run(queue.receive().then((job) => job[how]('no')));
  await world.advance(500);
}

/** Dead-letters `pack` and `ship` while a worker with these options runs `charge`. */
async function breakFlow(world: World, options?: Options) {
  const leader = await maintain(world);
  const [queue, client] = await open(world);
  const [other, worker] = await open(world, options);
  await queue.enqueueFlow(flow);
  const charge = await world.run(other.receive());
  await settle(world, queue, 'fail');
  return { queue, charge, leader, client, worker };
}

async function forgetOutcomes(world: World): Promise<void> {
  await world.advance(minute);
  await world.store.put('unrelated', '');
  world.compact();
}

/** Completes all jobs that can run. @returns their ids */
async function drain(world: World, queue: Queue): Promise<string> {
  const ids: string[] = [];
  const stop = new AbortController();
  const work = queue.work(({ id }) => void ids.push(id), { signal: stop.signal }).catch(() => {});
  await world.advance(3_000);
  stop.abort();
  await world.run(work);
  return ids.join();
}

async function resume(world: World, queue: Queue): Promise<string> {
  await forgetOutcomes(world);
  await world.run(queue.deadLetters.retryAll());
  return drain(world, queue);
}

async function keys(world: World, path: string): Promise<string[]> {
  const { kvs } = await world.store.get(prefix(start + path), { keysOnly: true });
  return kvs.map(({ key }) => toText(key).slice(start.length + path.length));
}

// guarantees.md: job-dependencies
describe('a flow whose outcomes have expired resumes', () => {
  it.each([{}, { keepMs: 0 }, { keepDeadMs: Infinity }])(
    'after a late completion with %o',
    async (options) => {
      await using world = await World.open();
      const { queue, charge } = await breakFlow(world, options);
      await charge.ack();
      expect(await resume(world, queue)).toBe('pack,ship');
      expect(await keys(world, 'ended/')).toEqual([]);
    },
  );

  it.each(['abcd', 'dcba', 'bdac', 'acdb'])('as a diamond that is retried in the order %s', async (order) => {
    await using world = await World.open();
    const [queue] = await open(world);
    const edges = Object.entries({ a: [], b: ['a'], c: ['a'], d: ['b', 'c'] });
    await queue.enqueueFlow(
      edges.map(([id, after]) => ({ id, after, value: 0, dependentsIfFailed: 'fail' })),
    );
    await settle(world, queue, 'fail');
    const ran = [];
    for (const id of order) {
      await forgetOutcomes(world);
      expect(await queue.deadLetters.retry(id)).toBe(true);
      ran.push(await drain(world, queue));
    }
    expect(ran.filter(Boolean).join()).toBe(order.indexOf('b') < order.indexOf('c') ? 'a,b,c,d' : 'a,c,b,d');
    expect(await keys(world, 'ended/')).toEqual([]);
  });

  it.each(['maintenance', 'the retry'])('if only %s reads an unwatched outcome in time', async (reader) => {
    await using world = await World.open();
    const { charge, leader, client, worker } = await breakFlow(world);
    world.pause(leader);
    await charge.ack();
    await world.run(Promise.all([client.close(), worker.close()]));
    const [queue] = await open(world);
    if (reader === 'the retry') {
      await queue.deadLetters.retryAll();
      await forgetOutcomes(world);
    }
    const { kvs } = await world.store.get(prefix(`${start}${maintainers()}`));
    world.crash(leader);
    await world.store.lease.revoke(kvs[0]!.lease);
    await maintain(world);
    expect(await resume(world, queue)).toBe('pack,ship');
  });

  it('after keepDeadMs was removed, and maintenance has moved', async () => {
    await using world = await World.open();
    const leader = await maintain(world);
    const [before, client] = await open(world, { keepDeadMs: 0 });
    await before.enqueue(0);
    await settle(world, before, 'fail');
    await world.run(client.close());
    const [queue] = await open(world, { keepDeadMs: Infinity });
    await queue.enqueueFlow(flow);
    const charge = await queue.receive();
    await settle(world, queue, 'fail');
    await charge.ack();
    await forgetOutcomes(world);
    await world.run(leader.close());
    expect(await resume(world, queue)).toBe('pack,ship');
  });

  it('if a poll writes the first dead letter of the queue, after a cancellation', async () => {
    await using world = await World.open();
    const leader = await maintain(world);
    world.pause(leader);
    const [queue] = await open(world);
    await queue.enqueueFlow(flow);
    const charge = await world.run(queue.receive());
    await queue.cancel('pack');
    await expect(world.run(queue.receive({ timeoutMs: 0 }))).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await queue.get('ship')).toMatchObject({ state: 'dead' });
    world.resume(leader);
    await charge.ack();
    await queue.enqueue(0, { id: 'pack' });
    expect(await resume(world, queue)).toBe('pack,ship');
  });

  it('after a script with untilEmpty made the late completion and exited', async () => {
    await using world = await World.open();
    const [queue, client] = await open(world, { attempts: 1 });
    await queue.enqueueFlow(flow);
    world.latency(client, { requestMs: 2, replyMs: 2 });
    const work = queue.work(
      ({ id }) => (id === 'pack' ? Promise.reject(new Error('no')) : world.sleep(client, 1_000)),
      { concurrency: 2, untilEmpty: true, onError: () => {} },
    );
    await world.run(work.then(() => client.close()));
    expect(await resume(world, (await open(world))[0])).toBe('pack,ship');
  });

  it('with the longest list of dependencies, and one write for each', async () => {
    await using world = await World.open({ trace: false });
    const [queue] = await open(world);
    const ids = named(1_999).map((id) => id.padEnd(190, 'x'));
    const ship = { id: 'ship', value: 'x'.repeat(899_998), after: ['pack', ...ids] };
    await world.run(queue.enqueueFlow([flow[1], ...jobsOf(ids), ship]));
    await settle(world, queue, 'fail');
    await world.run(Promise.all(ids.map(() => queue.receive().then((job) => job.ack()))));
    await world.advance(1_000);
    const { kvs } = await world.store.get(prefix(`${start}ended/`));
    expect(kvs.reduce((sum, { version }) => sum + Number(version), 0)).toBe(ids.length + 1);
    expect(await resume(world, queue)).toBe('pack,ship');
  });
});

// guarantees.md: job-dependencies
describe('a retried dependent does not start', () => {
  it.each(['expired', 'dropped', 'canceled', 'cleared'])('if its dependency was %s', async (how) => {
    await using world = await World.open();
    const { queue, charge } = await breakFlow(world, how === 'expired' ? { keepDeadMs: 1_000 } : {});
    await world.run(
      ['expired', 'dropped'].includes(how) ? charge.fail('no') : charge.postpone({ delayMs: minute }),
    );
    if (how === 'dropped') await queue.deadLetters.drop('charge');
    if (how === 'canceled') await queue.cancel('charge');
    if (how === 'cleared') await queue.clear();
    expect(await resume(world, queue)).toBe('pack');
  });

  it.each(['charge', 'ship'])('until the operator follows its error, and enqueues %s', async (id) => {
    await using world = await World.open();
    const { queue, charge } = await breakFlow(world, { keepDeadMs: 2 * minute });
    await world.run(charge.fail('no'));
    await world.advance(2 * minute);
    expect(await resume(world, queue)).toBe('pack');
    expect((await queue.deadLetters.get('ship'))?.error).toBe(
      'the job depends on "charge", which is gone, with no record of whether it completed (keepMs, keepDeadMs). ' +
        'If it did not, enqueue it again and retry this job. ' +
        'If all dependencies completed, enqueue only this job again, with reuseId.',
    );
    await queue.enqueue(0, { id, reuseId: true });
    expect(await resume(world, queue)).toBe(id === 'ship' ? 'ship' : 'charge,ship');
  });

  it.each(['before', 'after'])(
    'if a dependency completed %s its death, ran again and expired',
    async (when) => {
      await using world = await World.open();
      const leader = await maintain(world);
      const [queue] = await open(world);
      await queue.enqueueFlow(when === 'before' ? flow : [flow[1], flow[0], flow[2]]);
      await settle(world, queue, when === 'before' ? 'ack' : 'fail');
      await settle(world, queue, when === 'before' ? 'fail' : 'ack');
      await queue.enqueue(0, { id: 'charge', reuseId: true });
      await settle(world, (await open(world, { keepDeadMs: 0 }))[0], 'fail');
      await world.store.remove(`${start}expiry/died/charge`); // stored data may lack the tombstone
      await world.run(leader.close());
      expect(await resume(world, queue)).toBe('pack');
    },
  );

  it('if only a tombstone shows the later run', async () => {
    await using world = await World.open();
    const { queue, charge, leader } = await breakFlow(world);
    await charge.ack();
    await forgetOutcomes(world);
    world.pause(leader);
    await queue.enqueue(0, { id: 'charge' });
    await settle(world, (await open(world, { keepDeadMs: 0 }))[0], 'fail');
    await queue.deadLetters.retryAll();
    world.resume(leader);
    expect(await drain(world, queue)).toBe('pack');
  });

  it('if a note for an earlier dead letter arrives late', async () => {
    await using world = await World.open();
    const { queue, charge, leader } = await breakFlow(world);
    const fault = world.repeatRequest(leader, { method: 'txn', where: isDependencyUpdate, ms: 5_000 });
    await charge.ack();
    await world.advance(500);
    await queue.enqueueFlow(flow.map((job) => ({ ...job, reuseId: true })));
    await queue.cancel('charge');
    expect([await resume(world, queue), fault.hasFired]).toEqual(['pack', true]);
  });
});

describe('300 dead dependents', () => {
  /** Dead-letters them, leaves one job held and one to release, and starts maintenance in another process. */
  async function takeOver(world: World): Promise<[Queue, Conclave]> {
    const [before, client] = await open(world);
    const pairs = named(300).flatMap((id) => [
      { ...flow[1], id: `pack-${id}` },
      { id: `ship-${id}`, value: 0, after: [`pack-${id}`] },
    ]);
    await world.run(before.enqueueFlow(pairs));
    await world.run(Promise.all(named(300).map(() => before.receive().then((job) => job.fail('no')))));
    await world.advance(1_000);
    await before.enqueueFlow([...flow, { id: 'mail', value: 0, after: ['charge'] }]);
    const charge = await world.run(before.receive());
    await world.advance(500);
    world.lagWatches(client, minute);
    await world.run(charge.ack('no'));
    await world.advance(500);
    await world.run(client.close());
    const leader = await maintain(world);
    return [(await open(world))[0], leader];
  }

  const txnsOf = (world: World, client: Conclave): RequestTo<'txn'>[] =>
    world.calls(client).flatMap((call) => (call.method === 'txn' ? [call.request] : []));

  const readsOf = (txns: RequestTo<'txn'>[], path: string): string[] =>
    txns
      .flatMap(({ then }) => then.flatMap((op) => (op.kind === 'get' ? [toText(op.range.key)] : [])))
      .filter((key) => key.startsWith(start + path));

  it('do not delay a held job, and keep their tombstones while they load', async () => {
    await using world = await World.open();
    const txns = txnsOf(world, (await takeOver(world))[1]);
    expect(readsOf(txns.slice(0, txns.findIndex(isRelease)), 'dead/ship-')).toHaveLength(100);
    expect(readsOf(txns, 'dead/ship-')).toHaveLength(300);
    expect(await keys(world, 'expiry/died/pack-')).toHaveLength(300);
  });

  it('are each read once in three resyncs of a busy queue', async () => {
    await using world = await World.open();
    const [queue, leader] = await takeOver(world);
    const { length } = txnsOf(world, leader);
    for (let i = 0; i < 3; i++) {
      await queue.enqueue(0);
      await world.advance(minute);
    }
    const txns = txnsOf(world, leader).slice(length);
    const reads = ['dead/ship-', 'dead/pack-'].map((path) => readsOf(txns, path));
    // The dependency that blocks the held job takes one place in the rotation.
    expect(reads.flatMap((all) => [all.length, new Set(all).size])).toEqual([300, 300, 299, 299]);
  });
});

describe('the notes of a dead letter', () => {
  it.each(['expiry', 'drop', 'reuseId', 'a drop whose event is late'])(
    'are deleted after %s',
    async (how) => {
      await using world = await World.open();
      const { queue, charge, leader } = await breakFlow(world);
      await charge.ack();
      await world.advance(500);
      expect(await keys(world, 'ended/')).toEqual(['ship/', 'ship/charge']);
      if (how.includes('late')) world.lagWatches(leader, 60 * minute);
      if (how.includes('drop')) await queue.deadLetters.dropAll();
      if (how === 'reuseId') await queue.enqueue(0, { id: 'ship', reuseId: true });
      await world.advance((how === 'expiry' ? 80 : 11) * minute);
      expect([await keys(world, 'ended/'), await keys(world, 'expiry/died/')]).toEqual([[], []]);
    },
  );

  it('survive the late removal of the notes of an earlier dead letter', async () => {
    await using world = await World.open();
    const { queue, charge, leader } = await breakFlow(world);
    const where = (request: object): boolean => inspect(request, { depth: 9 }).includes("'remove'");
    const fault = world.repeatRequest(leader, { method: 'txn', where, ms: 5_000 });
    await queue.deadLetters.dropAll();
    await world.advance(500);
    await queue.enqueueFlow(flow);
    await settle(world, queue, 'fail');
    await charge.ack();
    expect([await resume(world, queue), fault.hasFired]).toEqual(['pack,ship', true]);
  });

  it('are also written in a queue without keepDeadMs', async () => {
    await using world = await World.open();
    const [queue] = await open(world, { keepDeadMs: Infinity });
    await queue.enqueueFlow([flow[1], flow[0], flow[2]]);
    await settle(world, queue, 'fail');
    await settle(world, queue, 'ack');
    expect(await keys(world, 'ended/')).toEqual(['ship/', 'ship/charge']);
    expect(await resume(world, queue)).toBe('pack,ship');
  });
});

// guarantees.md: job-dependencies
describe('without keepDeadMs', () => {
  const order = [flow[0], { id: 'ship', value: 0, after: ['charge'] }];

  describe.each(['immediately', 'after the outcomes have expired'])('%s', (when) => {
    it.each(['canceled', 'dropped'])('only a retry by id skips a dependency that was %s', async (how) => {
      await using world = await World.open();
      const [queue] = await open(world, { keepDeadMs: Infinity });
      await queue.enqueueFlow(order);
      if (how === 'dropped') await settle(world, queue, 'fail');
      await (how === 'dropped' ? queue.deadLetters.drop('charge') : queue.cancel('charge'));
      await world.advance(500);
      if (when !== 'immediately') await forgetOutcomes(world);

      expect(await queue.deadLetters.retryAll()).toBe(1);
      expect(await drain(world, queue)).toBe('');
      expect(await queue.deadLetters.retry('ship')).toBe(true);
      expect(await drain(world, queue)).toBe('ship');
    });
  });

  it('retryAll skips nothing when it retries the jobs of a batch one by one', async () => {
    await using world = await World.open();
    const [queue] = await open(world, { keepDeadMs: Infinity });
    await queue.enqueue(0, { id: 'other' });
    await settle(world, queue, 'fail');
    await queue.enqueueFlow(order);
    await queue.cancel('charge');
    await world.advance(500);
    const [operator, client] = await open(world, { keepDeadMs: Infinity });
    world.delayRequest(client, { method: 'txn', where: isEnqueue, ms: 500, isSilent: true });
    const retrying = operator.deadLetters.retryAll();
    await world.advance(100);
    await queue.deadLetters.drop('other');

    expect([await world.run(retrying), await drain(world, queue)]).toEqual([1, '']);
  });

  it('a stored dead letter without notes stays dead, and its error names retry', async () => {
    await using world = await World.open();
    const [before, client] = await open(world, { keepDeadMs: Infinity });
    await before.enqueueFlow([flow[1], flow[0], flow[2]]);
    await settle(world, before, 'fail');
    await settle(world, before, 'ack');
    await world.run(client.close());
    for (const path of ['ended/', 'flow/']) await world.store.remove(prefix(start + path));
    const [queue] = await open(world, { keepDeadMs: Infinity });

    expect(await resume(world, queue)).toBe('pack');
    expect((await queue.deadLetters.get('ship'))?.error).toContain('deadLetters.retry(id)');
    await queue.deadLetters.retry('ship');
    expect(await drain(world, queue)).toBe('ship');
  });
});
