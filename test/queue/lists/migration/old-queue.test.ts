import { expect, it } from 'vitest';
import { prefix, toText } from '../../../../src/index.js';
import { World } from '../../../../src/testing/index.js';
import { recordedSince, storedBy } from '../../../project/released/stored.js';
import { OldQueue } from './old-queue.js';
import { checkOneHome } from './one-home.js';

/** Returns the form of a key, and of each field of its value. */
function formsOf({ key, value }: { key: string; value: string }): string[] {
  const form = (text: string): string =>
    text
      .replace(/^\w+\/queue\/[^/]+\//, '')
      .replace(/^(floor\/group|group|slot|active)\/[^/]+/, '$1/name')
      .replace(/^(job|place|held|(?:ready|group|delayed)\/.*)\/[^/]+$/, '$1/id')
      .replace(/\/[\da-f]+-\d+$/, '/ticket')
      .replace(/\b[\da-f]{16}\b/, 'revision')
      .replace(/\d/g, '0');
  const fieldsOf = (content: unknown, path: string): string[] =>
    typeof content === 'object' && content !== null
      ? Object.entries(content).flatMap(([name, each]) => fieldsOf(each, `${path}.${name}`))
      : [`${path}: ${/\.place$/.test(path) ? form(String(content)) : typeof content}`];
  if (value.startsWith('{')) return fieldsOf(JSON.parse(value), form(key));
  return [`${form(key)}: ${key.includes('/slot/') ? 'id' : form(value)}`];
}

it('OldQueue writes only keys and fields that 0.5 has stored', async () => {
  await using world = await World.open();
  const old = new OldQueue(world);
  const { id: lease } = await world.store.lease.grant({ ttlSeconds: 10 });
  const runAt = world.wallNow() + 1_000;
  const [running, orphan, released, retried] = old.enqueue([
    ...[{ value: 1 }, { value: 2 }, { value: 3 }, { value: 4, group: 'ann' }],
    ...[
      { value: 5, group: 'ann' },
      { value: 6, group: 'bob' },
      { value: 7, runAt },
    ],
    ...[
      { value: 8, id: 'a', hasDependents: true as const },
      { value: 9, id: 'b', after: ['a'] },
    ],
  ]);
  old.claim([running!], lease);
  old.claim([orphan!, released!, retried!]);
  old.release([released!]);
  old.retry([retried!], runAt);
  old.addIdleWorker(lease);
  old.addKeeper(lease);

  const { kvs } = await world.store.get(prefix(old.prefix));
  const written = kvs.flatMap(({ key, value }) => formsOf({ key: toText(key), value: toText(value) }));
  const [, release] = recordedSince('6043595')[0]!;
  const recorded = new Set(storedBy(release).keys.flatMap(formsOf));
  expect(written.length).toBeGreaterThan(100);
  expect(written.filter((each) => !recorded.has(each))).toEqual([]);
  await world.store.lease.revoke(lease);
});

it('checkOneHome reports a job that was in no key for one revision', async () => {
  await using world = await World.open();
  const old = new OldQueue(world);
  old.enqueue([{ id: 'a', value: 0 }]);
  const invariant = checkOneHome(world);
  const [record] = (await world.store.get(prefix(`${old.prefix}ready/`))).kvs;
  await world.store.remove(record!.key);
  await world.store.put(record!.key, record!.value);
  await expect(invariant[Symbol.asyncDispose]()).rejects.toThrow('has a body, and is in []');
});
