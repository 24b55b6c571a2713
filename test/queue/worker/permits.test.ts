import { describe, expect, it } from 'vitest';
import { WaitTimeoutError } from '../../../src/base/errors.js';
import { World } from '../../../src/testing/index.js';
import { errorMatching } from '../../support/error-matching.js';
import { isClaim, isSettlement } from '../requests.js';

const atMaxRunning = errorMatching(WaitTimeoutError, /\b1 (running )?jobs?\b/);

describe('with maxRunning', () => {
  it('a job whose settlement is waiting for space still counts as running', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { maxRunning: 1 });
    await queue.enqueueAll([{ value: 1 }, { value: 2 }]);
    const delivery = await queue.receive();
    world.engine.noSpace = true;
    await expect(world.run(delivery.retry({ delayMs: 0 }))).rejects.toMatchObject({
      code: 'RESOURCE_EXHAUSTED',
    });
    const other = (await world.client()).queue('q', { maxRunning: 1 });
    world.engine.noSpace = false;
    world.delayRequest(client, { method: 'txn', where: isSettlement, ms: 500, isSilent: true });
    await expect(world.run(other.receive({ timeoutMs: 0 }))).rejects.toThrow(atMaxRunning);
    await world.advance(2_000);
    const next = await queue.receive({ timeoutMs: 0 });
    expect(next.value).toBe(2);
    await next.ack();
    await (await queue.receive()).ack();
  });

  it('a job whose claim is in flight counts as running, even if the caller has given up', async () => {
    await using world = await World.open();
    const [timingOut, other] = [await world.client(), await world.client()];
    await other.queue('q').enqueueAll([{ value: 1 }, { value: 2 }]);
    world.dropReply(timingOut, { method: 'txn', where: isClaim, isSilent: true });
    const giveUp = new AbortController();
    const waiting = timingOut.queue('q', { maxRunning: 1 }).receive({ signal: giveUp.signal });
    await world.advance(500);
    giveUp.abort(new Error('enough'));
    await expect(waiting).rejects.toThrow('enough');
    await world.settle();
    expect(await other.queue('q').inspect()).toMatchObject({ running: [{}] });
    await expect(world.run(other.queue('q', { maxRunning: 1 }).receive({ timeoutMs: 0 }))).rejects.toThrow(
      atMaxRunning,
    );
    const next = await world.run(other.queue('q', { maxRunning: 1 }).receive());
    expect(await other.queue('q').inspect()).toMatchObject({ running: [{ id: next.id }] });
    await next.ack();
    await (await world.run(other.queue('q').receive())).ack();
  });

  // guarantees.md: limits-at-claim
  describe.each(['claim', 'return', 'ack'])('a job whose %s is in flight at close', (step) => {
    async function startClosing(world: World, options = {}) {
      const [closing, other] = [await world.client(), await world.client()];
      const queue = other.queue('q', { maxRunning: 1 });
      await queue.enqueueAll([{ value: 1 }, { value: 2 }]);
      if (step === 'claim') world.dropReply(closing, { method: 'txn', where: isClaim, isSilent: true });
      else world.dropRequest(closing, { method: 'txn', where: isSettlement, isSilent: true });
      closing
        .queue('q', { maxRunning: 1 })
        .receive()
        .then(async (delivery) => (step === 'ack' ? delivery.ack() : undefined))
        .catch(() => {});
      await world.advance(100);
      return { queue, closed: closing.close(options) };
    }

    it('keeps its permit', async () => {
      await using world = await World.open();
      const { queue, closed } = await startClosing(world);

      await using next = await world.run(queue.receive());

      expect(await queue.inspect()).toMatchObject({ running: [{ id: next.id }] });
      expect(next.value).toBe(step === 'ack' ? 2 : 1);
      await world.run(closed);
    });

    it('loses its permit with its claim if close times out', async () => {
      await using world = await World.open();
      const { queue, closed } = await startClosing(world, { drainTimeoutMs: 200 });
      await world.run(closed);

      // A pending settlement makes `close` leave the session to expire.
      await using next = await world.run(queue.receive({ timeoutMs: step === 'claim' ? 100 : 15_000 }));

      expect(await queue.inspect()).toMatchObject({ running: [{ id: next.id }] });
    });
  });

  it('close releases the permit of a returned job, even if it leaves the session to expire', async () => {
    await using world = await World.open();
    const [closing, other] = [await world.client(), await world.client()];
    await other.queue('q').enqueue(1);
    await closing.queue('q', { maxRunning: 1 }).receive();
    let finish = () => {};
    const running = closing.mutex('m').run(() => new Promise<void>((resolve) => (finish = resolve)));
    await world.settle();
    world.latency(closing, { requestMs: 5, replyMs: 5 });

    await world.run(closing.close({ drainTimeoutMs: 200 }));

    await (await world.run(other.queue('q', { maxRunning: 1 }).receive({ timeoutMs: 0 }))).ack();
    finish();
    await world.run(running.catch(() => {}));
    await world.advance(15_000);
  });

  it('a receive keeps waiting while etcd is unavailable', async () => {
    await using world = await World.open();
    const [producer, worker] = [await world.client(), await world.client()];
    await producer.queue('q').enqueue(1);
    world.partition(worker, { refuses: true });
    const queue = worker.queue('q', { maxRunning: 1 });
    const waiting = queue.receive({ timeoutMs: 60_000 });
    await expect(world.run(queue.receive({ timeoutMs: 0 }))).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    await world.advance(20_000);
    world.heal(worker);
    await (await world.run(waiting)).ack();
  });
});
