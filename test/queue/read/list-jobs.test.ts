import { describe, expect, expectTypeOf, it, vi } from 'vitest';
import type { Delivery, JobPage, JobsByState, JobsOptions, Queue } from '../../../src/index.js';
import { openOverview } from '../../../src/dashboard/overview/open-overview.js';
import { World } from '../../../src/testing/index.js';
import { errorMatching } from '../../support/error-matching.js';
import { mentioning } from '../../support/mentioning.js';
import { idsOf } from '../listed-ids.js';
import { assertsFormat1, byFormat } from '../../support/queue-format.js';

async function idsIn(queue: Queue, state: keyof JobsByState, limit: number): Promise<string[]> {
  const ids: string[] = [];
  let after: string | undefined;
  do {
    const page = await queue.jobs({ state, after, limit });
    ids.push(...page.jobs.map(({ id }) => id));
    after = page.next;
  } while (after !== undefined);
  return ids;
}

describe('jobs', () => {
  it.each([1, 2, 20])('lists every stored state in pages of %i', async (limit) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const receive = (): Promise<Delivery> => world.run(queue.receive());
    for (const id of ['done', 'dead-1', 'dead-2', 'stopped', 'run', 'run-2']) await queue.enqueue(id, { id });
    await (await receive()).ack('result');
    await (await receive()).fail('no');
    await (await receive()).fail('no');
    const stopped = await receive();
    await queue.cancel('stopped');
    await world.run(stopped.release());
    const running = [await receive(), await receive()];
    await queue.enqueue(0, { id: 'removed' });
    await queue.cancel('removed');
    await queue.enqueue(0, { id: 'first', group: 'g' });
    await queue.enqueue(0, { id: 'second', group: 'g' });
    await queue.enqueue(0, { id: 'urgent', priority: 9 });
    await queue.enqueue(0, { id: 'later', delayMs: 60_000 });

    expect(await idsIn(queue, 'waiting', limit)).toEqual(['urgent', 'first', 'second', 'later']);
    expect(await idsIn(queue, 'running', limit)).toEqual(['run', 'run-2']);
    expect(await idsIn(queue, 'dead', limit)).toEqual(['dead-1', 'dead-2']);
    expect(await idsIn(queue, 'cancelled', limit)).toEqual(['removed', 'stopped']);
    expect(await idsIn(queue, 'completed', limit)).toEqual(['done']);
    expect((await queue.jobs({ state: 'completed' })).jobs[0]?.result).toBe('result');
    expect((await queue.jobs({ state: 'dead' })).jobs[0]).toEqual({
      state: 'dead',
      ...(await queue.deadLetters.get('dead-1')),
    });
    const options: JobsOptions = {};
    expectTypeOf(await queue.jobs(options)).toEqualTypeOf<JobPage>();
    for (const delivery of running) await delivery.ack();
  });

  it.each([false, true])('reads a page at one revision (compacted: %s)', async (isCompacted) => {
    await using world = await World.open();
    const [reader, worker] = [await world.client(), await world.client()];
    await worker.queue('q').enqueue('value', { id: 'a', delayMs: 60_000 });
    world.latency(reader, { replyMs: 100 });

    const page = reader.queue('q').jobs({ state: 'delayed' });
    await world.advance(50);
    await worker.queue('q').cancel('a');
    if (isCompacted) world.compact();

    expect((await world.run(page)).jobs).toMatchObject(isCompacted ? [] : [{ id: 'a', value: 'value' }]);
    world.mend();
  });

  it.each(['ready', 'delayed', 'running', 'dead'] as const)(
    'rejects an invalid group before any I/O: %s',
    async (state) => {
      await using world = await World.open();
      const client = await world.client();
      const calls = world.calls(client).length;

      for (const group of ['', 7 as never])
        await expect(client.queue('q').jobs({ state, group })).rejects.toThrow(mentioning('group'));

      expect(world.calls(client)).toHaveLength(calls);
    },
  );

  it.each([
    ['ready', 'ready/0/'],
    ['held', 'held/'],
    ['running', 'active/'],
    ['completed', 'result/'],
  ] as const)('lists keys of another application that are not valid ids: %s', async (state, start) => {
    if (state === 'ready' || state === 'running') assertsFormat1('a key per job');
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const ids = ['', 'x'.repeat(600)];
    world.allowKeys('conclave/queue/q/');
    for (const id of ids) await world.store.put(`conclave/queue/q/${start}${id}`, '');

    expect(await idsIn(queue, state, 1)).toEqual(ids);
    expect(await idsIn(queue, 'cancelled', 1)).toEqual([]);
  });

  it('needs few requests even if the number in a cursor was altered', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    for (const id of ['a', 'b']) await queue.enqueue(0, { id });
    const { next = '' } = await queue.jobs({ limit: 1 });
    const get = vi.spyOn(client.store, 'get');

    expect((await queue.jobs({ after: `${next} 9999` })).jobs).toMatchObject([{ id: 'b' }]);
    expect(get.mock.calls.length).toBeLessThan(next.length);
  });

  it('does not make etcd visit all remaining jobs for each page', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    const ids = Array.from({ length: 4_000 }, (_, i) => `job-${i}`);
    await Promise.all(ids.map((id) => queue.enqueue(0, { id })));
    const get = vi.spyOn(client.store, 'get');

    expect(await idsIn(queue, 'ready', 10)).toEqual(ids);

    const counts = get.mock.settledResults.map(({ value }) => (value as { count: number }).count);
    expect(counts.reduce((sum, count) => sum + count) / ids.length).toBeLessThan(60); // open-ended: 200
  });
});

