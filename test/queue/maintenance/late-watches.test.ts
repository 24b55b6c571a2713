import { expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { World } from '../../../src/testing/index.js';
import { Random } from '../../../src/testing/random.js';
import { Frontend } from '../../evidence/simulation/frontend.js';

const roundTripMs = 2;

// guarantees.md: queue-progress
it.each([0, 1, 2, 3, 4, 5, 6, 8, 50])(
  'the first dependent starts promptly on a busy cluster if its dependency finishes after %i ms',
  async (afterMs) => {
    const frontend = new Frontend({ hasLateWatches: true }, new Random(1), () => world.now());
    await using world: World = await World.open({
      frontend: (cluster, peer) => frontend.wrap(cluster, peer),
    });
    const maintainer = await world.client();
    const queue = (await world.client()).queue<string>('q');
    await maintainer.queue('q').schedule('s', { everyMs: 86_400_000 }, 'x');
    await world.advance(1_000);
    world.latency(maintainer, { requestMs: roundTripMs / 2, replyMs: roundTripMs / 2 });
    await world.advance(100 - (world.now() % 100)); // etcd has just served the watches that are behind
    const bodyWatches = (): number =>
      world.watches(maintainer).filter(({ range }) => toText(range.key) === 'conclave/queue/q/job/').length;

    await queue.enqueueFlow([
      { id: 'first', value: '' },
      { id: 'second', value: '', after: ['first'] },
      { id: 'third', value: '', after: ['second'] },
    ]);
    const first = await queue.receive(); // like any write, the claim puts the watch behind
    let startedAt = Infinity;
    const receiving = queue.receive().finally(() => (startedAt = world.now()));
    await world.advance(afterMs);
    await first.ack();
    const finishedAt = world.now();
    await world.advance(200);

    expect(startedAt - finishedAt).toBeLessThanOrEqual(8 * roundTripMs);
    expect(bodyWatches()).toBe(1);
    await (await receiving).ack();
  },
);
