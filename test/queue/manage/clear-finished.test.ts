import { expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { type Conclave, prefix, type Queue } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { largestVisit, visitsDuring } from '../../support/visits.js';
import { completeNext } from '../pair.js';

const hourMs = 3_600_000;
const isRemoval = ({ then }: RequestTo<'txn'>) =>
  then.some((op) => op.kind === 'remove' && toText(op.range.key).includes('/result/'));
const ids = (name: string, count: number) => Array.from({ length: count }, (_, i) => `${name}-${i}`);

async function complete(world: World, queue: Queue, names: readonly string[], result?: unknown) {
  await world.run(queue.enqueueAll(names.map((id) => ({ id, value: id }))));
  await world.run(queue.work(() => result, { untilEmpty: true, concurrency: 20 }));
}

async function results(world: World): Promise<string[]> {
  const { kvs } = await world.store.get(prefix('conclave/queue/q/result/'));
  return kvs.map(({ key }) => toText(key).split('/').at(-1)!);
}

/** Starts a call whose first deletion waits for a second. */
async function slowClear(world: World, client: Conclave): Promise<{ readonly count: Promise<number> }> {
  const fault = world.delayRequest(client, { method: 'txn', where: isRemoval, ms: 1_000, isSilent: true });
  const count = client.queue('q').clearFinished();
  await world.advance(10);
  expect(fault.hasFired).toBe(true);
  return { count };
}

it.each([false, true])(
  'deletes outcomes and records, but no dead letter or unfinished job (over quota: %s)',
  async (noSpace) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 100 });
    await complete(world, queue, ids('done', 50));
    for (const id of ['dead', 'stopped', 'running', 'canceled', 'waiting']) await queue.enqueue(id, { id });
    await (await world.run(queue.receive())).fail('failed');
    const [stopped] = [await queue.receive(), await queue.receive()];
    for (const id of ['stopped', 'canceled']) await queue.cancel(id);
    await world.run(stopped.release());
    await world.advance(120_000);
    world.engine.noSpace = noSpace;

    expect(await world.run((await world.client()).queue('q').clearFinished())).toBe(52);

    world.engine.noSpace = false;
    expect(await queue.recent()).toEqual({ jobs: [], total: 0, next: undefined });
    expect(await queue.inspect()).toMatchObject({ dead: 1, ready: 1, running: [{ id: 'running' }] });
    expect([await queue.get('stopped'), await queue.get('canceled')]).toEqual([undefined, undefined]);
    expect(await queue.enqueue('again', { id: 'done-0' })).toMatchObject({ created: true });
    expect(await queue.clearFinished()).toBe(0);
  },
);

it('with olderThanMs, keeps younger outcomes and records, and those without an age', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { keepRecent: 100 });
  await complete(world, queue, ['old']);
  await world.advance(100_000);
  await complete(world, queue, ['young']);
  await world.store.put('conclave/queue/q/result/foreign', 'not JSON');

  expect(await queue.clearFinished({ olderThanMs: Infinity })).toBe(0);
  expect(await queue.clearFinished({ olderThanMs: 100_000 })).toBe(1);

  expect(await results(world)).toEqual(['foreign', 'young']);
  expect(await queue.recent()).toMatchObject({ total: 1, jobs: [{ id: 'young' }] });
  expect(await queue.clearFinished()).toBe(2);
});

// guarantees.md: clear-finished
it.each([false, true])(
  'keeps what finishes during the call, even under a reused id (compacted: %s)',
  async (compacts) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepRecent: 100, reuseId: true });
    await complete(world, queue, ['0', 'a', 'b']);
    const { count } = await slowClear(world, await world.client());

    await complete(world, queue, ['0', 'b', 'c']);
    if (compacts) world.compact();

    expect(await world.run(count)).toBe(1);
    expect(await results(world)).toEqual(['0', 'b', 'c']);
    expect((await queue.recent()).jobs.map(({ id }) => id)).toEqual(['c', 'b', '0']);
  },
);

it('a job that was running during the call gets its record', async () => {
  await using world = await World.open();
  const slow = (await world.client()).queue('q', { keepRecent: 10 });
  await slow.enqueue('slow');
  const job = await slow.receive();
  const queue = (await world.client()).queue('q', { keepRecent: 10 });
  await queue.enqueue('fast');
  await completeNext(queue);
  await queue.clearFinished();

  await job.ack();

  expect((await queue.recent()).jobs).toMatchObject([{ value: 'slow' }]);
});

// guarantees.md: clear-finished
it('keeps the outcomes that a held job needs, although no maintenance has seen them', async () => {
  await using world = await World.open();
  const stalled = await world.client({ sessionTtlMs: 60_000 });
  await stalled.queue('q').enqueueFlow([
    { id: 'first', value: 0 },
    { id: 'last', value: 0, after: ['first'] },
  ]);
  await world.advance(100);
  world.crash(stalled);
  const queue = (await world.client()).queue('q');
  await queue.enqueue(0, { id: 'other' });
  for (let i = 0; i < 2; i++) await completeNext(queue);

  expect(await queue.clearFinished()).toBe(1);

  world.compact();
  expect((await world.run(completeNext(queue), { limitMs: 120_000 })).id).toBe('last');
  expect(await queue.clearFinished()).toBe(2);
});

