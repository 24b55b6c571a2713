import { expect, it } from 'vitest';
import type { Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { mentioning } from '../../support/mentioning.js';

const endings = [
  {
    name: 'completed',
    details: { attempts: 2, attemptsMade: 2 },
    finish: async (queue: Queue) => (await queue.receive()).ack(1),
  },
  {
    name: 'dead',
    details: { attempts: 2, attemptsMade: 2, maxAttempts: 3, value: 'value' },
    finish: async (queue: Queue) => (await queue.receive()).fail('no'),
  },
  {
    name: 'canceled while waiting',
    details: { attempts: 1, attemptsMade: 1 },
    finish: (queue: Queue) => queue.cancel('job'),
  },
  {
    name: 'canceled while running',
    details: { attempts: 2, attemptsMade: 2 },
    async finish(queue: Queue) {
      const delivery = await queue.receive();
      await queue.cancel('job');
      await delivery.release();
    },
  },
];

it.each(endings)(
  'get adds the group, and details on request, to a job that is $name',
  async ({ name, details, finish }) => {
    for (const routing of [{}, { group: 'acme' }]) {
      await using world = await World.open();
      const queue = (await world.client()).queue('q');
      await queue.enqueue('value', { id: 'job', ...routing });
      const enqueuedAt = (await queue.get('job', { details: true }))?.enqueuedAt;
      await (await queue.receive()).retry({ delayMs: 0 });
      await world.advance(5_000);
      await world.run<unknown>(finish(queue));

      const outcome = await queue.waitFor('job');
      const job = {
        ...outcome,
        ...routing,
        ...(name === 'dead' && { errors: expect.any(Array) as unknown }),
      };
      const finishedAt = expect.toSatisfy(
        (at: Date) => Math.floor((+at - Number(enqueuedAt)) / 1_000) === 5,
      ) as unknown;
      expect(outcome).not.toHaveProperty('group');
      expect(await queue.get('job')).toStrictEqual(job);
      expect(await queue.get('job', { details: true })).toStrictEqual({
        ...job,
        ...details,
        enqueuedAt,
        finishedAt,
      });
    }
  },
);

it('get rejects details that are not a boolean', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');

  await expect(queue.get('job', { details: 'yes' as never })).rejects.toThrow(mentioning('details'));
});
