import { describe, expect, it } from 'vitest';
import { type QueueOptions, ResourceExhaustedError, type WorkOptions } from '../../../src/index.js';
import { TransportError } from '../../../src/store/transport.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { errorMatching } from '../../support/error-matching.js';
import { isSettlement } from '../requests.js';
import { deleteClaim } from '../stored.js';

describe('while etcd is over quota', () => {
  const cases: [string, { hasSession: boolean; queue?: QueueOptions; work?: WorkOptions }][] = [
    ['a claim', { hasSession: true }],
    ['a session', { hasSession: false }],
    ['a permit', { hasSession: true, queue: { maxRunning: 2 } }],
    ['a token', { hasSession: true, work: { rate: { max: 5, perMs: 1_000 } } }],
  ];

  it.each(cases)('a worker that cannot store %s reports it once, and resumes', async (_, setup) => {
    await using world = await World.open({ trace: false });
    await (await world.client()).queue('q').enqueue('x');
    const client = await world.client();
    if (setup.hasSession) await client.mutex('warm-up').run(() => {});
    world.engine.noSpace = true;
    const errors: unknown[] = [];
    let started = 0;
    const options = { ...setup.work, concurrency: 8, onError: (error: unknown) => errors.push(error) };
    void client.queue('q', setup.queue).work(() => {
      started++;
    }, options);

    await world.advance(100);
    expect(errors).toEqual([errorMatching(ResourceExhaustedError, /alarm disarm/)]);
    await world.advance(50_000);
    expect([errors.length, started]).toEqual([1, 0]);

    world.engine.noSpace = false;
    await world.advance(5_000);
    expect(started).toBe(1);
  });

  it.each([0, 1_000])('the timeout of receive (%i ms) names the cause and the remedy', async (timeoutMs) => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x');
    world.engine.noSpace = true;

    // The second call waits behind the claim of the first.
    for (let i = 0; i < 2; i++)
      await expect(world.run(queue.receive({ timeoutMs }))).rejects.toThrow(/over quota.*alarm disarm/);

    world.engine.noSpace = false;
    await (await world.run(queue.receive())).ack();
  });
});

it('a settlement that etcd rejects is reported, and the worker continues', async () => {
  await using world = await World.open({ trace: false });
  world.allowKeys('conclave/queue/q/active/');
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll(['bad', 'good'].map((id) => ({ id, value: null })));
  const { engine } = world;
  const execute = engine.execute.bind(engine);
  let isRejecting = true;
  engine.execute = (method, request) => {
    if (isRejecting && method === 'txn' && isSettlement(request as RequestTo<'txn'>))
      throw new TransportError('invalid-argument', 'etcdserver: request is too large');
    return execute(method, request);
  };
  const failed: unknown[] = [];
  const onError: WorkOptions['onError'] = (_, delivery) => {
    isRejecting = false;
    failed.push(delivery?.id);
  };
  void queue.work(() => {}, { onError });

  await world.advance(10_000);

  expect(failed).toEqual(['bad']);
  expect(await queue.get('good')).toMatchObject({ state: 'completed' });
});

describe('work', () => {
  it('stops all its workers when onError throws', async () => {
    await using world = await World.open();
    const [worker, other] = [await world.client(), await world.client()];
    const ran: unknown[] = [];
    const working = outcome(
      worker.queue('q').work(
        async ({ value, key }) => {
          ran.push(value);
          if (ran.length === 1) await deleteClaim(world, { key }); // the ack will find the claim lost
        },
        {
          concurrency: 2,
          onError: () => {
            throw new Error('from onError');
          },
        },
      ),
    );
    await other.queue('q').enqueue('first');
    await world.advance(1_000);

    expect(await world.run(working)).toMatchObject({ message: 'from onError' });
    const count = ran.length;
    await other.queue('q').enqueue('second');
    await world.advance(5_000);
    expect(ran).toHaveLength(count);
  });
});
