import { afterEach, beforeEach, expect, it } from 'vitest';
import type { Conclave, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { byFormat } from '../../support/queue-format.js';

let world: World;
let client: Conclave;
let queue: Queue;
let expiresAt: Date;

beforeEach(async () => {
  world = await World.open();
  client = await world.client();
  queue = client.queue('q', { attempts: 5 });
  expiresAt = new Date(world.wallNow() + 600_000);
  await world.run(queue.enqueue(1, { id: 'a', group: 'g', expiresAt }));
});
afterEach(() => world[Symbol.asyncDispose]());

/** Returns the state, `attempts`, `maxAttempts`, `attemptsMade` and `expiresAt` of a job. */
async function read(id = 'a'): Promise<unknown[]> {
  await world.settle();
  const job = (await world.run(queue.get(id, { details: true })))!;
  return [job.state, job.attempts, job.maxAttempts, job.attemptsMade, job.expiresAt];
}

it('a new job has made no attempt, and has expiresAt only if it was enqueued with one', async () => {
  await world.run(queue.enqueue(1, { id: 'b', group: 'g', attempts: 2, expiresAt }));
  await world.run(
    queue.enqueueFlow([
      { id: 'c', value: 1 },
      { id: 'd', value: 1, after: ['c'], expiresAt },
    ]),
  );

  expect(await read()).toEqual([byFormat('ready', 'grouped'), 5, 5, 0, expiresAt]);
  expect(await read('b')).toEqual(['grouped', 2, 2, 0, expiresAt]);
  expect(await read('d')).toEqual(['held', 5, 5, 0, expiresAt]);
  expect(await world.run(queue.get('c'))).not.toHaveProperty('expiresAt');
  const { jobs } = await world.run(queue.jobs({ state: 'held' }));
  expect(jobs).toEqual([await world.run(queue.get('d'))]);
  expect(jobs).toMatchObject([{ maxAttempts: 5, attemptsMade: 0, expiresAt }]);
});

it('attemptsMade counts failures, lost workers and the completion, but no running or postponed attempt', async () => {
  await world.run(queue.receive().then((job) => job.postpone({ delayMs: 1_000 })));
  expect(await read()).toEqual(['delayed', 5, 5, 0, expiresAt]);
  await world.run(queue.receive().then((job) => job.retry({ delayMs: 1_000 })));
  expect(await read()).toEqual(['delayed', 5, 5, 1, expiresAt]);
  await world.run(queue.receive());
  await world.run(queue.forceRelease('a'));
  const delivery = await world.run(queue.receive());
  expect(await read()).toEqual(['running', 5, 5, 2, expiresAt]);
  await world.run(delivery.ack());
  expect(await read()).toEqual(['completed', 3, undefined, 3, undefined]);
});

it('a canceled job keeps only attemptsMade', async () => {
  await world.run(queue.receive().then((job) => job.retry({ delayMs: 1_000 })));
  await world.run(queue.cancel('a'));
  expect(await read()).toEqual(['cancelled', 1, undefined, 1, undefined]);
});

it('a dead-letter job keeps all fields, in one request, until it is retried', async () => {
  await world.run(queue.receive().then((job) => job.fail('no')));
  await world.settle();
  const sent = world.calls(client).length;
  expect(await read()).toEqual(['dead', 1, 5, 1, expiresAt]);
  expect(world.calls(client).length - sent).toBe(1);
  await world.run(queue.deadLetters.retry('a'));
  expect(await read()).toEqual([byFormat('ready', 'grouped'), 5, 5, 0, undefined]);
});

it('a pending next run has its own expiresAt', async () => {
  const later = new Date(expiresAt.getTime() + 1);
  await world.run(queue.receive());
  await world.run(queue.enqueue(2, { id: 'a', group: 'g', replace: true, expiresAt: later }));
  expect(await world.run(queue.get('a'))).toMatchObject({ expiresAt, nextRun: { expiresAt: later } });
});
