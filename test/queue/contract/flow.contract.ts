import { describe, expect, it } from 'vitest';
import type { Harness } from '../../lock/harness.js';
import { byFormat } from '../../support/queue-format.js';
import { expectNothing, mark, pairOn, completeNext, collectEventsUntil, untilState } from '../pair.js';

/** Tests job dependencies. */
export function flowContract(harness: Harness): void {
  it('keeps the order of more dependents than one transaction can unblock', async () => {
    const { one, other } = pairOn(harness);
    const ids = Array.from({ length: 600 }, (_, i) => `dependent ${i}`);
    const dependents = ids.map((id) => ({ id, value: null, after: ['first'] }));
    await one.enqueueFlow([{ id: 'first', value: null }, ...dependents]);

    const started: string[] = [];
    await other.work(({ id }) => void started.push(id), { prefetch: 50, untilEmpty: true });

    expect(started).toEqual(['first', ...ids]);
  });

  it('starts once all its dependencies have completed, in any process', async () => {
    const { one, other } = pairOn(harness);
    const put = await one.enqueueFlow([
      { id: 'end', value: 'end', after: ['left', 'right'] },
      { id: 'left', value: 'left', after: ['begin'] },
      { id: 'begin', value: 'begin' },
      { id: 'right', value: 'right', after: ['begin'] },
    ]);
    expect(put).toEqual(['end', 'left', 'begin', 'right'].map((id) => ({ id, created: true })));
    expect(await one.inspect()).toMatchObject({ ready: 1, held: 3 });

    const first = await other.receive();
    expect(first.value).toBe('begin');
    await expectNothing(one);
    await first.ack('begun');
    const [left, right] = [await one.receive(), await other.receive()];
    expect([left.value, right.value]).toEqual(['left', 'right']);
    await left.ack();
    await untilState(one, { held: 1, ready: 0 });
    await expectNothing(one);
    await right.ack();

    expect((await completeNext(one)).value).toBe('end');
    expect(await one.get('begin')).toEqual({ state: 'completed', result: 'begun' });
    await untilState(one, { held: 0, ready: 0, dead: 0 });
  });

  it('can depend on 200 jobs, and 200 jobs can depend on one', async () => {
    const { name, one } = pairOn(harness);
    const ids = Array.from({ length: 200 }, (_, i) => `part/${i}`);
    await one.enqueueFlow([
      { id: 'last', value: 'last', after: ids },
      ...ids.map((id) => ({ id, value: id, after: ['first'] })),
      { id: 'first', value: 'first' },
    ]);
    const done: unknown[] = [];
    const all = mark();
    const stop = new AbortController();
    const working = one.work(
      ({ value }) => {
        done.push(value);
        if (value === 'last') all.reach();
      },
      { signal: stop.signal, concurrency: 50 },
    );

    await all.reached;
    stop.abort();
    await working;

    expect(done).toEqual(['first', ...ids, 'last']);
    const left = await harness.keysBelow(`conclave/queue/${encodeURIComponent(name)}/`);
    expect(left.filter((key) => /\/(held|ended|job|place)\//.test(key))).toEqual([]);
  });

  describe('when a dependency is dead-lettered', () => {
    it('waits until the dependency is retried', async () => {
      const { one, other } = pairOn(harness);
      await one.enqueueFlow([
        { id: 'charge', value: 'charge' },
        { id: 'ship', value: 'ship', after: ['charge'] },
      ]);
      await (await other.receive()).fail('no card');
      await untilState(one, { held: 1, dead: 1, ready: 0 });
      await expectNothing(one);

      await one.deadLetters.retry('charge');

      expect([(await completeNext(other)).value, (await completeNext(one)).value]).toEqual([
        'charge',
        'ship',
      ]);
    });

    it('is dead-lettered if the dependency is dropped, and can then be retried alone', async () => {
      const { one, other } = pairOn(harness);
      await one.enqueueFlow([
        { id: 'charge', value: 'charge' },
        { id: 'ship', value: 'ship', after: ['charge'] },
      ]);
      await (await other.receive()).fail('no card');
      await one.deadLetters.drop('charge');

      expect(await one.waitFor('ship')).toEqual({
        state: 'dead',
        reason: 'failed',
        error: expect.stringMatching(/"charge".*dropped/) as unknown,
      });
      await one.deadLetters.retry('ship');
      expect((await completeNext(other)).value).toBe('ship');
    });

    it('is dead-lettered immediately or runs anyway, according to dependentsIfFailed', async () => {
      const { one, other } = pairOn(harness);
      await one.enqueueFlow([
        { id: 'charge', value: 'charge', dependentsIfFailed: 'fail' },
        { id: 'mail', value: 'mail', dependentsIfFailed: 'run' },
        { id: 'ship', value: 'ship', after: ['charge'] },
        { id: 'report', value: 'report', after: ['mail'] },
        { id: 'invoice', value: 'invoice', after: ['mail', 'charge'] },
      ]);
      await (await other.receive()).fail('no card');
      await (await other.receive()).fail('no address');

      const error: unknown = expect.stringMatching(/"charge".*no card/);
      for (const id of ['ship', 'invoice'])
        expect(await one.waitFor(id)).toEqual({ state: 'dead', reason: 'failed', error });
      expect((await completeNext(one)).value).toBe('report');
      await untilState(one, { held: 0, dead: 4 });
    });

    it('waits for the dependency again after retryAll, whichever job is retried first', async () => {
      const { one, other } = pairOn(harness);
      const ids = Array.from({ length: 20 }, (_, i) => `ship/${i}`); // more than one page
      await one.enqueueFlow([
        { id: 'x/charge', value: 'charge', dependentsIfFailed: 'fail' },
        ...ids.map((id) => ({ id, value: id, after: ['x/charge'] })),
      ]);
      await (await other.receive()).fail('no card');
      await untilState(one, { dead: 21, held: 0 });

      expect(await one.deadLetters.retryAll()).toBe(21);

      expect(await one.inspect()).toMatchObject({ ready: 1, held: 20 });
      expect((await completeNext(other)).value).toBe('charge');
      await untilState(one, { ready: 20, held: 0, dead: 0 });
      expect(await one.clear()).toBe(20);
    });

    it('applies dependentsIfFailed to a dependency that is canceled while waiting or running', async () => {
      const { one, other } = pairOn(harness);
      await one.enqueueFlow([
        { id: 'charge', value: 'charge' },
        { id: 'mail', value: 'mail', dependentsIfFailed: 'run' },
        { id: 'ship', value: 'ship', after: ['charge'] },
        { id: 'report', value: 'report', after: ['mail'] },
      ]);
      const charge = await other.receive();
      await one.cancel('charge');
      await charge.retry();
      await one.cancel('mail');

      expect(await one.waitFor('ship')).toMatchObject({
        state: 'dead',
        error: expect.stringMatching(/"charge".*canceled/) as unknown,
      });
      expect((await completeNext(other)).value).toBe('report');
    });
  });

  it('is enqueued once across repeated calls, which add only the missing jobs', async () => {
    const { one, other } = pairOn(harness);
    const jobs = [
      { id: 'a', value: 'a' },
      { id: 'b', value: 'b', after: ['a'] },
      { id: 'c', value: 'c', after: ['a', 'b'] },
    ];
    await one.enqueueFlow(jobs.slice(0, 1)); // as if the process had crashed after that
    expect((await completeNext(other)).value).toBe('a');

    expect((await one.enqueueFlow(jobs)).map(({ created }) => created)).toEqual([false, true, true]);
    expect((await one.enqueueFlow(jobs)).map(({ created }) => created)).toEqual([false, false, false]);

    expect([(await completeNext(other)).value, (await completeNext(one)).value]).toEqual(['b', 'c']);
  });

  it('can be inspected, changed, canceled and cleared like any waiting job', async () => {
    const { one, other } = pairOn(harness, { maxSize: 6 });
    const collected = await collectEventsUntil(one, 'cancelled');
    await one.enqueueFlow([
      { id: 'a', value: 'a' },
      { id: 'b', value: 'b', after: ['a'], group: 'g', priority: 3 },
      { id: 'c', value: 'c', after: ['a'] },
      { id: 'd', value: 'd', after: ['a', 'c'] },
    ]);
    expect(await other.get('b')).toMatchObject({
      ...{ state: 'held', after: ['a'], value: 'b', group: 'g', priority: 3, runAt: undefined },
    });
    const { jobs } = await other.jobs({ state: 'held' });
    expect(jobs.map(({ id, after }) => [id, after])).toEqual([
      ['b', ['a']],
      ['c', ['a']],
      ['d', ['a', 'c']],
    ]);
    await expect(one.enqueueAll([{ value: 1 }, { value: 2 }, { value: 3 }])).rejects.toMatchObject({
      code: 'RESOURCE_EXHAUSTED',
    });
    expect(await other.change('b', { value: 'B', delayMs: 3_600_000 })).toBe(true);
    expect(await other.get('b')).toMatchObject({
      state: 'held',
      value: 'B',
      runAt: expect.any(Date) as Date,
    });

    await completeNext(one);
    await untilState(one, { held: 1, delayed: 1, ready: 1 });
    expect(await other.change('b', { delayMs: 0 })).toBe(true);
    await untilState(one, byFormat({ ready: 2, grouped: 0 }, { ready: 1, grouped: 1 }));
    expect((await completeNext(other)).value).toBe('B');
    expect(await other.cancel('d')).toBe('waiting');
    expect(await other.waitFor('d')).toEqual({ state: 'cancelled' });
    expect((await collected()).map((event) => 'id' in event && [event.id, event.kind])).toEqual([
      ...['a', 'b', 'c', 'd'].map((id) => [id, 'enqueued']),
      ...['a', 'b'].flatMap((id) => ['started', 'completed'].map((kind) => [id, kind])),
      ['d', 'cancelled'],
    ]);

    await one.enqueueFlow([
      { id: 'e', value: 'e' },
      { id: 'f', value: 'f', after: ['e'] },
    ]);
    expect(await other.clear()).toBe(3);
    expect(await one.inspect()).toMatchObject({ ready: 0, held: 0, dead: 0 });
  });
}
