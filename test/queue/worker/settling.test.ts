import { describe, expect, it } from 'vitest';
import {
  type Conclave,
  ConflictError,
  type Delivery,
  HoldLostError,
  OutcomeUnknownError,
  ResourceExhaustedError,
} from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { isFormat2 } from '../../support/queue-format.js';
import { isReclaim, isSettlement } from '../requests.js';
import { deleteClaim } from '../stored.js';

interface Harness {
  readonly worker: Conclave;
  readonly other: Conclave;
  readonly delivery: Delivery;
}

/** Sets up a worker that holds the only job of a queue, and a second client. */
async function harness(world: World, options: { id?: string } = {}): Promise<Harness> {
  const worker = await world.client({ sessionTtlMs: 12_000 });
  const other = await world.client({ sessionTtlMs: 12_000 });
  await other.queue('q').enqueue('x', options);
  const delivery = await worker.queue('q').receive();
  return { worker, other, delivery };
}

describe('an ack', () => {
  it('that is lost together with the session has an unknown outcome, because a missing claim does not prove success', async () => {
    await using world = await World.open();
    const { worker, other, delivery } = await harness(world);
    world.lagWatches(worker, 5_000); // so that the worker does not notice that its session has expired
    world.dropRequest(worker, { method: 'txn', where: isSettlement });
    const next = other.queue('q').receive();

    const acked = outcome(delivery.ack());
    await world.expireSession(worker);
    const again = await world.run(next);

    // In format 2, the receipt shows that the ack was not applied.
    expect(await world.run(acked)).toBeInstanceOf(isFormat2() ? HoldLostError : OutcomeUnknownError);
    expect(again.attempt).toBe(2);
    await again.ack();
  });

  it.each(['before', 'after'])(
    'that is lost is not confirmed by the removal of its claim, %s another worker claims the job',
    async (when) => {
      await using world = await World.open();
      const { worker, other, delivery } = await harness(world);
      const next = when === 'after' ? other.queue('q').receive() : undefined;
      world.lagWatches(worker, 5_000);
      world.dropRequest(worker, { method: 'txn', where: isSettlement });

      const acked = outcome(delivery.ack());
      await deleteClaim(world, delivery);
      const again = next && (await world.run(next));

      expect(await world.run(acked)).toBeInstanceOf(HoldLostError);
      await (again ?? (await world.run(other.queue('q').receive()))).ack();
    },
  );

  it('succeeds even if its response is lost', async () => {
    await using world = await World.open();
    const { worker, other, delivery } = await harness(world);
    world.dropReply(worker, { method: 'txn', where: isSettlement });

    await world.run(delivery.ack());

    expect(await other.queue('q').inspect()).toMatchObject({ ready: 0, running: [] });
  });

  it('that is in flight when the session passes its deadline has an unknown outcome', async () => {
    await using world = await World.open();
    const { worker, other, delivery } = await harness(world);
    world.partition(worker, { blocks: 'replies' });

    const acked = outcome(delivery.ack());
    await world.advance(18_000); // includes one request timeout, because the response may still arrive

    expect(await acked).toBeInstanceOf(OutcomeUnknownError);
    expect(await other.queue('q').inspect()).toMatchObject({ ready: 0, running: [] });
  });

  // guarantees.md: worker-crash
  it('rejects if the worker was paused past its deadline, and another worker completes the job once', async () => {
    await using world = await World.open();
    const { worker, other, delivery } = await harness(world);
    const next = other.queue('q').receive();
    world.pause(worker);
    await world.advance(20_000);
    const again = await next;
    await again.ack();
    world.resume(worker);

    await expect(delivery.ack()).rejects.toThrow(HoldLostError);
    expect(again.attempt).toBe(2);
    expect(await other.queue('q').inspect()).toMatchObject({ ready: 0, running: [], dead: 0 });
  });

  it.each(['disposed of', 'released'])(
    'rejects after the delivery was %s, because the job was returned',
    async (mode) => {
      await using world = await World.open();
      const { other, delivery } = await harness(world);
      if (mode === 'released') await delivery.release();
      else await delivery[Symbol.asyncDispose]();

      await expect(delivery.ack()).rejects.toThrow(ConflictError);
      await expect(delivery.retry()).rejects.toThrow(ConflictError);

      const next = await other.queue('q').receive();
      expect(next.attempt).toBe(1);
      await next.ack();
    },
  );

  it('rejects a result that is too large or not serializable as JSON, and the delivery remains held', async () => {
    await using world = await World.open();
    const { other, delivery } = await harness(world, { id: 'one' });

    await expect(delivery.ack('x'.repeat(1_000_000))).rejects.toThrow(RangeError);
    await expect(delivery.ack(() => {})).rejects.toThrow(TypeError);
    await expect(delivery.progress('x'.repeat(1_000_000))).rejects.toThrow(RangeError);

    expect(delivery.isHeld()).toBe(true);
    await delivery.ack('small');
    expect(await other.queue('q').inspect()).toMatchObject({ ready: 0, running: [] });
  });
});

