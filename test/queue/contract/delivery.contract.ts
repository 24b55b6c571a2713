import { expect, it } from 'vitest';
import { HoldLostError } from '../../../src/index.js';
import { outcome } from '../../lock/observe.js';
import type { Harness } from '../../lock/harness.js';
import { expectNothing, pairOn, completeNext, completeAll, untilAborted, untilState } from '../pair.js';
import { deleteClaim } from '../stored.js';

const hourMs = 3_600_000;

/** Tests the guarantees of `receive` and the operations on a delivery. */
export function deliveryContract(harness: Harness): void {
  it('with timeoutMs 0 is returned if a job is ready, and otherwise times out immediately', async () => {
    const { one, other } = pairOn(harness);
    await expectNothing(other);
    await one.enqueue('x');
    const delivery = await other.receive({ timeoutMs: 0 });
    expect(delivery.value).toBe('x');
    await expectNothing(one);
    await delivery.ack();
  });

  it('is awaited for at most timeoutMs', async () => {
    const { one, name } = pairOn(harness);
    expect(await outcome(one.receive({ timeoutMs: 20 }))).toMatchObject({
      code: 'WAIT_TIMEOUT',
      message: expect.stringContaining(name) as unknown,
    });
    await untilState(one, { workers: 0 });
  });

  it('is not awaited after the signal aborts, and the job goes to another worker', async () => {
    const { one, other } = pairOn(harness);
    const caller = new AbortController();
    const waiting = outcome(one.receive({ signal: caller.signal }));
    await untilState(other, { workers: 1 });
    const behind = other.receive();
    await untilState(other, { workers: 2 });

    caller.abort('enough');

    expect(await waiting).toBe('enough');
    await untilState(other, { workers: 1 });
    await other.enqueue('x');
    expect((await behind).value).toBe('x');
    await (await behind).ack();
  });

  it('goes to exactly one of many waiting callers, within and across processes', async () => {
    const { one, other } = pairOn(harness);
    const waiting = [one, other, one, one, other, other].map((queue) => queue.receive());
    await untilState(one, { workers: 2 });
    await one.enqueueAll([0, 1, 2, 3, 4, 5].map((value) => ({ value })));
    const deliveries = await Promise.all(waiting);
    expect(deliveries.map(({ value }) => value).sort()).toEqual([0, 1, 2, 3, 4, 5]);
    const ids = new Set(deliveries.map(({ id }) => id));
    expect(ids.size).toBe(6);
    await Promise.all(deliveries.map((delivery) => delivery.ack()));
    await untilState(one, { ready: 0, running: [], workers: 0 });
  });

  it('that is acknowledged removes the job and cannot be settled again', async () => {
    const { one, other } = pairOn(harness);
    const { id } = await one.enqueue('x');
    const delivery = await other.receive();
    expect(delivery).toMatchObject({ id, attempt: 1, isCancelled: false });
    expect(await harness.one.store.txn({ if: delivery.guard() })).toMatchObject({ succeeded: true });

    await delivery.ack({ sum: 3 });

    expect(await one.waitFor(id)).toEqual({ state: 'completed', result: { sum: 3 } });
    expect(delivery.isHeld()).toBe(false);
    expect(delivery.signal.aborted).toBe(false);
    expect(await harness.one.store.txn({ if: delivery.guard() })).toMatchObject({ succeeded: false });
    expect(await outcome(delivery.retry())).toMatchObject({ code: 'CONFLICT' });
    expect(await outcome(delivery.fail('no'))).toMatchObject({ code: 'CONFLICT' });
    await expectNothing(one);
  });

  it('that is retried sends the job to the back of the queue and counts as an attempt', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueueAll([{ value: 'a' }, { value: 'b' }]);
    const first = await other.receive();
    await first.retry({ delayMs: 0, error: new Error('busy') });
    expect((await completeNext(one)).value).toBe('b');
    const again = await one.receive();
    expect(again).toMatchObject({ id: first.id, value: 'a', attempt: 2 });
    expect(again.fencingToken).toBeGreaterThan(first.fencingToken);
    await again.ack();
  });

  it('that is retried waits for the delay that the worker specifies', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueueAll([{ value: 'soon' }, { value: 'late' }]);
    const soon = await other.receive();
    await (await other.receive()).retry({ delayMs: hourMs });
    await soon.retry({ delayMs: 10 });
    expect(await completeNext(one)).toMatchObject({ value: 'soon', attempt: 2 });
    expect(await one.inspect()).toMatchObject({ delayed: 1, ready: 0 });
  });

  it('that fails dead-letters the job, however many attempts remain', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue('x', { id: 'job', attempts: 9 });
    await (await other.receive()).fail(new TypeError('never'));
    expect(await one.deadLetters.get('job')).toMatchObject({
      reason: 'failed',
      error: 'TypeError: never',
      attempts: 1,
    });
    await expectNothing(one);
  });

  it.each(['released', 'disposed of'])(
    'that is %s returns the job to the front of the queue without counting the attempt',
    async (mode) => {
      const { one, other } = pairOn(harness);
      await one.enqueueAll([{ value: 'a' }, { value: 'b' }]);
      const first = await other.receive();
      if (mode === 'released') await first.release();
      else await first[Symbol.asyncDispose]();
      const next = await one.receive({ timeoutMs: 0 });
      const again = await one.receive({ timeoutMs: 0 });
      expect([next.value, again.value]).toEqual(['a', 'b']);
      expect(next.attempt).toBe(1);
      expect(await outcome(first.ack())).toMatchObject({ code: 'CONFLICT' });
      await Promise.all([next.ack(), again.ack()]);
    },
  );

  it('is acknowledged together with 40 grouped jobs for 40 new queues', async () => {
    const { one, name } = pairOn(harness);
    await one.enqueue('x', { id: 'x', group: 'g' });
    const delivery = await one.receive();
    const queues = Array.from({ length: 40 }, (_, n) => harness.one.queue(`${name}/${n}`));
    const next = queues.map((queue) => queue.nextJob('y', { id: 'y', group: 'g', reuseId: true }));

    await delivery.ack('done', { next });

    const jobs = await Promise.all(queues.map((queue) => queue.get('y')));
    expect(jobs.map((job) => job?.state)).toEqual(queues.map(() => 'grouped'));
  });

  it('reports progress that other processes can see', async () => {
    const { one, other } = pairOn(harness);
    const { id } = await one.enqueue('x');
    await using delivery = await other.receive();
    await delivery.progress({ done: 0.25 });
    await delivery.progress({ done: 0.5 });
    expect(await one.inspect()).toMatchObject({
      running: [{ id, attempt: 1, progress: { done: 0.5 }, isOrphan: false }],
    });
    expect(await outcome(delivery.progress(1n))).toBeInstanceOf(TypeError);
    expect(delivery.isHeld()).toBe(true);
  });

  it('aborts its signal if a progress report finds the claim deleted', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue('x');
    const lost = await other.receive();
    await deleteClaim(harness.one, lost);

    expect(await outcome(lost.progress('half'))).toBeInstanceOf(HoldLostError);

    expect(lost.signal.reason).toBeInstanceOf(HoldLostError);
    expect(lost.isHeld()).toBe(false);
    expect(await completeNext(one)).toMatchObject({ id: lost.id, attempt: 2 });
  });

  it('whose claim was deleted manually rejects its ack, and the job goes to another worker', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue('x');
    const lost = await other.receive();
    await deleteClaim(harness.one, lost);

    expect(await outcome(lost.ack('late'))).toBeInstanceOf(HoldLostError);
    expect(lost.isHeld()).toBe(false);

    const next = await one.receive();
    expect(next).toMatchObject({ id: lost.id, attempt: 2 });
    expect(next.fencingToken).toBeGreaterThan(lost.fencingToken);
    await next.ack();
  });

  it.each(['retry', 'fail', 'release'] as const)(
    'whose claim was deleted manually rejects %s with HoldLostError and changes nothing',
    async (method) => {
      const { one, other } = pairOn(harness);
      await one.enqueue('x');
      const lost = await other.receive();
      await deleteClaim(harness.one, lost);
      const settle = {
        retry: () => lost.retry(),
        fail: () => lost.fail('no'),
        release: () => lost.release(),
      };
      expect(await outcome(settle[method]())).toBeInstanceOf(HoldLostError);
      expect(lost.isHeld()).toBe(false);
      expect(await completeNext(one)).toMatchObject({ id: lost.id, attempt: 2 });
      await untilState(one, { dead: 0, ready: 0, delayed: 0 });
    },
  );

  it('is lost when its session is revoked, and the job is redelivered as the next attempt', async () => {
    const { name, one } = pairOn(harness);
    const own = await harness.other.withSession();
    await one.enqueue('x');
    const lost = await own.queue(name).receive();
    const next = one.receive();

    await harness.one.store.lease.revoke(own.leaseId);

    const delivery = await next;
    expect(delivery).toMatchObject({ id: lost.id, attempt: 2 });
    await untilAborted(lost.signal);
    expect(await outcome(lost.ack())).toMatchObject({ code: 'HOLD_LOST' });
    await delivery.ack();
    await own.close();
  });

  it('is returned immediately by close without counting the attempt, and pending receives are rejected', async () => {
    const { name, one } = pairOn(harness);
    const closing = harness.another();
    await one.enqueueAll([{ value: 'x' }, { value: 'y' }]);
    const theirs = closing.queue(name);
    const deliveries = [await theirs.receive(), await theirs.receive()];
    const waiting = outcome(theirs.receive());
    await untilState(one, { workers: 1 });

    await closing.close();

    expect(await waiting).toMatchObject({ code: 'CLOSED' });
    expect(await outcome(theirs.receive())).toMatchObject({ code: 'CLOSED' });
    expect(await outcome(theirs.enqueue('z'))).toMatchObject({ code: 'CLOSED' });
    const again = [await one.receive({ timeoutMs: 0 }), await one.receive({ timeoutMs: 0 })];
    expect(again.map(({ attempt }) => attempt)).toEqual([1, 1]);
    expect(again.map(({ id }) => id).sort()).toEqual(deliveries.map(({ id }) => id).sort());
    await Promise.all(again.map((delivery) => delivery.ack()));
    expect(await completeAll(one, 0)).toEqual([]);
  });
}
