import { expect, it } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { idOf } from '../project/tables.js';
import { byFormat } from '../support/queue-format.js';
import { documentedTable } from './document.js';

interface Fixture {
  readonly world: World;
  /** A client whose session is already open. */
  readonly one: Conclave;
  readonly other: Conclave;
}

/** Performs the setup, and returns the operation to measure. */
type Operation = (fixture: Fixture) => Promise<() => Promise<unknown>>;

const reserve = (client: Conclave) => client.mutex('m').tryReserve({ owner: 'a', ttlMs: 600_000 });

const operations: Readonly<Record<string, Operation>> = {
  'acquire-free': async ({ one }) => Promise.resolve(() => one.mutex('m').acquire()),
  release: async ({ one }) => {
    const hold = await one.mutex('m').acquire();
    return () => hold.release();
  },
  'try-acquire-held': async ({ one, other }) => {
    await other.mutex('m').acquire();
    return () => one.mutex('m').tryAcquire();
  },
  'acquire-contended': async ({ world, one, other }) => {
    const hold = await other.mutex('m').acquire();
    return async () => {
      const acquiring = one.mutex('m').acquire();
      await world.advance(1_000);
      await hold.release();
      await acquiring;
    };
  },
  reserve: async ({ one }) => Promise.resolve(() => reserve(one)),
  'extend-reservation': ({ one, other }) => reserve(other).then(() => () => reserve(one)),
  unreserve: ({ one, other }) => reserve(other).then(() => () => one.mutex('m').unreserve('a')),
  'reserve-held': async ({ one, other }) => {
    await other.mutex('m').acquire();
    return () => reserve(one);
  },
  enqueue: async ({ one }) => {
    await one.queue('q').enqueue('before');
    const jobs = Array.from({ length: 40 }, (_, value) => ({ value }));
    return () => one.queue('q').enqueueAll(jobs);
  },
  'enqueue-contended': async ({ one, other }) => {
    const queue = one.queue('q');
    await queue.enqueue('before');
    await other.queue('q').enqueue('by another');
    return () => queue.enqueue('after');
  },
  receive: async ({ one, world }) => {
    const queue = one.queue('q');
    await queue.enqueueAll(Array.from({ length: 17 }, (_, value) => ({ value })));
    await (await queue.receive()).ack();
    await world.settle();
    return () => Promise.all(Array.from({ length: 16 }, () => queue.receive()));
  },
  ack: async ({ one, world }) => {
    await one.queue('q').enqueueAll([{ value: 1 }, { value: 2 }]);
    const delivery = await one.queue('q').receive();
    await world.settle();
    return () => delivery.ack();
  },
  'counter-add': async ({ one }) => {
    const counter = one.counter('c');
    await counter.add();
    return () => counter.add();
  },
  'once-stored': async ({ one }) => {
    await one.once('o', () => 1);
    return () => one.once('o', () => 2);
  },
};

/** The revisions that the other client creates during an operation. */
const byOthers: Readonly<Record<string, number>> = {
  'acquire-contended': 1,
};

/** The table describes format 1. In format 2, no producer is out of date, and a worker announces `receive` calls. */
const changed: Readonly<Record<string, object>> = byFormat(
  {},
  { 'enqueue-contended': { requests: 1 }, receive: { revisions: 2 } },
);

// limits.md: costs
it('each operation costs the requests and revisions in docs/reference/limits.md', async () => {
  const rows = documentedTable('cost-table');
  expect(rows.map(idOf)).toEqual(['open-session', ...Object.keys(operations)]);
  for (const row of rows) {
    const id = idOf(row);
    const [, requests, revisions] = row;
    await using world = await World.open();
    const options = { sessionTtlMs: 600_000 };
    const [one, other] = [await world.client(options), await world.client(options)];
    for (const client of [one, other]) await client.mutex('warm-up').run(() => {});
    const fresh = await world.client(options);
    const operation = operations[id];
    const [client, work] = operation
      ? [one, await operation({ world, one, other })]
      : [fresh, () => fresh.withSession()];
    const [calls, revision] = [world.calls(client).filter(isRequest).length, world.revision];

    await work();

    const cost = {
      requests: world.calls(client).filter(isRequest).length - calls,
      revisions: Number(world.revision - revision) - (byOthers[id] ?? 0),
    };
    expect({ id, ...cost }).toEqual({
      id,
      requests: Number(requests),
      revisions: Number(revisions),
      ...changed[id],
    });
  }
});

function isRequest({ method }: { readonly method: string }): boolean {
  return method !== 'watch' && method !== 'keepAlive';
}

// limits.md: costs
it('a process uses one session and one watch per lock, regardless of how many tasks wait for the lock', async () => {
  await using world = await World.open();
  const [holder, client] = [await world.client(), await world.client()];
  const hold = await holder.mutex('m').acquire();

  const waiting = Array.from({ length: 50 }, () => client.mutex('m').run(() => {}));
  const elsewhere = Array.from({ length: 50 }, (_, i) => client.mutex(`free/${i}`).acquire());
  await Promise.all(elsewhere);
  await world.advance(1_000);

  const { leases } = await world.store.lease.list();
  expect(leases).toHaveLength(2);
  const onTheLock = world
    .watches(client)
    .filter(({ range }) => Buffer.from(range.key).toString().startsWith('conclave/lock/m/'));
  expect(onTheLock).toHaveLength(1);
  await hold.release();
  await world.run(Promise.all(waiting));
});
