import { expect, it } from 'vitest';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { positionOf } from '../../../src/queue/model/recent-list.js';
import type { FinishedState } from '../../../src/queue/model/state.js';
import { type RecentKey, RecentScan } from '../../../src/queue/read/recent-scan.js';
import { put } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';
import { visitsDuring } from '../../support/visits.js';

const layout = new QueueLayout('conclave', 'q');

interface Records {
  readonly count: number;
  readonly revisionOf?: (index: number) => number;
  readonly stateOf?: (index: number) => FinishedState;
}

/** Stores the keys of records, whose ids count up from the oldest. Returns the ids, newest first. */
function store(world: World, { count, revisionOf = (i) => 3 * i + 1, stateOf = () => 'completed' }: Records) {
  const ids = Array.from({ length: count }, (_, i) => `job/${i}`);
  for (const [i, id] of ids.entries()) {
    const name = `${positionOf(BigInt(revisionOf(i)), i)}/${encodeURIComponent(id)}`;
    world.engine.execute('put', put(layout.recentOf(stateOf(i)) + name, '{}'));
  }
  return ids.toReversed();
}

async function rest(scan: RecentScan): Promise<readonly RecentKey[]> {
  const all: RecentKey[] = [];
  for (let keys = await scan.nextPage(); keys.length > 0; keys = await scan.nextPage()) all.push(...keys);
  return all;
}

const idsOf = (keys: readonly RecentKey[]) => keys.map(({ id }) => id);

it('merges the outcomes newest first, and continues after any record', async () => {
  await using world = await World.open({ trace: false });
  const stateOf = (i: number) => (i % 50 === 0 ? 'cancelled' : i < 700 || i % 3 === 0 ? 'dead' : 'completed');
  const ids = store(world, { count: 2_000, stateOf });
  const keys = await rest(new RecentScan(world.store, layout));
  expect(idsOf(keys)).toEqual(ids);
  const after = keys[777]!.name;
  expect(idsOf(await rest(new RecentScan(world.store, layout, { after })))).toEqual(ids.slice(778));
  expect(await rest(new RecentScan(world.store, layout, { states: ['cancelled'] }))).toHaveLength(40);
});

it('loses no key if a call is aborted', async () => {
  await using world = await World.open({ trace: false });
  const ids = store(world, { count: 1_200 });
  const scan = new RecentScan(world.store, layout);
  const keys: RecentKey[] = [];
  for (let page = 0; page < 2; page++) {
    const stop = new AbortController();
    const aborted = scan.nextPage(stop.signal);
    stop.abort(new Error('stopped'));
    await expect(aborted).rejects.toThrow('stopped');
    keys.push(...(await scan.nextPage()));
  }
  expect(idsOf([...keys, ...(await rest(scan))])).toEqual(ids);
});

it.each([
  ['a quiet cluster', (i: number) => 3 * i + 1],
  ['a busy cluster', (i: number) => 5e9 + 977 * i],
  ['batches', (i: number) => 70_000 + Math.floor(i / 100)],
  ['bursts', (i: number) => 1e6 * Math.floor(i / 3_000) + i + 1],
])('visits each of the most records that a queue keeps a few times: %s', async (_, revisionOf) => {
  await using world = await World.open({ members: 1, trace: false });
  const count = 15_000;
  store(world, { count, revisionOf });
  const requests = await visitsDuring(world, async () => {
    expect(await rest(new RecentScan(world.store, layout))).toHaveLength(count);
  });
  // Reading each page from the whole rest of the list takes 15.5 visits per record.
  expect(requests.reduce((sum, { keys }) => sum + keys, 0) / count).toBeLessThan(9);
  expect(requests.length).toBeLessThan(100);
});