describe('while etcd is over quota', () => {
  it('an ack succeeds with or without a result', async () => {
    await using world = await World.open();
    const { worker, other, delivery } = await harness(world);
    await other.queue('q').enqueue('y');
    const second = await worker.queue('q').receive();
    world.engine.noSpace = true;

    await world.run(delivery.ack());
    await world.run(second.ack('a result that cannot be kept'));

    world.engine.noSpace = false;
    expect(await other.queue('q').inspect()).toMatchObject({ ready: 0, running: [] });
  });

  it('enqueue rejects', async () => {
    await using world = await World.open();
    const { other, delivery } = await harness(world);
    world.engine.noSpace = true;

    const enqueued = await world.run(outcome(other.queue('q').enqueue('y')));

    expect(enqueued).toBeInstanceOf(OutcomeUnknownError);
    world.engine.noSpace = false;
    await delivery.ack();
  });

  it('a retry rejects, and is applied once there is space', async () => {
    await using world = await World.open();
    const { other, delivery } = await harness(world);
    world.engine.noSpace = true;

    const retried = await world.run(outcome(delivery.retry({ delayMs: 0 })));

    expect(retried).toBeInstanceOf(ResourceExhaustedError);
    world.engine.noSpace = false;
    const again = await world.run(other.queue('q').receive());
    expect(again.attempt).toBe(2);
    await again.ack();
  });

  it('a canceled job finishes as soon as there is space', async () => {
    await using world = await World.open();
    const { other, delivery } = await harness(world, { id: 'one' });
    await other.queue('q').cancel('one');
    await world.settle();
    expect(delivery.isCancelled).toBe(true);
    world.engine.noSpace = true;

    const returned = await world.run(outcome(delivery.release()));

    expect(returned).toBeInstanceOf(ResourceExhaustedError);
    world.engine.noSpace = false;
    await world.advance(2_000);
    expect(await other.queue('q').inspect()).toMatchObject({ ready: 0, running: [] });
  });
});

describe('a cancel', () => {
  it('finishes the job if it arrives between the read and the write that recover the job of a lost worker', async () => {
    await using world = await World.open();
    const { worker, other } = await harness(world, { id: 'one' });
    const third = await world.client();
    const next = outcome(other.queue('q').receive({ timeoutMs: 20_000 }));
    await world.advance(1_000);
    let cancelled: Promise<unknown> | undefined;
    world.delayRequest(other, { method: 'txn', where: isReclaim, ms: 1_000 });
    world.onProbe('queue.orphans', () => {
      cancelled ??= third.queue('q').cancel('one');
    });

    await world.expireSession(worker);
    await world.advance(25_000);

    expect(await cancelled).toBe('running');
    expect(await next).toMatchObject({ code: 'WAIT_TIMEOUT' });
  });
});

describe('a job', () => {
  it('that is retried with an infinite delay is never delivered again', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x');
    await (await queue.receive()).retry({ delayMs: Infinity });

    const next = outcome(queue.receive({ timeoutMs: 600_000 }));
    await world.advance(600_000);

    expect(await next).toMatchObject({ code: 'WAIT_TIMEOUT' });
  });
});
