import { expect, it } from 'vitest';
import type { DeadLetter, Queue } from '../../../src/index.js';
import { outcome } from '../../lock/observe.js';
import type { Harness } from '../../lock/harness.js';
import { eventually } from '../../support/eventually.js';
import { expectNothing, pairOn, completeNext, completeAll } from '../pair.js';

const hourMs = 3_600_000;

/** Tests how the outcome of a job is reported, and the operations on dead-letter jobs. */
export function outcomesContract(harness: Harness): void {
  const listed = async (queue: Queue): Promise<DeadLetter[]> => {
    const letters: DeadLetter[] = [];
    for await (const letter of queue.deadLetters.list()) letters.push(letter);
    return letters;
  };
  /** Enqueues jobs with these ids and dead-letters them. */
  const deadLetter = async (
    { one, other }: { one: Queue; other: Queue },
    ids: readonly string[],
  ): Promise<void> => {
    await one.enqueueAll(ids.map((id) => ({ value: { of: id }, id })));
    for (const id of ids) {
      const delivery = await other.receive();
      await delivery.fail(new Error(`no ${id}`));
    }
  };

  it('is reported to waitFor in any process, whether it is called before, during or after the run', async () => {
    const { one, other } = pairOn(harness);
    const { id } = await one.enqueue('x');
    const early = one.waitFor(id);
    expect(await outcome(one.waitFor(id, { timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
    const delivery = await other.receive();
    const late = one.waitFor(id, { timeoutMs: hourMs });
    await delivery.ack([1, 2]);
    const end = { state: 'completed', result: [1, 2] };
    expect([await early, await late, await other.waitFor(id, { timeoutMs: 0 })]).toEqual([end, end, end]);
  });

  it('is listed by recent, trimmed, and deleted by clearFinished', async () => {
    const { one, other } = pairOn(harness, { keepRecent: 2 });
    await deadLetter({ one, other }, ['dead']);
    await one.enqueueAll([0, 1, 2, 3].map((value) => ({ value, id: value })));
    await completeAll(other, 4);
    await eventually(async () => expect((await one.recent()).total).toBe(3));

    const first = await one.recent({ limit: 2 });
    expect(first.jobs).toMatchObject([{ value: 3 }, { value: 2 }]);
    expect(await one.recent({ after: first.next })).toMatchObject({ total: 3, jobs: [{ id: 'dead' }] });
    expect(await one.clearFinished()).toBe(4);
    expect([(await one.recent()).total, (await listed(one)).length]).toEqual([0, 1]);
  });

  it('is reported with the reason and the error for a dead-letter job', async () => {
    const { one, other } = pairOn(harness, { attempts: 1 });
    await one.enqueue('x', { id: 'job' });
    const waiting = one.waitFor('job');
    await (await other.receive()).retry({ error: new RangeError('too far') });
    expect(await waiting).toEqual({ state: 'dead', reason: 'failed', error: 'RangeError: too far' });
  });

  it('is reported for a job that was canceled before it was claimed', async () => {
    const { one, other } = pairOn(harness);
    const { id } = await one.enqueue('x', { delayMs: hourMs });
    const waiting = one.waitFor(id);
    await other.cancel(id);
    expect(await waiting).toEqual({ state: 'cancelled' });
  });

  it('is not reported for an unknown job, or after waitFor aborts or times out', async () => {
    const { one } = pairOn(harness);
    expect(await outcome(one.waitFor('nothing'))).toMatchObject({ code: 'NOT_FOUND' });
    await one.enqueue('x', { id: 'job' });
    const caller = new AbortController();
    const waiting = outcome(one.waitFor('job', { signal: caller.signal }));
    caller.abort('enough');
    expect(await waiting).toBe('enough');
    expect(await outcome(one.waitFor('job', { timeoutMs: 10 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
  });

  it('in the dead-letter queue is listed by id, with the value and the failure', async () => {
    const pair = pairOn(harness);
    const ids = Array.from({ length: 20 }, (_, i) => `job ${String(i).padStart(2, '0')}`);
    await deadLetter(pair, ids);
    const letters = await listed(pair.other);
    expect(letters.map(({ id }) => id)).toEqual(ids);
    expect(letters[3]).toMatchObject({
      value: { of: 'job 03' },
      reason: 'failed',
      error: 'Error: no job 03',
      attempts: 1,
    });
    expect(letters[3]!.diedAt.getTime()).toBeGreaterThanOrEqual(letters[3]!.enqueuedAt.getTime());
    expect(await pair.one.deadLetters.get('job 03')).toEqual(letters[3]);
    expect(await pair.one.deadLetters.get('job 99')).toBeUndefined();
  });

  it('in the dead-letter queue is undone by exactly one retry, which resets the attempts', async () => {
    const pair = pairOn(harness);
    const { one, other } = pair;
    await deadLetter(pair, ['job']);
    expect(await one.enqueue('x', { id: 'job' })).toEqual({ id: 'job', created: false, reason: 'dead' });
    const both = await Promise.all([one.deadLetters.retry('job'), other.deadLetters.retry('job')]);
    expect(both.sort()).toEqual([false, true]);
    expect(await completeNext(one)).toMatchObject({ id: 'job', value: { of: 'job' }, attempt: 1 });
    await expectNothing(other);
    expect(await listed(one)).toEqual([]);
    expect(await one.waitFor('job')).toEqual({ state: 'completed', result: undefined });
  });

  it('is undone for all dead-letter jobs by retryAll, in the order of their ids', async () => {
    const pair = pairOn(harness);
    const ids = Array.from({ length: 20 }, (_, i) => `job ${String(i).padStart(2, '0')}`);
    await deadLetter(pair, ids);
    expect(await pair.other.deadLetters.retryAll()).toBe(20);
    expect(await pair.other.deadLetters.retryAll()).toBe(0);
    expect(await completeAll(pair.one, 20)).toEqual(ids.map((id) => ({ of: id })));
  });

  it('is final for a dropped dead-letter job, whose id becomes free', async () => {
    const pair = pairOn(harness);
    const { one, other } = pair;
    await deadLetter(pair, ['job']);
    const both = await Promise.all([one.deadLetters.drop('job'), other.deadLetters.drop('job')]);
    expect(both.sort()).toEqual([false, true]);
    expect(await one.deadLetters.retry('job')).toBe(false);
    await expectNothing(one);
    expect(await one.enqueue('fresh', { id: 'job' })).toEqual({ id: 'job', created: true });
    expect(await completeAll(other, 1)).toEqual(['fresh']);
  });
}
