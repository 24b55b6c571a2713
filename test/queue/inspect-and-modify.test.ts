import { describe, expect, it } from 'vitest';
import { UnavailableError, type JobInfo, type JobState, prefix, type Queue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { errorMatching } from '../support/error-matching.js';

async function idsOf(queue: Queue, state: JobState, limit = 20): Promise<string[]> {
  const ids: string[] = [];
  let after: string | undefined;
  do {
    const page = await queue.jobs({ state, after, limit });
    expect(page.jobs.length).toBeLessThanOrEqual(limit);
    ids.push(...page.jobs.map(({ id }) => id));
    after = page.next;
  } while (after !== undefined);
  return ids;
}

describe('queue.jobs', () => {
  it('lists the jobs of each state in pages, in delivery order', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    for (const [i, priority] of [0, 5, 0, 9, 5].entries())
      await queue.enqueue({ i }, { id: `job/${i}`, priority });
    for (const [i, delayMs] of [5_000, 1_000].entries()) await queue.enqueue(i, { id: `late/${i}`, delayMs });
    for (const id of ['x', 'y', 'z']) await queue.enqueue('of a group', { id, group: 'ann' });
    await world.settle();

    for (const limit of [1, 2, 20]) {
      expect(await idsOf(queue, 'ready', limit)).toEqual(['job/3', 'job/1', 'job/4', 'job/0', 'job/2', 'x']);
      expect(await idsOf(queue, 'delayed', limit)).toEqual(['late/1', 'late/0']);
      expect(await idsOf(queue, 'grouped', limit)).toEqual(['y', 'z']);
    }
    const deliveries = [await queue.receive(), await queue.receive()];
    for (const limit of [1, 2]) expect(await idsOf(queue, 'running', limit)).toEqual(['job/1', 'job/3']);
    await Promise.all(deliveries.map((delivery) => delivery.ack()));
    expect((await queue.jobs({ state: 'ready', group: 'ann' })).jobs.map(({ id }) => id)).toEqual(['x']);
    expect((await queue.jobs({ state: 'grouped', group: 'ann', limit: 1 })).jobs).toMatchObject([
      { id: 'y' },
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

describe('queue.get', () => {
  it('returns the state of a job, or its outcome', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { attempts: 2, backoff: { minMs: 1_000, maxMs: 1_000 } });
    expect(await queue.get('a')).toBeUndefined();
    await queue.enqueue({ to: 'ann' }, { id: 'a', priority: 3 });
    expect(await queue.get('a')).toMatchObject({
      state: 'ready',
      value: { to: 'ann' },
      priority: 3,
      attempts: 2,
    });

    const first = await queue.receive();
    await first.progress('half');
    expect(await queue.get('a')).toMatchObject({
      state: 'running',
      running: { progress: 'half', attempt: 1 },
    });
    await first.retry({ error: new Error('no connection') });
    const waiting = (await queue.get('a')) as JobInfo;
    expect(waiting).toMatchObject({ state: 'delayed', failures: 1, error: 'Error: no connection' });
    expect(waiting.runAt?.getTime()).toBeGreaterThan(waiting.enqueuedAt.getTime());

    const second = await world.run(queue.receive());
    await second.ack('sent');
    expect(await queue.get('a')).toEqual({ state: 'completed', result: 'sent' });
  });
});

describe('queue.change', () => {
  it('changes the value or the due time of a waiting job', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue<string>('q');
    await queue.enqueue('old', { id: 'a', delayMs: 3_600_000 });
    expect(await queue.change('a', { value: 'new' })).toBe(true);
    expect(await queue.get('a')).toMatchObject({ state: 'delayed', value: 'new' });
    expect(await queue.change('a', { delayMs: 0 })).toBe(true);

    const delivery = await queue.receive({ timeoutMs: 0 });
    expect([delivery.id, delivery.value]).toEqual(['a', 'new']);
    expect(await queue.change('a', { value: 'too late' })).toBe(false);
    await delivery.ack();
    expect(await queue.change('a', { value: 'too late' })).toBe(false);

    await queue.enqueue('now', { id: 'b', priority: 2 });
    const runAt = new Date(Date.UTC(2100, 0));
    expect(await queue.change('b', { runAt })).toBe(true);
    expect(await queue.change('b', { runAt })).toBe(true);
    expect(await queue.get('b')).toMatchObject({ state: 'delayed', runAt, priority: 2 });
  });

  it('lets the next job of a group run when the previous job is delayed', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    for (const id of ['a', 'b']) await queue.enqueue(id, { id, group: 'ann' });
    await world.settle();
    expect(await idsOf(queue, 'ready')).toEqual(['a']);
    await queue.change('a', { delayMs: 60_000 });
    await world.settle();
    expect(await idsOf(queue, 'ready')).toEqual(['b']);
    await queue.change('a', { delayMs: 0 });
    await world.settle();
    expect(await idsOf(queue, 'grouped')).toEqual(['a']);
  });
});

it('a job with a key that another client deleted is not found but can be canceled', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue('lost', { id: 'a' });
  await client.store.remove(prefix('conclave/queue/q/ready/'));

  expect(await queue.get('a')).toBeUndefined();
  expect(await queue.change('a', { value: 'x' })).toBe(false);
  expect(await queue.cancel('a')).toBe('waiting');
  expect(await queue.enqueue('again', { id: 'a' })).toMatchObject({ created: true });
});

describe('queue.clear', () => {
  // guarantees.md: no-job-lost
  it('removes waiting jobs but not running or dead-letter jobs', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('runs');
    const running = await queue.receive();
    await queue.enqueueAll(Array.from({ length: 100 }, (_, value) => ({ value, delayMs: value % 2 })));
    for (const id of ['a', 'b']) await queue.enqueue(id, { id, group: 'ann' });
    await world.settle();

    expect(await queue.clear()).toBe(102);
    expect(await queue.inspect()).toMatchObject({ ready: 0, delayed: 0, grouped: 0, running: [{}] });
    await running.ack();
    await queue.enqueue('again', { id: 'a', group: 'ann' }); // the id and the group slot are free
    await world.settle();
    expect(await idsOf(queue, 'ready')).toEqual(['a']);
  });

  it('also removes grouped jobs that are promoted concurrently', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueueAll(Array.from({ length: 120 }, (_, value) => ({ value, group: `g${value % 3}` })));
    await world.settle();
    world.latency(client, { replyMs: 5 });

    expect(await world.run(queue.clear())).toBe(120);
    await world.advance(1_000);
    expect(await world.run(queue.inspect())).toMatchObject({ ready: 0, grouped: 0 });
  });

  it('keeps recent jobs with olderThanMs #clear-only-old', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('old', { id: 'old' });
    await world.advance(60_000);
    await queue.enqueue('new', { id: 'new' });
    expect(await queue.clear({ olderThanMs: 30_000 })).toBe(1);
    expect(await idsOf(queue, 'ready')).toEqual(['new']);
  });
});

