import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { assertsFormat1 } from '../../support/queue-format.js';

describe.each([
  { reason: 'for an unknown group', options: { group: 'g' }, revisions: 0 },
  { reason: 'after many revisions', options: {}, revisions: 100 },
])('an enqueue that reads first $reason', ({ options, revisions }) => {
  assertsFormat1('the read of floors before an enqueue');
  /** Starts an enqueue, and returns while its read is in flight. */
  async function reading(world: World) {
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue('opens the session');
    for (let i = 0; i < revisions; i++) await client.store.put('elsewhere', '');
    world.latency(client, { requestMs: 50, replyMs: 50 });
    const enqueued = outcome(queue.enqueue('last', { id: 'last', ...options }));
    await world.advance(10);
    expect(world.calls(client).at(-1)?.request).toMatchObject({ kind: 'txn', if: [] });
    return { client, enqueued };
  }

  it('stores its job if the client closes during the read', async () => {
    await using world = await World.open();
    const { client, enqueued } = await reading(world);

    await world.run(client.close());

    expect(await enqueued).toEqual({ id: 'last', created: true });
    expect(await (await world.client()).queue('q').get('last')).toMatchObject({ value: 'last' });
  });

  it('is rejected a second after the client closes, if etcd is unreachable', async () => {
    await using world = await World.open();
    const { client, enqueued } = await reading(world);
    world.partition(client);
    const startedAt = world.now();

    const closing = client.close();

    expect(await world.run(enqueued)).toMatchObject({ code: 'CLOSED' });
    expect(world.now() - startedAt).toBe(1_000);
    await world.run(closing);
    expect(world.now() - startedAt).toBe(6_000); // revoking the lease takes one request timeout
    await world.advance(30_000);
    expect(await (await world.client()).queue('q').get('last')).toBeUndefined();
  });

  it('is rejected if the client closes without a drain timeout', async () => {
    await using world = await World.open();
    const { client, enqueued } = await reading(world);

    await world.run(client.close({ drainTimeoutMs: 0 }));

    expect(await world.run(enqueued)).toMatchObject({ code: 'CLOSED' });
    expect(await (await world.client()).queue('q').get('last')).toBeUndefined();
  });
});
