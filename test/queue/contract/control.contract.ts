import { expect, it } from 'vitest';
import { until } from '../../lock/harness.js';
import type { Harness } from '../../lock/harness.js';
import { outcome } from '../../lock/observe.js';
import {
  expectNothing,
  mark,
  pairOn,
  completeNext,
  completeAll,
  collectEventsUntil,
  untilAborted,
  untilState,
  withSlots,
} from '../pair.js';
import { deleteClaim } from '../stored.js';

const hourMs = 3_600_000;

/**
 * Tests how any process can control and observe a queue: pausing, canceling, limits, schedules, events and
 * inspection.
 */
export function controlContract(harness: Harness): void {
  it('holds back a group until its pause has ended and its rate has a token', async () => {
    const { one, other } = pairOn(harness);
    await one.setLimits({ group: 'a', concurrency: 3, rate: { max: 2, perMs: hourMs } });
    await one.enqueueAll([1, 2, 3].map((value) => ({ value, group: 'a' })));
    await (await other.receive()).postpone({ delayMs: hourMs, pause: 'group' });
    await one.pause({ group: 'a', forMs: 1 });
    await expectNothing(other);

    await one.resume({ group: 'a' });
    expect((await completeNext(other)).value).toBe(2);
    await expectNothing(other);
    await one.setLimits({ group: 'a', rate: null });
    expect((await completeNext(other)).value).toBe(3);
  });

  it('delivers no jobs from when any process pauses it until any process resumes it', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue('x');
    const running = await one.receive();
    await one.pause();
    await one.pause();
    await other.enqueue('y');
    await expectNothing(other);
    expect(await other.inspect()).toMatchObject({ isPaused: true, ready: 1, running: [{}] });
    await running.ack();
    const waiting = other.receive();
    await untilState(one, { workers: 1 });

    await other.resume();

    expect((await waiting).value).toBe('y');
    await (await waiting).ack();
    expect(await one.inspect()).toMatchObject({ isPaused: false });
    await one.resume(); // no effect
  });

  it('cancels a job that is ready, delayed or waiting for its group', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue('x', { id: 'waiting' });
    await one.enqueue('x', { id: 'delayed', delayMs: hourMs });
    await one.enqueueAll([
      { value: 'first', id: 'first', group: 'g' },
      { value: 'x', id: 'grouped', group: 'g' },
      { value: 'third', group: 'g' },
    ]);
    await untilState(one, { ...withSlots(1, { ready: 1, grouped: 3 }), delayed: 1 });

    for (const id of ['waiting', 'delayed', 'grouped']) {
      expect(await other.cancel(id)).toBe('waiting');
      expect(await one.waitFor(id)).toEqual({ state: 'cancelled' });
      expect(await one.cancel(id)).toBeUndefined();
    }

    await untilState(one, { ...withSlots(1, { ready: 0, grouped: 2 }), delayed: 0 });
    expect([(await completeNext(one)).value, (await completeNext(one)).value]).toEqual(['first', 'third']);
    await expectNothing(other);
    expect(await one.cancel('never put')).toBeUndefined();
  });

  it('passes the slot of a canceled job to the next job of its group', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueueAll([
      { value: 'x', id: 'first', group: 'g' },
      { value: 'y', group: 'g' },
    ]);
    await untilState(one, withSlots(1, { ready: 0, grouped: 2 }));
    expect(await other.cancel('first')).toBe('waiting');
    expect((await completeNext(one)).value).toBe('y');
  });

  it('notifies the worker of a canceled job and does not retry the job when the handler throws', async () => {
    const { one, other } = pairOn(harness, { backoff: { minMs: 0 } });
    await one.enqueue('x', { id: 'job' });
    const stop = new AbortController();
    const started = mark();
    const working = other.work(
      async ({ signal }) => {
        started.reach();
        await untilAborted(signal);
        throw signal.reason;
      },
      { signal: stop.signal },
    );
    await started.reached;
    expect(await one.cancel('job')).toBe('running');
    expect(await one.waitFor('job')).toEqual({ state: 'cancelled' });
    stop.abort();
    await working;
    expect(await one.inspect()).toMatchObject({ ready: 0, delayed: 0, dead: 0, running: [] });
  });

  it('completes a canceled job that is acknowledged anyway, and cancels one that is retried', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue('x', { id: 'done' });
    await one.enqueue('x', { id: 'retried' });
    const deliveries = [await other.receive(), await other.receive()];
    for (const delivery of deliveries) {
      expect(await one.cancel(delivery.id)).toBe('running');
      await untilAborted(delivery.signal);
      expect(delivery.isCancelled).toBe(true);
    }
    await deliveries[0]!.ack('made it');
    await deliveries[1]!.retry({ delayMs: 0 });
    expect(await one.waitFor('done')).toEqual({ state: 'completed', result: 'made it' });
    expect(await one.waitFor('retried')).toEqual({ state: 'cancelled' });
    await expectNothing(one);
  });

  it('runs at most maxRunning jobs concurrently across all processes', async () => {
    const { one, other } = pairOn(harness, { maxRunning: 2 });
    await one.enqueueAll([1, 2, 3, 4].map((value) => ({ value })));
    const first = await one.receive();
    const second = await other.receive();
    expect(await outcome(other.receive({ timeoutMs: 0 }))).toMatchObject({
      code: 'WAIT_TIMEOUT',
      message: expect.stringMatching(/\b2 (running )?jobs\b/) as unknown,
    });
    const third = other.receive();
    await first.ack();
    expect((await third).value).toBe(3);
    await second.retry({ delayMs: hourMs });
    expect((await completeNext(one)).value).toBe(4);
    await (await third).ack();
  });

  it('fires each occurrence of a schedule once, even if two processes run maintenance', async () => {
    const { one, other } = pairOn(harness);
    const everyMs = 1_000;
    const [mine, theirs] = [
      await one.schedule('tick', { everyMs }, 'x', { catchUp: 'all' }),
      await other.schedule('tick', { everyMs }, 'x', { catchUp: 'all' }),
    ];
    const firstAt = mine.next!.getTime();
    expect((theirs.next!.getTime() - firstAt) % everyMs).toBe(0);
    const stop = new AbortController();
    const ids: string[] = [];
    const working = [one, other].map((queue) =>
      queue.work(({ id }) => void ids.push(id), { signal: stop.signal }),
    );
    await until(async () => Math.min(ids.length, 2), 2);
    expect(await one.schedules()).toMatchObject([{ name: 'tick', everyMs, value: 'x' }]);
    expect(await other.unschedule('tick')).toBe(true);
    expect(await one.unschedule('tick')).toBe(false);
    await untilState(one, { ready: 0, running: [] });
    stop.abort();
    await Promise.all(working);
    expect(ids.every((id) => id.startsWith('tick@'))).toBe(true);
    const occurrences = ids.map((id) => Date.parse(id.slice('tick@'.length))).sort((a, b) => a - b);
    const first = occurrences[0]!;
    expect(occurrences).toEqual(occurrences.map((_, i) => first + i * everyMs));
    expect(Math.abs(firstAt - first) % everyMs).toBe(0);
    expect(await one.schedules()).toEqual([]);
  });

  it('emits the lifecycle events of a job in order, and events for pause and resume', async () => {
    const { one, other } = pairOn(harness);
    const collected = await collectEventsUntil(one, 'resumed');
    const { id } = await other.enqueue('x', { priority: 3, group: 'g' });
    const first = await other.receive();
    await first.progress('half');
    await first.retry({ delayMs: 0, error: 'busy' });
    await (await one.receive()).release();
    const last = await other.receive();
    await last.ack('result');
    await other.pause().then(() => other.resume());

    const events = await collected();
    expect(events).toMatchObject([
      { kind: 'enqueued', id, priority: 3, group: 'g', until: undefined },
      { kind: 'started', id, attempt: 1, fencingToken: first.fencingToken },
      { kind: 'progress', id, value: 'half' },
      { kind: 'retrying', id, attempt: 1, error: 'busy' },
      { kind: 'started', id, attempt: 2 },
      { kind: 'returned', id },
      { kind: 'started', id, attempt: 2, fencingToken: last.fencingToken },
      { kind: 'completed', id, result: 'result' },
      { kind: 'paused' },
      { kind: 'resumed' },
    ]);
    const revisions = events.map(({ revision }) => revision);
    expect(revisions).toEqual([...revisions].sort((a, b) => (a < b ? -1 : 1)));
  });

  it('emits events for jobs that are dead-lettered, retried, dropped or canceled, or that lose their worker', async () => {
    const { one, other } = pairOn(harness);
    const collected = await collectEventsUntil(one, 'cancelled');
    await other.enqueue('x', { id: 'job' });
    await (await other.receive()).fail('no');
    await other.deadLetters.retry('job');
    await (await other.receive()).fail('no');
    await other.deadLetters.drop('job');
    await other.enqueue('x', { id: 'job' });
    await deleteClaim(harness.one, await other.receive());
    const last = await other.receive();
    await one.cancel('job');
    await last.retry({ delayMs: 0 });
    expect((await collected()).map((event) => event.kind)).toEqual([
      ...['enqueued', 'started', 'dead', 'retried', 'started', 'dead', 'dropped'],
      ...['enqueued', 'started', 'crashed', 'started', 'cancelling', 'cancelled'],
    ]);
  });

  it('reports the number of jobs in each state and the worker of each running job', async () => {
    const { one, other } = pairOn(harness);
    await one.enqueue('x', { id: 'dead' });
    await (await other.receive()).fail('no');
    await one.enqueueAll([
      { value: 'x', id: 'run', priority: 9 },
      { value: 'x' },
      { value: 'x' },
      { value: 'x', delayMs: hourMs },
    ]);
    await one.enqueueAll([1, 2, 3].map((value) => ({ value, group: 'g' })));
    const running = await other.receive();
    await untilState(one, {
      ...withSlots(1, { ready: 2, grouped: 3 }),
      delayed: 1,
      dead: 1,
      workers: 0,
      isPaused: false,
    });
    const state = await one.inspect();
    expect(state.running).toMatchObject([{ id: 'run', attempt: 1, isOrphan: false, holder: {} }]);
    await running.ack();
    expect(await completeAllReady(one)).toBe(5);
    const later = await one.inspect();
    expect(later).toMatchObject({ ready: 0, delayed: 1, grouped: 0, dead: 1, running: [] });
    expect(later.revision).toBeGreaterThan(state.revision);
  });

  /** Completes two ready jobs and three jobs of a group, each of which unblocks the next. */
  async function completeAllReady(queue: Parameters<typeof completeAll>[0]): Promise<number> {
    return (await completeAll(queue, 5)).length;
  }
}