it('conclave.queues lists the existing queues with one request', async () => {
  await using world = await World.open();
  const client = await world.client();
  for (const name of ['mails', 'a/b', 'reports'])
    await client.queue(name).enqueueAll([{ value: 1 }, { value: 2 }]);
  const before = world.calls(client).length;
  const names: string[] = [];
  for await (const name of client.queues()) names.push(name);
  expect(names.sort()).toEqual(['a/b', 'mails', 'reports']);
  expect(world.calls(client).length - before).toBe(1);
});

it('a job is found even if the revision being read is compacted concurrently', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue('x', { id: 'a' });
  const late = world.delayRequest(client, { method: 'get', ms: 100 });
  const finding = queue.get('a');
  await world.advance(50);
  await world.store.put('elsewhere', 'x');
  world.compact();
  expect(await finding).toMatchObject({ state: 'ready', value: 'x' });
  expect(late.hasFired).toBe(true);
});

it('replacing a job whose body another application overwrote fails after a bounded number of requests', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue('x', { id: 'a' });
  await world.store.put('conclave/queue/q/job/a', 'not a job');
  const before = world.calls(client).length;

  await expect(world.run(queue.enqueue('y', { id: 'a', replace: true }))).rejects.toThrow(
    errorMatching(UnavailableError, /overwrote/),
  );
  expect(world.calls(client).length - before).toBeLessThan(200);
});

it('replacing a job whose ready key was deleted puts it back in the queue', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue('x', { id: 'a' });
  await world.store.remove(prefix('conclave/queue/q/ready/'));

  await queue.enqueue('y', { id: 'a', replace: true });

  expect(await queue.receive()).toMatchObject({ id: 'a', value: 'y' });
});
