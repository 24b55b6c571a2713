import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import type { PublicOption } from './public-options.js';
import { recordUses } from './record-uses.js';

const lock = { module: 'lock/lock.js', className: 'Lock' };
const queue = { module: 'queue/queue.js', className: 'Queue' };
const options: readonly PublicOption[] = [
  { ...lock, name: 'run timeoutMs', method: 'run', path: [1, 'timeoutMs'] },
  { ...lock, name: 'run maxHoldMs', method: 'run', path: [1, 'maxHoldMs'] },
  { ...lock, name: 'acquire timeoutMs', method: 'acquire', path: [0, 'timeoutMs'] },
  { ...queue, name: 'minMs', method: 'enqueueAll', path: [0, 'backoff', 'minMs'] },
  { ...queue, name: 'reuseId=true', method: 'enqueueAll', path: [0, 'reuseId'], choice: 'true' },
];

it('an option counts only for the method that got a defined value for it', async () => {
  await using world = await World.open();
  const mutex = (await world.client()).mutex('m');
  using uses = await recordUses(options);

  await mutex.run(() => {}, { timeoutMs: 1_000, maxHoldMs: undefined });
  await (await mutex.acquire()).release();

  expect([...uses.names]).toEqual(['run timeoutMs']);
});

it('a nested option of an item counts, and a choice counts only with its value', async () => {
  await using world = await World.open();
  const jobs = (await world.client()).queue<number>('q');
  using uses = await recordUses(options);

  await jobs.enqueueAll([{ value: 1 }, { value: 2, id: 'a', reuseId: false, backoff: { minMs: 1 } }]);

  expect([...uses.names]).toEqual(['minMs']);
});

it('an option that the library passes to its own method does not count', async () => {
  await using world = await World.open();
  const election = (await world.client()).election('e');
  const campaign = { module: 'election/election.js', className: 'Election', method: 'campaign' };
  using uses = await recordUses([{ ...campaign, name: 'signal', path: [1, 'signal'] }]);
  const stop = new AbortController();

  await world.run(election.lead(() => stop.abort(), { signal: stop.signal }));

  expect([...uses.names]).toEqual([]);
});
