import { describe, expect, it } from 'vitest';
import { FailJob, isConclaveError } from '../../../src/index.js';
import { memberProbe } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/world.js';

const job = { id: 'one' };

describe('waitFor', () => {
  it('resolves with the result as soon as a worker has acknowledged the job', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    await producer.queue('q').enqueue(2, job);
    const others = world.watches(producer).length;
    const waiting = producer.queue('q').waitFor<number>('one');
    const delivery = await worker.queue('q').receive();
    await delivery.ack(4);
    const end = await world.run(waiting);
    expect(end).toEqual({ state: 'completed', result: 4 });
    expect(world.watches(producer)).toHaveLength(others);
  });

  it('returns a retained outcome immediately', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', job);
    await (await queue.receive()).ack();
    expect(await queue.waitFor('one', { timeoutMs: 0 })).toEqual({ state: 'completed', result: undefined });
    const { id } = await queue.enqueue('x');
    await (await queue.receive()).fail(new Error('bad'));
    expect(await queue.waitFor(id)).toEqual({ state: 'dead', reason: 'failed', error: 'Error: bad' });
  });

  it('resolves for a job whose outcome is not retained', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const { id } = await queue.enqueue('x');
    const waiting = queue.waitFor(id);
    await (await queue.receive()).ack();
    expect(await world.run(waiting)).toEqual({ state: 'completed', result: undefined });
  });

  // guarantees.md: proven-job-outcome
  it('waits through retries and lost workers for the final outcome', async () => {
    await using world = await World.open();
    const [producer, lost, worker] = [
      await world.client(),
      await world.client({ sessionTtlMs: 5_000 }),
      await world.client(),
    ];
    const { id } = await producer.queue('q', { attempts: 3 }).enqueue('x');
    let ended: unknown;
    void producer
      .queue('q')
      .waitFor(id)
      .then((end) => (ended = end));
    await lost.queue('q').receive();
    world.crash(lost);
    const again = worker.queue('q').receive();
    await world.advance(20_000);
    await (await again).retry({ delayMs: 1_000 });
    await world.advance(0);
    expect(ended).toBeUndefined();
    const third = worker.queue('q').receive();
    await world.advance(2_000);
    await (await third).fail('no');
    await world.advance(0);
    expect(ended).toEqual({ state: 'dead', reason: 'failed', error: 'no' });
  });

  it('reports a job that was canceled while waiting or while running', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id: 'waits' });
    const first = queue.waitFor('waits');
    await queue.cancel('waits');
    expect(await world.run(first)).toEqual({ state: 'cancelled' });
    await queue.enqueue('x', { id: 'runs' });
    const second = queue.waitFor('runs');
    const delivery = await queue.receive();
    await queue.cancel('runs');
    await world.settle();
    await world.run(delivery.retry());
    expect(await world.run(second)).toEqual({ state: 'cancelled' });
  });

  // guarantees.md: proven-job-outcome
  it('distinguishes canceled from completed jobs even with keepMs 0', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepMs: 0 });
    for (const id of ['waits', 'runs', 'done']) await queue.enqueue(id, { id });
    const outcomes = Promise.all(['waits', 'runs', 'done'].map((id) => queue.waitFor(id)));
    await world.settle();
    await queue.cancel('waits');
    const [runs, done] = [await queue.receive(), await queue.receive()];
    await queue.cancel('runs');
    await world.settle();
    await world.run(runs.retry());
    await done.ack();
    expect((await world.run(outcomes)).map(({ state }) => state)).toEqual([
      'cancelled',
      'cancelled',
      'completed',
    ]);
    expect(await queue.get('done')).toBeUndefined();
  });

  it('rejects immediately for an unknown job', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepMs: 10_000 });
    await expect(queue.waitFor('never')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await queue.enqueue('x', job);
    await (await queue.receive()).ack(1);
    await world.advance(20_000);
    await expect(queue.waitFor('one')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(queue.waitFor('')).rejects.toThrow(TypeError);
  });

  // guarantees.md: enqueue-once
  it('retains the outcome and the id for keepMs', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { keepMs: 60_000 });
    await queue.enqueue('x', job);
    await (await queue.receive()).ack();
    await world.advance(59_000);
    expect(await queue.enqueue('x', job)).toMatchObject({ created: false });
    await world.advance(20_000);
    expect(await queue.enqueue('x', job)).toMatchObject({ created: true });
  });

  it('waits for a job that was retried from the dead-letter queue', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', job);
    await (await queue.receive()).fail('no');
    await queue.deadLetters.retry('one');
    const waiting = queue.waitFor('one');
    await (await queue.receive()).ack('yes');
    expect(await world.run(waiting)).toEqual({ state: 'completed', result: 'yes' });
  });

  it('rejects on timeout or abort and leaves no watch behind', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue('x', job);
    const others = world.watches(client).length;
    const watched = (): number => world.watches(client).length - others;
    await expect(queue.waitFor('one', { timeoutMs: 0 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    const stop = new AbortController();
    const timed = queue.waitFor('one', { timeoutMs: 3_000 }).catch((error: unknown) => error);
    const stopped = queue.waitFor('one', { signal: stop.signal }).catch((error: unknown) => error);
    await world.advance(2_999);
    expect(watched()).toBe(2);
    stop.abort('enough');
    await world.advance(1);
    expect(await stopped).toBe('enough');
    expect(isConclaveError(await timed, 'WAIT_TIMEOUT')).toBe(true);
    expect(watched()).toBe(0);
    await (await queue.receive()).ack();
  });

  it('rejects when the client closes', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    await other.queue('q').enqueue('x', job);
    const waiting = client
      .queue('q')
      .waitFor('one')
      .catch((error: unknown) => error);
    await world.settle();
    await client.close();
    expect(await waiting).toMatchObject({ code: 'CLOSED' });
    await (await other.queue('q').receive()).ack();
  });

  // guarantees.md: proven-job-outcome
  it('reports an outcome that it missed during a partition and a compaction only if the outcome is retained', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    await producer.queue('q').enqueue('x', job);
    const { id } = await producer.queue('q').enqueue('y');
    const outcomes = Promise.all(
      ['one', id].map((each) =>
        producer
          .queue('q')
          .waitFor(each)
          .catch((error: unknown) => error),
      ),
    );
    await world.settle();
    world.partition(producer);
    await (await worker.queue('q').receive()).ack('done');
    await (await worker.queue('q').receive()).ack();
    world.compactUnderWatches(producer);
    world.heal(producer);
    const [kept, lost] = await world.run(outcomes);
    expect(kept).toEqual({ state: 'completed', result: 'done' });
    expect(lost).toMatchObject({ code: 'NOT_FOUND' });
  });

  // guarantees.md: proven-job-outcome
  it.each([
    ['a dead letter that was dropped', {}, 'fail'],
    ['a result that was kept for a moment', { keepMs: 1_000 }, 'ack'],
    ['a cancel that was kept for a moment', { keepMs: 1_000 }, 'cancel'],
  ])('does not guess after a compaction: %s', async (_, options, mode) => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    const queue = worker.queue('q', options);
    await queue.enqueue('x', job);
    const waiting = producer
      .queue('q')
      .waitFor('one')
      .catch((error: unknown) => error);
    await world.settle();
    world.partition(producer);
    if (mode === 'cancel') await queue.cancel('one');
    else if (mode === 'ack') await (await queue.receive()).ack(42);
    else await (await queue.receive()).fail('no');
    await queue.deadLetters.drop('one');
    await world.advance(30_000);
    world.compactUnderWatches(producer);
    world.heal(producer);
    expect(await world.run(waiting)).toMatchObject({ code: 'NOT_FOUND' });
  });

  it('does not report an outcome when another client deletes the body of a running job', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', job);
    const delivery = await queue.receive();
    const waiting = queue.waitFor('one').catch((error: unknown) => error);
    await world.settle();
    await world.store.remove('conclave/queue/q/job/one');
    expect(await world.run(waiting)).toMatchObject({ code: 'NOT_FOUND' });
    await delivery.ack();
  });

  it('reports a dead-letter job that was dropped before its outcome could be read', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    await producer.queue('q').enqueue('x', job);
    const waiting = producer.queue('q').waitFor('one');
    await world.settle();
    const isHistoricalRead = (op: { kind: string; revision?: bigint }): boolean =>
      op.kind === 'get' && (op.revision ?? 0n) > 0n;
    let isUnavailable = true;
    for (let i = 0; i < 1_000; i++) {
      const where = ({ then }: { then: readonly { kind: string; revision?: bigint }[] }): boolean =>
        isUnavailable && then.some(isHistoricalRead);
      world.dropRequest(producer, { method: 'txn', where });
    }

    await (await worker.queue('q').receive()).fail('no');
    await world.advance(500);
    await worker.queue('q').deadLetters.drop('one');
    await world.advance(10_000);
    isUnavailable = false;

    expect(await world.run(waiting)).toEqual({ state: 'dead', reason: 'failed', error: 'no' });
  });

  // guarantees.md: proven-job-outcome
  it('does not guess an outcome whose retention has expired', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    const queue = producer.queue('q', { keepMs: 60_000 });
    await queue.enqueue('x', job);
    const waiting = queue.waitFor('one').catch((error: unknown) => error);
    await world.settle();
    world.partition(producer);
    await (await worker.queue('q', { keepMs: 60_000 }).receive()).ack('done');
    await world.advance(120_000);
    world.compactUnderWatches(producer);
    world.heal(producer);
    expect(await world.run(waiting)).toMatchObject({ code: 'NOT_FOUND' });
  });

  // guarantees.md: proven-job-outcome
  it('reports a cancel that waited for space, despite a partition and a compaction', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    const queue = producer.queue('q');
    await queue.enqueue('x', job);
    const delivery = await worker.queue('q').receive();
    const waiting = queue.waitFor('one');
    await queue.cancel('one');
    world.partition(producer);
    world.engine.noSpace = true;
    await expect(world.run(delivery.retry())).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    await world.advance(2_000);
    world.engine.noSpace = false;
    await world.advance(2_000);
    world.compactUnderWatches(producer);
    world.heal(producer);
    expect(await world.run(waiting)).toEqual({ state: 'cancelled' });
  });

  it('keeps waiting while etcd is unavailable', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    await producer.queue('q').enqueue('x', job);
    world.partition(producer, { refuses: true });
    const waiting = producer.queue('q').waitFor('one');
    await world.advance(10_000);
    await worker.queue('q').work(
      () => {
        throw new FailJob('no');
      },
      { signal: AbortSignal.abort() },
    );
    await (await worker.queue('q').receive()).fail('no');
    world.heal(producer);
    expect(await world.run(waiting)).toMatchObject({ state: 'dead' });
  });

  // guarantees.md: etcd-lost-event
  // versions.md: versions
  it('detects the outcome within 15 s if etcd drops the event', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    await producer.queue('q').enqueue('x', job);
    const waiting = producer.queue('q').waitFor('one');
    await world.settle();
    world.lagWatches(producer, 3_600_000);
    await (await worker.queue('q').receive()).ack(1);
    const end = await world.run(waiting, { limitMs: 15_000 });
    expect(end).toEqual({ state: 'completed', result: 1 });
  });

  // guarantees.md: proven-job-outcome
  it('finds an outcome in the history if the watch missed it, even with keepMs 0', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    const queue = worker.queue('q', { keepMs: 0 });
    for (const id of ['done', 'cancelled']) await queue.enqueue('x', { id });
    const waiting = Promise.all(['done', 'cancelled'].map((id) => producer.queue('q').waitFor(id)));
    await world.settle();
    for (let i = 0; i < 100; i++) await world.store.put('other', String(i));
    world.lagWatches(producer, 3_600_000);
    await queue.cancel('cancelled');
    for (let i = 0; i < 100; i++) await world.store.put('other', String(i));
    await (await queue.receive()).ack();
    for (let i = 0; i < 100; i++) await world.store.put('other', String(i));
    const before = world.calls(producer).length;
    expect(await world.run(waiting, { limitMs: 16_000 })).toEqual([
      { state: 'completed', result: undefined },
      { state: 'cancelled' },
    ]);
    const calls = world.calls(producer).slice(before);
    expect(calls.filter(({ request }) => request !== memberProbe).length).toBeLessThan(40);
  });
});

it('waitFor reports the run that it waited for, even if the id is reused during an outage', async () => {
  await using world = await World.open();
  const [queue, reader] = [(await world.client()).queue('q'), await world.client()];
  await queue.enqueue(1, { id: 'x' });
  const outcome = reader.queue('q').waitFor('x');
  await world.settle();
  world.partition(reader);
  await (await queue.receive()).ack('first');
  await queue.enqueue(2, { id: 'x', reuseId: true });
  for (let i = 0; i < 50; i++) await world.store.put('unrelated', '');
  await world.store.remove('unrelated');
  await (await queue.receive()).ack('second');
  await queue.enqueue(3, { id: 'x', reuseId: true });

  world.heal(reader);

  expect(await world.run(outcome)).toEqual({ state: 'completed', result: 'first' });
});
