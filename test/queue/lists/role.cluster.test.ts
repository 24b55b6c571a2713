import { expect, it } from 'vitest';
import { type Conclave, prefix } from '../../../src/index.js';
import { documentedNeeds } from '../../security/document.js';
import { Secured } from '../../security/fixture.js';
import { eventually } from '../../support/eventually.js';

it('users with the documented role of one queue dispatch, recover and edit the jobs of each other', async () => {
  await using etcd = await Secured.start();
  const needs = documentedNeeds('permission-table').get('queue')!;
  const open = async (user: string, given = needs): Promise<Conclave> => {
    const own = [...given.map((need) => need.replace('queue/', 'queue/q/')), `lock/${user}/`];
    await etcd.user(user, { readwrite: own.map((each) => `app/${each}`) });
    const client = await etcd.as(user, { namespace: 'app' });
    await client.mutex(user).acquire(); // a key on the lease that the other users cannot write
    return client;
  };
  const producer = (await open('producer')).queue<number>('q', { maxSize: 100 });
  const lost = await open('lost');
  const ids = (await producer.enqueueAll([{ value: 0 }, { value: 1 }, { value: 2 }])).map(({ id }) => id);
  const receive = () => lost.queue('q').receive();
  const [cancelled, released, orphan] = [await receive(), await receive(), await receive()];
  await orphan.progress('half');
  await orphan.step('first', () => 1);

  const errors: unknown[] = [];
  const ran = new Set<string>();
  const stop = new AbortController();
  const workers: Promise<void>[] = [];
  for (const user of ['first', 'second', 'without-receipts']) {
    const given = needs.filter((need) => need !== 'did/' || user !== 'without-receipts');
    const queue = (await open(user, given)).queue<number>('q', { backoff: { minMs: 1 } });
    const handler = async ({ value, attempt }: { value: number; attempt: number }): Promise<number> => {
      ran.add(user);
      await eventually(() => expect(ran.size).toBe(3));
      if (value === 3 && attempt === 1) throw new Error('planned');
      return value;
    };
    workers.push(queue.work(handler, { signal: stop.signal, onError: (error) => errors.push(error) }));
  }

  await etcd.user('observer', { read: ['app/'] });
  const observer = (await etcd.as('observer', { namespace: 'app' })).queue('q');
  const { running } = await observer.inspect();
  expect(running.map(({ progress }) => progress)).toEqual([undefined, undefined, 'half']);
  expect(await observer.get(orphan.id)).toMatchObject({ state: 'running' });
  expect(await producer.cancel(cancelled.id)).toBe('running');
  expect(await producer.forceRelease(released.id)).toBe(true);
  const { kvs } = await lost.store.get(prefix('app/lock/lost/'));
  await etcd.cluster.etcdctl('lease', 'revoke', kvs[0]!.lease.toString(16));
  const more = await producer.enqueueAll([
    { value: 3, id: 'chosen' },
    { value: 4, group: 'g' },
    { value: 5, group: 'g', delayMs: 50 },
    { value: 6, delayMs: 60_000 },
  ]);
  expect(await producer.enqueue(3, { id: 'chosen' })).toMatchObject({ created: false });
  expect(await producer.cancel(more[3]!.id)).toBe('waiting');

  const all = [...ids, ...more.map(({ id }) => id)];
  const ends = await Promise.all(all.map((id) => observer.waitFor(id, { timeoutMs: 30_000 })));
  stop.abort();
  await Promise.all(workers);
  const outcomes = ends.map((end) => (end.state === 'completed' ? end.result : end.state));
  expect(outcomes).toEqual(['cancelled', 1, 2, 3, 4, 5, 'cancelled']);
  expect(errors.map(String)).toEqual([expect.stringContaining('planned')]);
});
