import { expect, it } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { put } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome } from '../lock/observe.js';
import { idOf } from '../project/tables.js';
import { documentedTable } from './document.js';

const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `n${i}`);
/** Returns a string whose JSON encoding, including its two quotes, has this many bytes. */
const json = (bytes: number): string => 'x'.repeat(bytes - 2);
const hourly = { everyMs: 3_600_000 };

/** For each limit, keyed by row id, a function that performs an operation of size `count`. */
const uses: Readonly<Record<string, (client: Conclave, count: number) => unknown>> = {
  'name-bytes': (client, count) => client.mutex(`${'ü'.repeat(80)}${'x'.repeat(count - 480)}`).tryAcquire(),
  'once-name-bytes': (client, count) => client.once('x'.repeat(count), () => {}),
  'multi-lock-names': (client, count) => client.multiLock(names(count)).tryAcquire(),
  'delayed-multi-lock-names': (client, count) =>
    client.multiLock(names(count), { lockDelayMs: 1_000 }).tryAcquire(),
  'barrier-parties': (client, count) => client.cyclicBarrier('b', { parties: count }),
  'group-shards': (client, count) => client.group('g').shards(count).inspect(),
  'candidate-bytes': (client, count) => client.election('e').campaign(json(count)),
  'member-bytes': (client, count) => client.group('g').join(json(count)),
  'job-bytes': (client, count) => client.queue('q').enqueue(json(count)),
  'job-page': (client, count) => client.queue('q').jobs({ limit: count }),
  'schedule-bytes': (client, count) => client.queue('s').schedule('n', hourly, json(count)),
  'cron-length': (client, count) => client.queue('s').schedule('n', '0 0 1 1 *'.padStart(count, '0')),
  'once-bytes': (client, count) => client.once(`${count}`, () => json(count)),
  'txn-operations': (client, count) =>
    client.store.txn({ then: names(count).map((name) => put(`k/${name}`, '')) }),
};

// limits.md: limits
it('each limit in docs/reference/limits.md is exact: the limit is accepted, and one more is rejected', async () => {
  await using world = await World.open();
  world.allowKeys('k/');
  const client = await world.client();
  const rows = documentedTable('limit-table');
  expect(rows.map(idOf)).toEqual(Object.keys(uses));
  for (const row of rows) {
    const id = idOf(row);
    const [, limit = '', rejection = ''] = row;
    const use = async (count: number): Promise<unknown> => uses[id]?.(client, count);
    const max = Number(limit.replaceAll(',', ''));

    const accepted = await world.run(outcome(use(max)));
    const rejected = await world.run(outcome(use(max + 1)));

    expect({ id, accepted: accepted instanceof Error && accepted.message }).toEqual({ id, accepted: false });
    expect({ id, refused: (rejected as Error).constructor.name }).toEqual({
      id,
      refused: rejection.replaceAll('`', ''),
    });
  }
});

// limits.md: limits
it('rejects a TTL that is below two seconds or not a multiple of one second', async () => {
  await using world = await World.open();
  for (const sessionTtlMs of [1_000, 1_999, 2_500])
    expect(await outcome((async () => world.client({ sessionTtlMs }))())).toBeInstanceOf(RangeError);
  const client = await world.client({ sessionTtlMs: 2_000 });
  await client.mutex('m').run(() => {});
});
