import { expect, it } from 'vitest';
import * as z from 'zod';
import { outcome } from '../../lock/observe.js';
import type { Harness } from '../../lock/harness.js';
import {
  expectNothing,
  pairOn,
  completeNext,
  completeAll,
  collectEventsUntil,
  untilState,
  withSlots,
} from '../pair.js';

const hourMs = 3_600_000;

/** Tests the guarantees and options of `enqueue`. */
export function enqueueContract(harness: Harness): void {
  it('preserves the order of jobs across producers', async () => {
    const { one, other } = pairOn(harness);
    for (const i of [0, 1, 2, 3, 4, 5]) await (i % 2 ? one : other).enqueue(i);
    expect(await completeAll(one, 6)).toEqual([0, 1, 2, 3, 4, 5]);
  });

  it('generates a unique id for a job without one', async () => {
    const { one, other } = pairOn(harness);
    const first = await one.enqueue('x');
    const second = await one.enqueue('x');
    expect([first.created, second.created]).toEqual([true, true]);
    expect(first.id).not.toBe(second.id);
    expect([(await completeNext(other)).id, (await completeNext(other)).id]).toEqual([first.id, second.id]);
  });

  // guarantees.md: enqueue-once
  it('deduplicates by id across processes, even after the job has finished', async () => {
    const { one, other } = pairOn(harness);
    const id = 'a/b é';
    expect(await one.enqueue(1, { id })).toEqual({ id, created: true });
    expect(await other.enqueue(2, { id })).toEqual({ id, created: false, reason: 'waiting' });
    const delivery = await other.receive();
    expect(await one.enqueue(3, { id })).toEqual({ id, created: false, reason: 'running' });
    await delivery.ack();
    expect(delivery).toMatchObject({ id, value: 1 });
    expect(await one.enqueue(4, { id })).toEqual({ id, created: false, reason: 'ended' });
    await expectNothing(one);
  });

  it('accepts the id of a finished job again with keepMs 0', async () => {
    const { one, other } = pairOn(harness, { keepMs: 0 });
    await one.enqueue(1, { id: 'job' });
    await completeNext(other);
    expect(await one.enqueue(2, { id: 'job' })).toEqual({ id: 'job', created: true });
    expect(await completeAll(other, 1)).toEqual([2]);
  });

  it('creates one job for two concurrent calls with the same id', async () => {
    const { one, other } = pairOn(harness);
    const both = await Promise.all([one.enqueue('x', { id: 'job' }), other.enqueue('y', { id: 'job' })]);
    expect(both.map(({ created }) => created).sort()).toEqual([false, true]);
    const [winner] = both[0].created ? ['x'] : ['y'];
    expect(await completeAll(one, 1)).toEqual([winner]);
  });

  it('preserves order in a batch that spans several transactions, and reports which jobs are new', async () => {
    const { one, other } = pairOn(harness);
    await other.enqueue('there', { id: 'job 7' });
    const jobs = Array.from({ length: 50 }, (_, i) => ({ value: i, id: `job ${i}` }));
    const enqueued = await one.enqueueAll(jobs);
    expect(enqueued).toEqual(
      jobs.map(({ id }, i) => (i === 7 ? { id, created: false, reason: 'waiting' } : { id, created: true })),
    );
    const values = [...jobs.keys()].filter((i) => i !== 7);
    expect(await completeAll(other, 50)).toEqual(['there', ...values]);
    expect(await one.enqueueAll([])).toEqual([]);
  });

  it('orders jobs by priority, and by enqueue order within a priority', async () => {
    const { one, other } = pairOn(harness);
    for (const [value, priority] of [
      ['d', 0],
      ['b', 5],
      ['c', 5],
      ['a', 9],
    ] as const)
      await one.enqueue(value, { priority });
    await one.enqueue('e');
    expect(await completeAll(other, 5)).toEqual(['a', 'b', 'c', 'd', 'e']);
  });

  it('holds back delayed jobs and lets ready jobs overtake them', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue('in an hour', { delayMs: hourMs });
    await one.enqueue('then', { runAt: Date.now() + hourMs });
    await one.enqueue('now', { runAt: new Date(0) });
    expect(await other.inspect()).toMatchObject({ delayed: 2, ready: 1 });
    expect(await completeAll(other, 1)).toEqual(['now']);
  });

  it('makes delayed jobs ready when they are due and not before', async () => {
    const { one, other } = pairOn(harness);
    const now = Date.now();
    await one.enqueueAll([60, 30].map((ms) => ({ value: now + ms, runAt: new Date(now + ms) })));
    const due: unknown[] = [];
    for (let i = 0; i < 2; i++) {
      const delivery = await other.receive();
      expect(Date.now()).toBeGreaterThanOrEqual(Number(delivery.value));
      due.push(delivery.value);
      await delivery.ack();
    }
    expect(due.sort()).toEqual([now + 30, now + 60]);
    expect(await one.inspect()).toMatchObject({ delayed: 0, ready: 0 });
  });

  it('dead-letters a job that has expired by the time it would be claimed', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue('stale', { id: 'stale', expiresAt: Date.now() - 1 });
    await one.enqueue('fresh', { expiresAt: new Date(Date.now() + hourMs) });
    expect(await completeAll(other, 1)).toEqual(['fresh']);
    expect(await one.deadLetters.get('stale')).toMatchObject({ value: 'stale', reason: 'expired' });
  });

  it('lets a job override attempts and backoff', async () => {
    const { one, other } = pairOn(harness, { attempts: 1, backoff: { minMs: hourMs } });
    await one.enqueue('x', { id: 'job', attempts: 2, backoff: { minMs: 10, maxMs: 10 } });
    const first = await other.receive();
    await first.retry();
    const second = await other.receive();
    expect([first.attempt, second.attempt]).toEqual([1, 2]);
    await second.retry();
    expect(await one.deadLetters.get('job')).toMatchObject({ reason: 'failed', attempts: 2 });
  });

  it('with reuseId, accepts an id again once its job has finished', async () => {
    const { one, other } = pairOn(harness);
    const again = { id: 'job', reuseId: true };
    expect(await one.enqueue(1, again)).toMatchObject({ created: true });
    expect(await one.enqueue(2, again)).toEqual({ id: 'job', created: false, reason: 'waiting' });
    const running = await other.receive();
    expect(await one.enqueue(3, again)).toEqual({ id: 'job', created: false, reason: 'running' });
    await running.ack('done');
    expect(await one.enqueue(4, { id: 'job' })).toEqual({ id: 'job', created: false, reason: 'ended' });

    expect(await one.enqueue(5, again)).toMatchObject({ created: true });
    await (await other.receive()).fail('no');
    expect(await one.enqueue(6, { id: 'job', group: 'g' })).toMatchObject({ reason: 'dead' });
    const collected = await collectEventsUntil(one, 'completed');
    expect(await one.enqueue(6, again)).toMatchObject({ created: true });
    expect(await one.deadLetters.get('job')).toBeUndefined();
    expect((await completeNext(other)).value).toBe(6);

    expect((await collected()).map(({ kind }) => kind)).toEqual(['enqueued', 'started', 'completed']);
    expect(await one.waitFor('job')).toEqual({ state: 'completed', result: undefined });
    expect(await outcome(one.enqueue(7, { reuseId: true }))).toBeInstanceOf(TypeError);
  });

  it('with replace, uses the value of the latest call, even while the job is running', async () => {
    const { one, other } = pairOn(harness);
    const latest = { id: 'job', replace: true };
    expect(await one.enqueue(1, latest)).toEqual({ id: 'job', created: true });
    expect(await other.enqueue(2, latest)).toEqual({ id: 'job', created: false, reason: 'waiting' });
    const first = await one.receive();
    expect(first.value).toBe(2);

    expect(await other.enqueue(3, latest)).toEqual({ id: 'job', created: false, reason: 'running' });
    expect(await one.enqueue(4, latest)).toEqual({ id: 'job', created: false, reason: 'running' });
    await expectNothing(other);
    await first.ack();
    const second = await other.receive();
    expect(second.value).toBe(4);

    await one.enqueue(5, latest);
    await second.retry({ delayMs: hourMs });
    expect(await one.enqueue(6, { ...latest, delayMs: 0 })).toMatchObject({ reason: 'waiting' });
    expect((await completeNext(other)).value).toBe(6);
    await expectNothing(one);
    expect(await one.enqueue(7, latest)).toMatchObject({ created: true });
  });

  it('debounces with replace and delayMs, keeping the latest value', async () => {
    const { one, other } = pairOn(harness);
    const settled = { id: 'index', replace: true, delayMs: hourMs };
    for (const value of ['a', 'b', 'c']) await one.enqueue(value, settled);
    expect((await other.jobs({ state: 'delayed' })).jobs).toMatchObject([{ id: 'index', value: 'c' }]);
    expect(await one.inspect()).toMatchObject({ ready: 0, delayed: 1 });
  });

  it('does not rerun a canceled job, even if replace requested another run', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue(1, { id: 'job' });
    const running = await other.receive();
    await one.enqueue(2, { id: 'job', replace: true });
    expect(await one.cancel('job')).toBe('running');
    await running.ack();
    await expectNothing(other);
  });

  it('rejects jobs beyond maxSize, and enqueues nothing from a batch that does not fit', async () => {
    const { one, other } = pairOn(harness, { maxSize: 2 });
    await one.enqueue('a', { id: 'a' });
    const two = other.enqueueAll([{ value: 'b' }, { value: 'c' }]);
    expect(await outcome(two)).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    await other.enqueue('d');
    expect(await outcome(one.enqueue('e'))).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    expect(await one.enqueue('a', { id: 'a' })).toEqual({ id: 'a', created: false, reason: 'waiting' });
    const running = await one.receive();
    expect(await outcome(one.enqueue('f'))).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    await running.ack();
    await one.enqueue('g');
    expect(await completeAll(other, 2)).toEqual(['d', 'g']);
  });

  it('runs as many jobs of a group as it has slots, without blocking other groups', async () => {
    const { one, other } = pairOn(harness, { groupConcurrency: 2 });
    await one.enqueueAll([1, 2, 3, 4].map((i) => ({ value: `a${i}`, group: 'a' })));
    await one.enqueue('b1', { group: 'b' });
    await untilState(one, withSlots(3, { ready: 0, grouped: 5 }));
    const running = [await other.receive(), await one.receive(), await other.receive()];
    expect(running.map(({ value }) => value).sort()).toEqual(['a1', 'a2', 'b1']);
    await expectNothing(one);

    const [first, second] = running.filter(({ value }) => value !== 'b1');
    await first!.ack();
    const third = await one.receive();
    expect(third.value).toBe('a3');
    await expectNothing(one);
    await second!.fail('no');
    expect((await completeNext(other)).value).toBe('a4');
  });

  it('stores the original value and delivers the output of the schema', async () => {
    const { name, other } = pairOn(harness);
    const schema = z.object({
      count: z.string().regex(/^\d+$/).transform(Number),
      by: z.string().default('?'),
    });
    const one = harness.one.queue(name, { schema });
    await one.enqueue({ count: '1' });
    await one.enqueue({ count: '2' });
    const value: { count: number; by: string } = (await one.receive()).value;
    expect(value).toEqual({ count: 1, by: '?' });
    expect((await other.receive()).value).toEqual({ count: '2' });
  });

  it('rejects a value that would fail the schema after JSON serialization, such as a Date', async () => {
    const { name, one } = pairOn(harness);
    const dated = harness.one.queue(name, { schema: z.object({ at: z.date() }) });
    await expect(dated.enqueue({ at: new Date(0) })).rejects.toMatchObject({ code: 'INVALID_VALUE' });
    await expectNothing(one);
  });

  it('rejects values that fail the schema or are not serializable as JSON, and enqueues nothing', async () => {
    const { name, one } = pairOn(harness);
    const checked = harness.one.queue(name, { schema: z.object({ count: z.number() }) });
    const bad = checked.enqueue({ count: 'many' } as never);
    expect(await outcome(bad)).toMatchObject({ code: 'INVALID_VALUE', issues: [{ path: ['count'] }] });
    const some = checked.enqueueAll([{ value: { count: 1 } }, { value: {} as never }]);
    expect(await outcome(some)).toMatchObject({ code: 'INVALID_VALUE' });
    expect(await outcome(one.enqueue(1n))).toBeInstanceOf(TypeError);
    await expectNothing(one);
  });

  it('accepts a value that a worker with a stricter schema dead-letters before it receives the next job', async () => {
    const { name, one } = pairOn(harness);
    await one.enqueue({ count: 'many' }, { id: 'bad', attempts: 1 });
    await one.enqueue({ count: 5 });
    const strict = harness.other.queue(name, { schema: z.object({ count: z.number() }) });
    const { value } = await strict.receive();
    expect(value.count).toBe(5);
    expect(await one.waitFor('bad')).toMatchObject({ state: 'dead', reason: 'unreadable' });
    expect(await one.deadLetters.get('bad')).toMatchObject({ value: { count: 'many' } });
  });
}