describe('a dashboard page of large jobs', () => {
  it('ends at its size limit, and transfers only changed values when it is refreshed', async () => {
    await using world = await World.open();
    const client = await world.client();
    for (let i = 0; i < 20; i++) await client.queue('q').enqueue('x'.repeat(400_000), { id: `job-${i}` });
    const txn = vi.spyOn(client.store, 'txn');
    await using overview = openOverview(client);
    await world.run(overview.read({ view: 'home' }));
    const refresh = async (): Promise<object> => {
      txn.mockClear();
      await world.advance(1_500);
      const view = await overview.read({
        view: 'queue',
        thing: { namespace: 'conclave', kind: 'queue', name: 'q' },
      });
      if (view.view !== 'queue') throw new Error('expected the queue view');
      const { jobs } = view;
      const kvs = txn.mock.settledResults
        .flatMap(({ value }) => (value as { responses: { kvs: { value: Uint8Array }[] }[] }).responses)
        .flatMap((response) => response.kvs);
      const large = kvs.filter(({ value }) => value.length > 100_000).length;
      return { large, starts: jobs.rows.map(({ value }) => value[1]).join(''), hasNext: 'next' in jobs };
    };

    expect(await refresh()).toEqual({ large: 3, starts: 'xxx', hasNext: true });
    expect(await refresh()).toEqual({ large: 0, starts: 'xxx', hasNext: true });
    await client.queue('q').change('job-1', { value: 'y'.repeat(400_000) });
    expect(await refresh()).toEqual({ large: 1, starts: 'xyx', hasNext: true });
  });
});

describe('queue.jobs', () => {
  it('lists the jobs of each state in pages, in delivery order', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    for (const [i, priority] of [0, 5, 0, 9, 5].entries())
      await queue.enqueue({ i }, { id: `job/${i}`, priority });
    for (const [i, delayMs] of [5_000, 1_000].entries()) await queue.enqueue(i, { id: `late/${i}`, delayMs });
    for (const id of ['x', 'y', 'z']) await queue.enqueue('of a group', { id, group: 'ann' });
    await world.settle();
    const ready = byFormat(['x'], []);
    const grouped = ['x', 'y', 'z'].slice(ready.length);

    for (const limit of [1, 2, 20]) {
      expect(await idsOf(queue, 'ready', limit)).toEqual([
        'job/3',
        'job/1',
        'job/4',
        'job/0',
        'job/2',
        ...ready,
      ]);
      expect(await idsOf(queue, 'delayed', limit)).toEqual(['late/1', 'late/0']);
      expect(await idsOf(queue, 'grouped', limit)).toEqual(grouped);
    }
    const deliveries = [await queue.receive(), await queue.receive()];
    for (const limit of [1, 2]) expect(await idsOf(queue, 'running', limit)).toEqual(['job/1', 'job/3']);
    await Promise.all(deliveries.map((delivery) => delivery.ack()));
    expect((await queue.jobs({ state: 'ready', group: 'ann' })).jobs.map(({ id }) => id)).toEqual(ready);
    expect((await queue.jobs({ state: 'grouped', group: 'ann', limit: 1 })).jobs).toMatchObject([
      { id: grouped[0] },
    ]);
  });

  it.each([
    [{ state: 'failed' }, errorMatching(RangeError, /state.*ready, grouped, delayed, held, running/)],
    [{ limit: 101 }, errorMatching(RangeError, /limit.*\b100\b/)],
    [{ after: 'elsewhere' }, errorMatching(RangeError, /after.*cursor/)],
    [{ before: 'x' }, errorMatching(TypeError, '"before"')],
  ])('rejects %j', async (options, error) => {
    await using world = await World.open();
    const client = await world.client();
    await expect(client.queue('q').jobs(options as object)).rejects.toThrow(error);
    expect(world.calls(client)).toEqual([]);
  });
});
