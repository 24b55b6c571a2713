import { expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { prefix } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';
import { byFormat } from '../../support/queue-format.js';

it.each(['ack', 'retry', 'fail'] as const)(
  'a cancellation that overtakes %s() leaves no release request',
  async (method) => {
    await using world = await World.open();
    const [worker, other] = [await world.client(), await world.client()];
    const releaseRequests = async (): Promise<readonly string[]> => {
      const { kvs } = await other.store.get(prefix('conclave/'));
      return kvs.map(({ key }) => toText(key)).filter((key) => key.includes(byFormat('/ask/', '/cancel/')));
    };
    await other.queue('q').enqueue('a');
    const delivery = await worker.queue('q').receive();
    await world.settle();
    world.latency(worker, { requestMs: 10 });

    const settling = delivery[method](undefined);
    await world.advance(5);
    await other.queue('q').cancel(delivery.id);
    expect(await releaseRequests()).toHaveLength(1);
    await world.run(settling);

    expect(await releaseRequests()).toEqual([]);
  },
);
