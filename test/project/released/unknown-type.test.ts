import { expect, it } from 'vitest';
import { jobType } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { collectEventsUntil } from '../../queue/pair.js';
import { releasesSince } from './released.js';

it.each(releasesSince())(
  '%s runs a job of an unknown type, and keeps the time of its rejection',
  async (commit) => {
    await using world = await World.open({ trace: false });
    const peer = world.peer({ name: 'released' });
    const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
    const theirs = released.queue('q');
    const reject = async (laterMs: number): Promise<void> => {
      const client = await world.client();
      world.jumpWall(client, laterMs);
      const queue = client.queue('q', { types: { mail: jobType() } });
      await expect(world.run(queue.receive({ timeoutMs: 200 }))).rejects.toMatchObject({
        code: 'WAIT_TIMEOUT',
      });
      await world.run(client.close());
    };
    await world.run(theirs.enqueue({ type: 'resize' }, { id: 'a', attempts: 1 }));
    const events = await world.run(collectEventsUntil(theirs, 'returned'));

    await reject(0);
    expect(await world.run(events())).toMatchObject([{ kind: 'started' }, { kind: 'returned' }]);
    const job = await world.run(theirs.receive());
    expect(job.attempt).toBe(1);
    await world.run(job.release());
    await reject(3_600_000);

    expect(await world.run(theirs.inspect())).toMatchObject({ dead: 1 });
    await world.run(released.close());
  },
);
