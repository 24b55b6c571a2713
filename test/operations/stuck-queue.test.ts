import { expect, it } from 'vitest';
import type { Conclave, Queue, QueueState } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { idOf } from '../project/tables.js';
import { documentedTable } from './document.js';

interface Symptom {
  /** Makes the queue stall. */
  readonly cause: (world: World, client: Conclave) => Promise<unknown>;
  readonly shows: Partial<QueueState> | Readonly<Record<string, unknown>>;
}

const queueOf = (client: Conclave): Queue => client.queue('q', { attempts: 2 });

/** The symptoms, keyed by row id. */
const symptoms: Readonly<Record<string, Symptom>> = {
  'no-workers': {
    cause: (_, client) => queueOf(client).enqueue('x'),
    shows: { ready: 1, workers: 0, running: [] },
  },
  paused: {
    cause: async (world, client) => {
      await queueOf(client).pause();
      await queueOf(client).enqueue('x');
      const waiting = queueOf(client)
        .receive({ timeoutMs: 5_000 })
        .catch(() => {});
      await world.advance(6_000);
      await waiting;
    },
    shows: { isPaused: true, ready: 1 },
  },
  'busy-workers': {
    cause: async (world, client) => {
      await queueOf(client).enqueueAll([{ value: 'x' }, { value: 'y' }]);
      await world.run(queueOf(client).receive());
    },
    shows: { ready: 1, workers: 0, running: [{ isOrphan: false }] },
  },
  limited: {
    cause: async (world, client) => {
      await queueOf(client).setLimits({ concurrency: 1 });
      await queueOf(client).enqueueAll([{ value: 'x' }, { value: 'y' }]);
      await world.run(queueOf(client).receive());
      await expect(world.run(queueOf(client).receive({ timeoutMs: 5_000 }))).rejects.toMatchObject({
        code: 'WAIT_TIMEOUT',
      });
    },
    shows: { isPaused: false, ready: 1, running: [{ isOrphan: false }] },
  },
  delayed: {
    cause: async (world, client) => {
      await queueOf(client).enqueue('x', { delayMs: 3_600_000 });
      await queueOf(client).enqueue('y');
      await (await world.run(queueOf(client).receive())).retry({ delayMs: 3_600_000 });
    },
    shows: { ready: 0, delayed: 2 },
  },
  overdue: {
    cause: async (world, client) => {
      await queueOf(client).enqueue('x', { delayMs: 1_000 });
      await world.advance(10_000);
    },
    shows: { ready: 0, delayed: 1, workers: 0 },
  },
  grouped: {
    cause: async (world, client) => {
      await queueOf(client).enqueue('x', { group: 'ann' });
      await queueOf(client).enqueue('y', { group: 'ann' });
      await world.run(queueOf(client).receive());
    },
    shows: { ready: 0, grouped: 1, running: [{ isOrphan: false }] },
  },
  held: {
    cause: async (world, client) => {
      await queueOf(client).enqueueFlow([
        { id: 'charge', value: 'x' },
        { id: 'ship', value: 'y', after: ['charge'] },
      ]);
      await (await world.run(queueOf(client).receive())).fail('no');
      await world.settle();
    },
    shows: { ready: 0, held: 1, dead: 1 },
  },
  orphaned: {
    cause: async (world, client) => {
      const worker = await world.client();
      await queueOf(client).enqueue('x');
      await world.run(queueOf(worker).receive());
      world.crash(worker);
      world.allowKeys('conclave/queue/q/active/'); // no process runs the queue's maintenance
      await world.advance(20_000);
    },
    shows: { ready: 0, running: [{ isOrphan: true }] },
  },
  dead: {
    cause: async (world, client) => {
      await queueOf(client).enqueue('x');
      await (await world.run(queueOf(client).receive())).fail(new Error('no'));
    },
    shows: { ready: 0, dead: 1, running: [] },
  },
  duplicate: {
    cause: async (world, client) => {
      await queueOf(client).enqueue('x', { id: 'a' });
      await (await world.run(queueOf(client).receive())).ack();
      expect(await queueOf(client).enqueue('y', { id: 'a' })).toMatchObject({ created: false });
    },
    shows: { ready: 0, running: [] },
  },
};

// runbooks.md: runbooks
it('inspect reveals each cause of a stuck queue that docs/guide/queues/job-states.md lists', async () => {
  const rows = documentedTable('stuck-queue-table');
  expect(rows.map(idOf)).toEqual(Object.keys(symptoms));
  for (const { cause, shows } of Object.values(symptoms)) {
    await using world = await World.open();
    const client = await world.client();
    await cause(world, client);
    await world.settle();
    expect(await queueOf(client).inspect()).toMatchObject(shows);
  }
});
