import { describe, expect, it, vi } from 'vitest';
import { type Delivery, UnstorableResultError } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { deleteClaim } from '../stored.js';

describe('a step of a job', () => {
  it('runs once, even if later attempts in other processes reach it again', async () => {
    await using world = await World.open();
    const [one, other] = [await world.client(), await world.client()];
    const queue = one.queue('q', { backoff: { minMs: 1_000, maxMs: 1_000 } });
    await queue.enqueue({ cents: 250 }, { id: 'job' });
    const done: string[] = [];
    const work = async (delivery: Awaited<ReturnType<typeof queue.receive>>): Promise<unknown> => {
      const charge = await delivery.step('charge', () => {
        done.push('charge');
        return { receipt: 7, at: new Date(0) };
      });
      const [mail] = await Promise.all([
        delivery.step('mail', () => done.push('mail')),
        delivery.step('log', () => void done.push('log')),
      ]);
      if (delivery.attempt === 1) throw new Error('the printer is out of paper');
      return [charge, mail];
    };
    const first = await queue.receive();
    await work(first).catch((error: unknown) => first.retry({ error }));
    await world.advance(2_000);
    const second = await other.queue('q').receive();

    const result = await work(second);

    expect(second.value).toEqual({ cents: 250 });
    expect(result).toEqual([{ receipt: 7, at: '1970-01-01T00:00:00.000Z' }, 2]);
    expect(done).toEqual(['charge', 'mail', 'log']);
    await second.ack();
    expect((await world.store.get('conclave/queue/q/job/job')).kvs).toEqual([]);
  });

  it('that fails is not recorded and can be retried immediately', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x');
    const delivery = await queue.receive();
    const fail = (): never => {
      throw new Error('no');
    };
    expect(await outcome(delivery.step('charge', fail))).toMatchObject({ message: 'no' });
    expect(await delivery.step('charge', () => 'yes')).toBe('yes');
    expect(await outcome(delivery.step('charge', fail))).toBeInstanceOf(TypeError);
    await delivery.ack();
  });

  it.each(['work', 'workBatches'])(
    'whose name is repeated in a loop fails the job under %s',
    async (method) => {
      await using world = await World.open();
      const queue = (await world.client()).queue('q', { attempts: 2 });
      await queue.enqueue('x', { id: 'job' });
      const paid: string[] = [];
      const pay = async (job: Delivery): Promise<void> => {
        for (const person of ['ann', 'ben']) await job.step('pay', () => void paid.push(person));
      };

      if (method === 'work') void queue.work(pay, { onError() {} });
      else void queue.workBatches(([job]) => pay(job!), { onError() {} });

      expect(await world.run(queue.waitFor('job'))).toMatchObject({
        state: 'dead',
        error: expect.stringMatching(/^TypeError.*"pay"/) as unknown,
      });
      expect(paid).toEqual(['ann']);
    },
  );

  it('rejects a second call while the first is running', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x');
    await using delivery = await queue.receive();

    const calls = ['ann', 'ben'].map((person) => outcome(delivery.step('pay', () => person)));

    expect(await Promise.all(calls)).toEqual(['ann', expect.any(TypeError)]);
  });

  it.each<[string, unknown]>([
    ['a bigint', { id: 42n }],
    ['too large', 'x'.repeat(900_000)],
    ['a function', () => {}],
    ['a Set', { to: new Set(['ann']) }],
    ['a Map after a function', { format: () => {}, sizes: new Map([[1, 2]]) }],
    ['a promise', [Promise.resolve(1)]],
    ['NaN', NaN],
  ])('whose result is %s returns it unchanged, and rejects in later attempts', async (name, result) => {
    using warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue(`step with ${name}`);
    await queue.enqueue('x', { id: 'job' });
    const load = vi.fn<() => unknown>(() => result);
    const first = await queue.receive();

    expect(await first.step('load', load)).toBe(result);
    expect(warn).toHaveBeenCalledOnce();
    await first.fail('no');
    await queue.deadLetters.retry('job');
    await using second = await queue.receive();

    const error = await outcome(second.step('load', load));
    expect(error).toBeInstanceOf(UnstorableResultError);
    expect(String(error)).toMatch(/"load".*catch.*rename/);
    // A loop that catches that error must not skip its other iterations.
    expect(String(await outcome(second.step('load', load)))).toMatch(/^TypeError.*called twice/);
    expect(load).toHaveBeenCalledOnce();
  });

  it('does not quote a value from the error of a toJSON', async () => {
    using warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x');
    const load = () => ({ toJSON: (): unknown => JSON.parse('hunter2') });
    const first = await queue.receive();

    await first.step('load', load);
    await first.release();
    await using second = await queue.receive();

    for (const text of [String(warn.mock.calls[0]?.[0]), String(await outcome(second.step('load', load)))]) {
      expect(text).toContain('"load"');
      expect(text).not.toContain('hunter2');
    }
  });

  it('stores a result that JSON only re-encodes', async () => {
    using _ = vi.spyOn(process, 'emitWarning').mockReturnValue();
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x');
    const load = () => ({ bytes: Buffer.of(1), format: () => {}, list: [undefined] });

    for (let attempt = 0; attempt < 2; attempt++) {
      await using delivery = await queue.receive();
      expect(await delivery.step('load', load)).toEqual({
        bytes: { type: 'Buffer', data: [1] },
        list: [null],
      });
    }
  });

  it('is not recorded by a worker that has lost the job', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    await client.queue('q').enqueue('x', { id: 'job' });
    const lost = await client.queue('q').receive();
    await deleteClaim(world, lost);
    const next = await world.run(other.queue('q').receive());
    expect(await outcome(lost.step('charge', () => 'late'))).toMatchObject({ code: 'HOLD_LOST' });
    expect(lost.signal.aborted).toBe(true);
    expect(await next.step('charge', () => 'mine')).toBe('mine');
    await next.ack();
  });

  it('does not run again when the job is retried from the dead-letter queue', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id: 'job' });
    const first = await queue.receive();
    await first.step('charge', () => 'paid');
    await first.fail('no');
    await queue.deadLetters.retry('job');
    const second = await queue.receive();
    expect(await second.step('charge', () => 'paid twice')).toBe('paid');
    await second.ack();
  });

  it('emits no event', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    const kinds: string[] = [];
    const reading = (async () => {
      for await (const { kind } of queue.events()) {
        kinds.push(kind);
        if (kind === 'completed') return;
      }
    })();
    await world.settle();
    await queue.enqueue('x');
    const delivery = await queue.receive();
    await delivery.step('charge', () => 'paid');
    await delivery.ack();
    await world.run(reading);
    expect(kinds).toEqual(['watching', 'enqueued', 'started', 'completed']);
  });
});