// guarantees.md: clear-finished
it('keeps the outcomes that a dead dependent needs for its retry', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { keepDeadMs: hourMs });
  await queue.enqueueFlow([
    { id: 'first', value: 0, dependentsIfFailed: 'fail' },
    { id: 'last', value: 0, after: ['first'] },
  ]);
  await (await queue.receive()).fail('failed');
  await world.run(queue.waitFor('last'));
  await queue.deadLetters.retry('first');
  await (await queue.receive()).ack('result');

  expect(await queue.clearFinished()).toBe(0);

  await queue.deadLetters.retry('last');
  expect((await world.run(completeNext(queue))).id).toBe('last');
  expect(await queue.get('first')).toEqual({ state: 'completed', result: 'result' });
});

it('keeps the outcome that a job needs which became held during the call', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await complete(world, queue, ['0', 'first']);
  const { count } = await slowClear(world, await world.client());

  await queue.enqueueFlow([
    { id: 'first', value: 0 },
    { id: 'second', value: 0, delayMs: hourMs },
    { id: 'last', value: 0, after: ['first', 'second'] },
  ]);

  expect(await world.run(count)).toBe(1);
  expect(await results(world)).toEqual(['first']);
});

// guarantees.md: clear-finished
it('keeps the outcome that a job needs which became held while a compaction ended its watch', async () => {
  await using world = await World.open();
  const [queue, operator] = [(await world.client()).queue('q'), await world.client()];
  await complete(world, queue, ['0', 'first']);
  const { count } = await slowClear(world, operator);

  world.breakStreams(operator, 'watch');
  await queue.enqueueFlow([
    { id: 'first', value: 0 },
    { id: 'second', value: 0, delayMs: hourMs },
    { id: 'last', value: 0, after: ['first', 'second'] },
  ]);
  await world.store.put('other', '');
  await world.store.remove('other');
  world.compact();

  expect(await world.run(count)).toBe(1);
  expect(await results(world)).toEqual(['first']);
});

it('concurrent calls count each outcome once, even if a response is lost', async () => {
  await using world = await World.open({ trace: false });
  const clients = [await world.client(), await world.client(), await world.client()];
  await complete(world, clients[0]!.queue('q'), ids('job', 200));
  const fault = world.dropReply(clients[0]!, { method: 'txn', where: isRemoval });

  const counts = await world.run(Promise.all(clients.map((client) => client.queue('q').clearFinished())));

  expect(fault.hasFired).toBe(true);
  expect(counts.reduce((a, b) => a + b)).toBe(200);
});

it('works with a low --max-txn-ops', async () => {
  await using world = await World.open({ trace: false });
  await complete(world, (await world.client()).queue('q'), ids('job', 100));
  world.engine.maxTxnOps = 16;

  expect(await world.run((await world.client()).queue('q').clearFinished())).toBe(100);
});

it('makes etcd compare at most 1.5 MB of results in one write', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  await complete(world, client.queue('q'), ids('job', 7), 'x'.repeat(450_000));

  expect(await world.run(client.queue('q').clearFinished())).toBe(7);

  const removals = world
    .calls(client)
    .flatMap((call) => (call.method === 'txn' && isRemoval(call.request) ? [call.request] : []));
  expect(removals.map(({ then }) => then.filter(({ kind }) => kind === 'remove').length)).toEqual([3, 3, 1]);
});

it('keeps later reads away from the records that it has deleted', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q', { keepRecent: 100 });
  for (const round of ['a', 'b', 'c']) {
    await complete(world, queue, ids(round, 50));
    await world.advance(60_000);
    await world.run(queue.clearFinished());
  }

  expect(largestVisit(await visitsDuring(world, () => queue.recent())).keys).toBe(1); // the floor
});

it('an abort reports whether anything was deleted', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const queue = client.queue('q');
  await complete(world, queue, ids('job', 100));
  await expect(queue.clearFinished({ signal: AbortSignal.abort('stop') })).rejects.toBe('stop');
  world.delayReply(client, { method: 'txn', where: isRemoval, ms: 100 });
  const stop = new AbortController();
  const clearing = queue.clearFinished({ signal: stop.signal });
  await world.advance(50);

  stop.abort('stop');

  await expect(world.run(clearing)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  expect(await results(world)).toHaveLength(100 - 16); // the first page
});

it('rejects bad options before any I/O', async () => {
  await using world = await World.open();
  const client = await world.client();
  const before = world.calls(client).length;

  for (const options of [
    { olderThanMs: -1 },
    { olderThanMs: NaN },
    { olderThanMs: '1h' },
    { olderThanMs: null },
    { olderThan: 1 },
    { group: 'g' },
  ])
    await expect(client.queue('q').clearFinished(options as never)).rejects.toThrow(Object.keys(options)[0]);

  expect(world.calls(client)).toHaveLength(before);
});
