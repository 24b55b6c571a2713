import { once } from 'node:events';
import { inspect } from 'node:util';
import { describe, expect, expectTypeOf, it } from 'vitest';
import type { BatchContext, Conclave, Delivery, ProcessDelivery } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

it.each(['work', 'workBatches', 'onError'])('%s sees one last attempt after a lost worker', async (where) => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q', { attempts: 9 });
  await world.run(client.queue('q', { attempts: 2 }).enqueueFlow([{ id: 'a', value: 1, group: 'g' }]));
  await world.run(queue.receive());
  await world.run(queue.forceRelease('a'));
  const seen: string[] = [];
  const record = (job?: Delivery): void => void seen.push(`${job?.attempt} ${job?.isLastAttempt}`);
  const fail = (job?: Delivery): never => {
    if (where !== 'onError') record(job);
    throw new Error('failed');
  };

  if (where === 'workBatches') void queue.workBatches(([job]) => fail(job), { onError() {} });
  else void queue.work(fail, { onError: (_, job) => where === 'onError' && record(job) });

  expect(await world.run(queue.waitFor('a'))).toMatchObject({ state: 'dead' });
  await world.settle();
  expect(seen).toEqual(['2 false', '3 true']);
});

it.each(['cancel', 'forceRelease'] as const)('an attempt is no longer the last after %s', async (method) => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { attempts: 1 });
  await queue.enqueue(1, { id: 'a' });
  const job = await queue.receive();
  expect(job.isLastAttempt).toBe(true);

  await queue[method]('a');
  await world.advance(1_000);

  expect(job.isLastAttempt).toBe(false);
});

describe('a final-failure hook', () => {
  type Attempt = (job: Delivery, world: World, client: Conclave) => unknown;
  const fail = (): never => {
    throw new Error('failed');
  };
  const timeOut = ({ signal }: Delivery) => once(signal, 'abort');
  const cutOff: Attempt = (_, world, client) => (world.partition(client), fail());
  const cancelUnnoticed: Attempt = async (_, world, client) => {
    world.partition(client, { refuses: true });
    await (await world.client()).queue('q').cancel('a');
    world.heal(client);
    fail();
  };
  const overQuota: Attempt = (_, world) => ((world.engine.noSpace = true), fail());

  it.each<[string, string, Attempt]>([
    ['a timeout', 'dead', timeOut],
    ['a failure over quota', 'dead', overQuota],
    ['a failure that cannot be stored', 'dead', cutOff],
    ['an error after postpone', 'dead', (job) => job.postpone({ delayMs: 100 }).then(fail)],
    ['an error after ack', 'completed', (job) => job.ack().then(fail)],
    ['a result that cannot be stored', 'completed', () => 1n],
    ['a cancel that the worker has not noticed', 'cancelled', cancelUnnoticed],
  ])('in onError runs once per dead letter after %s', async (_, state, first) => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 3_000 });
    const queue = client.queue('q', { attempts: 1, timeoutMs: 1_000 });
    await queue.enqueue(1, { id: 'a' });
    let [runs, hooks] = [0, 0];

    void queue.work((job) => (runs++ === 0 ? first(job, world, client) : fail()), {
      onError: (_, job) => job?.isLastAttempt && hooks++,
    });
    await world.advance(10_000);
    world.heal(client);
    world.engine.noSpace = false;
    await world.advance(60_000);

    expect(await queue.get('a')).toMatchObject({ state });
    expect(hooks).toBe(state === 'dead' ? 1 : 0);
  });

  it.each(['work', 'workBatches'])(
    'in a handler of %s runs for a timeout, not for a stop',
    async (method) => {
      await using world = await World.open();
      const queue = (await world.client()).queue('q', { attempts: 1, timeoutMs: 1_000 });
      await queue.enqueue(1);
      const seen: boolean[] = [];
      const handler = (job: Delivery) => timeOut(job).then(() => (seen.push(job.isLastAttempt), fail()));

      for (const ms of [500, 2_000]) {
        const stop = new AbortController();
        const options = { signal: stop.signal, onError() {} };
        if (method === 'work') void queue.work(handler, options);
        else void queue.workBatches((jobs) => Promise.all(jobs.map(handler)), options);
        await world.advance(ms);
        stop.abort();
      }

      expect(seen).toEqual([false, true]);
    },
  );
});

