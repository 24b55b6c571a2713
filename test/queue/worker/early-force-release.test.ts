import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { isClaim } from '../requests.js';

it.each([
  [{}, {}],
  [{ maxRunning: 1 }, {}],
  [{}, { group: 'g' }],
])(
  'a job that is force-released before its claim is confirmed runs once, without an error: %j %j #early-force-release',
  async (queueOptions, jobOptions) => {
    await using world = await World.open();
    const operator = (await world.client()).queue('q', queueOptions);
    await operator.enqueue('x', { id: 'j', ...jobOptions });
    const client = await world.client();
    const attempts: number[] = [];
    const errors: unknown[] = [];
    world.delayReply(client, { method: 'txn', where: isClaim, ms: 300 });
    void client
      .queue('q', queueOptions)
      .work(({ attempt }) => void attempts.push(attempt), { onError: (error) => void errors.push(error) });
    await world.advance(50);

    await operator.forceRelease('j');
    await world.advance(5_000);

    expect({ attempts, errors }).toEqual({ attempts: [2], errors: [] });
  },
);
