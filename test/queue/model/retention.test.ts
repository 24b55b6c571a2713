import { expect, it } from 'vitest';
import { ClientContext } from '../../../src/core/context/client-context.js';
import { Retention } from '../../../src/queue/model/retention.js';
import { Store } from '../../../src/store/store.js';
import { World } from '../../../src/testing/index.js';

it('retained keys are spread over many leases, because etcd stalls while it deletes the keys of a lease', async () => {
  await using world = await World.open();
  const { transport, runtime, name } = world.peer();
  const store = new Store(transport, { runtime });
  const holder = { name, host: name, pid: 1, ns: 'conclave' };
  const context = new ClientContext(store, { runtime, namespace: 'conclave', ttlMs: 12_000, holder });
  const retention = new Retention(context, 3_600_000);

  const leases = await Promise.all(Array.from({ length: 2_500 }, () => retention.lease()));

  const keys = new Map<bigint, number>();
  for (const lease of leases) keys.set(lease, (keys.get(lease) ?? 0) + 1);
  expect([...keys.values()]).toEqual([1_000, 1_000, 500]);
  await Promise.all([...keys.keys()].map((lease) => store.lease.revoke(lease)));
  await context.close();
  await store.close();
});

it.each([
  ['one id is skipped every second day', () => 'digest', [true, false, true, false]],
  ['the date in its id runs every day', (day: number) => `digest/${day}`, [true, true, true, true]],
])('with a keepMs of 23 hours, a daily job with %s', async (_, idOf, expected) => {
  await using world = await World.open({ fastForward: true, trace: false });
  const created: boolean[] = [];
  for (let day = 0; day < 4; day++) {
    const client = await world.client();
    const queue = client.queue('q', { keepMs: 23 * 3_600_000 });
    created.push((await queue.enqueue(null, { id: idOf(day) })).created);
    await world.run(queue.work(() => {}, { untilEmpty: true }));
    await world.run(client.close());
    await world.advance(24 * 3_600_000);
  }

  expect(created).toEqual(expected);
});