describe.each(['work', 'workBatches', 'receive'])('a last attempt under %s during a shutdown', (method) => {
  const declined = new Error('declined');
  const fail = (): never => {
    throw declined;
  };
  type Attempt = (job: Delivery, shutDown: () => Conclave) => unknown;
  const died = { seen: ['attempt 1 is last'], failures: 1 };
  const returned = { seen: ['not last', 'attempt 1 is last'], failures: 1 };
  const returnedUnnoticed = { seen: ['attempt 1 is last', 'attempt 1 is last'], failures: 1 };
  const waitThen = (signal: AbortSignal, shutDown: () => unknown) => {
    const waiting = once(new EventTarget(), 'never', { signal });
    shutDown();
    return waiting;
  };

  it.each<[string, Attempt, typeof died]>([
    ['never uses stopping', (_, shutDown) => (shutDown(), fail()), died],
    [
      'has passed throwIfAborted',
      (job, shutDown) => (job.stopping.throwIfAborted(), shutDown(), fail()),
      died,
    ],
    [
      'sees that stopping has aborted, and continues',
      (job, shutDown) => (shutDown(), job.stopping.aborted && fail()),
      died,
    ],
    [
      'logs the job',
      (job, shutDown) => (shutDown(), JSON.stringify({ job }), inspect([job, job.stopping]), fail()),
      died,
    ],
    [
      'ends with throwIfAborted',
      (job, shutDown) => {
        shutDown();
        job.stopping.throwIfAborted();
      },
      returned,
    ],
    [
      'ends with a destructured stopping',
      ({ stopping }, shutDown) => {
        shutDown();
        stopping.throwIfAborted();
      },
      returned,
    ],
    [
      'reads the reason, and continues',
      (job, shutDown) => (shutDown(), job.stopping.reason !== undefined && fail()),
      died,
    ],
    [
      'passed stopping to a request that has finished',
      (job, shutDown) => (
        AbortSignal.any([job.stopping]).addEventListener('abort', () => {}),
        shutDown(),
        fail()
      ),
      died,
    ],
    [
      'replaces the abort of a wait with its own error',
      (job, shutDown) => waitThen(job.stopping, shutDown).catch(fail),
      died,
    ],
    [
      'replaces the error of throwIfAborted with its own',
      (job, shutDown) => (shutDown(), Promise.try(() => job.stopping.throwIfAborted()).catch(fail)),
      { seen: ['not last'], failures: 1 },
    ],
    ['passes stopping to a wait', (job, shutDown) => waitThen(job.stopping, shutDown), returnedUnnoticed],
    [
      'watches conclave.stopping instead',
      (_, shutDown) => shutDown().stopping.throwIfAborted(),
      returnedUnnoticed,
    ],
  ])('whose handler %s', async (_, attempt, expected) => {
    await using world = await World.open();
    const client = await world.client();
    const [queue, next] = [client.queue('q'), (await world.client()).queue('q')];
    await queue.enqueue(1, { id: 'a', attempts: 1 });
    const seen: string[] = [];
    const shutDown = () => (void client.shutdown({ onDrain: () => world.sleep(client, 100) }), client);
    const withHook = (body: Attempt) => async (job: Delivery) => {
      try {
        await body(job, shutDown);
      } catch (error) {
        seen.push(job.isLastAttempt ? `attempt ${job.attempt} is last` : 'not last');
        throw error;
      }
    };
    const handler = withHook(attempt);

    if (method === 'work') void queue.work(handler, { onError() {} });
    else if (method === 'workBatches') void queue.workBatches(([job]) => handler(job!), { onError() {} });
    else {
      await using job = await queue.receive();
      await handler(job).catch((error: unknown) => (error === declined ? job.retry({ error }) : undefined));
    }
    await world.advance(200);
    void next.work(withHook(fail), { onError() {} });
    await world.advance(5_000);

    expect(seen).toEqual(expected.seen);
    expect(await next.get('a')).toMatchObject({ state: 'dead', errors: { length: expected.failures } });
  });
});

it.each<[string, (first: Delivery, batch: BatchContext) => AbortSignal, boolean]>([
  ["the batch's stopping", (_, batch) => batch.stopping, false],
  ["another job's stopping", (first) => first.stopping, false],
  ['the cancel of another job', (first) => first.stopping, true],
])('after %s has interrupted a batch', async (_, signalOf, isLast) => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q', { attempts: 1 });
  await queue.enqueueAll(['a', 'b'].map((id) => ({ id, value: id })));
  let seen: boolean | undefined;
  void queue.workBatches(
    async ([first, second], batch) => {
      const signal = signalOf(first!, batch);
      await once(signal, 'abort');
      try {
        signal.throwIfAborted();
      } finally {
        seen = second!.isLastAttempt;
      }
    },
    { onError() {} },
  );
  await world.advance(100);

  if (isLast) await queue.cancel('a');
  await world.run(client.shutdown());

  expect(seen).toBe(isLast);
  expect(await (await world.client()).queue('q').get('b')).toMatchObject({
    state: isLast ? 'dead' : 'ready',
  });
});

it('onError sees one last attempt if a shutdown interrupts a wait on stopping', async () => {
  await using world = await World.open();
  const seen: unknown[] = [];
  const onError = (_: unknown, job?: Delivery): void => void seen.push(job?.isLastAttempt);
  const [older, newer] = [await world.client(), await world.client()];
  await older.queue('q').enqueue(1, { id: 'a', attempts: 1 });
  void older.queue('q').work((job) => world.sleep(older, 5_000, { signal: job.stopping }), { onError });
  await world.advance(100);

  await world.run(older.shutdown());
  expect(seen).toEqual([]);
  void newer.queue('q').work(() => Promise.reject(new Error('failed')), { onError });
  await world.advance(5_000);

  expect(seen).toEqual([true]);
});

it('a replaced job has all its attempts again', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { attempts: 2 });
  await queue.enqueue(1, { id: 'a' });
  await (await queue.receive()).retry();
  await world.run(queue.enqueue(2, { id: 'a', replace: true }));

  expect((await world.run(queue.receive())).isLastAttempt).toBe(false);
});

// Applications build this interface to test their handlers.
expectTypeOf<Omit<ProcessDelivery, 'isLastAttempt'>>().toExtend<ProcessDelivery>();
