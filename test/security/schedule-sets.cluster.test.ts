import { expect, it } from 'vitest';
import { prefix } from '../../src/index.js';
import { eventually } from '../support/eventually.js';
import { documentedNeeds } from './document.js';
import { Secured } from './fixture.js';

// guarantees.md: schedule-set
it('users with the role of one queue replace a set concurrently, and delete a stalled turn', async () => {
  await using etcd = await Secured.start({ flags: ['--max-txn-ops=16'] });
  const needs = documentedNeeds('permission-table').get('queue')!;
  const clients = [];
  for (const user of ['older', 'newer', 'stalled']) {
    const own = [...needs.map((need) => need.replace('queue/', 'queue/q/')), `lock/${user}/`];
    await etcd.user(user, { readwrite: own.map((part) => `app/${part}`) });
    const client = await etcd.as(user, { namespace: 'app' });
    await client.mutex(user).acquire(); // a key on the lease that the other users cannot write
    clients.push(client);
  }
  const { store } = clients.pop()!;
  const turns = 'app/queue/q/schedule-turn/';
  const [lock] = (await store.get(prefix('app/lock/stalled/'))).kvs;
  await store.put(`${turns}stalled`, '', { lease: lock!.lease });
  const queues = clients.map((client) => client.queue('q'));

  for (let round = 0; round < 3; round++) {
    const lists = queues.map((_, value) =>
      Array.from({ length: 20 }, (_, i) => ({ name: `${100 + i + 10 * value}`, value: [round, value] })),
    );
    await Promise.all(
      queues.map((queue, i) =>
        queue.scheduleAll(
          'app',
          lists[i]!.map((entry) => ({ ...entry, when: '@yearly' })),
        ),
      ),
    );

    expect(lists).toContainEqual((await queues[0]!.schedules()).map(({ name, value }) => ({ name, value })));
  }
  await eventually(async () => expect((await store.get(prefix(turns))).count).toBe(0));
});
