import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { FailJob, HoldLostError, WaitTimeoutError } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { root } from '../project/program.js';

const read = (file: string): string => readFileSync(join(root, file), 'utf8');

/** The rows of all tables, as the other library's API and the code spans of its Conclave equivalent. */
const rows = [...read('docs/getting-started/migration.md').matchAll(/^\| (.+) \| (.+) \|$/gm)].map(
  ([, theirs = '', ours = '']) => ({
    theirs,
    code: [...ours.matchAll(/`(.+?)`/g)].map(([, span]) => span).join(' '),
  }),
);

function equivalentOf(api: string): string {
  return rows.find(({ theirs }) => theirs.includes(api))?.code ?? '';
}

it('every method, class and option that the tables recommend is in the public API', () => {
  const api = new Set(read('test/project/public-api.txt').match(/\w+/g));
  const names = rows.flatMap(
    ({ code }) => code.replaceAll(/'.*?'/g, '').match(/\w+(?=\()|\w*[A-Z]\w+/g) ?? [],
  );
  const foreign = ['URL', 'async', 'faultHandling', 'useWorkerThreads'];
  expect(names.length).toBeGreaterThan(100);
  expect(names.filter((name) => !api.has(name) && !foreign.includes(name))).toEqual([]);
});

// migration.md: from-redis
it('a lock needs no extension, tryAcquire never waits, and the signal reports a loss', async () => {
  await using world = await World.open();
  const holder = await world.client({ sessionTtlMs: 3_000 });
  const other = (await world.client()).mutex('a');
  const hold = await holder.mutex('a').acquire();

  await world.advance(60_000);
  expect(hold.isHeld()).toBe(true);
  expect(await other.tryAcquire()).toBeUndefined();
  const waiting = other.acquire({ timeoutMs: 1_000 }).catch((error: unknown) => error);
  await world.advance(2_000);
  expect(await waiting).toBeInstanceOf(WaitTimeoutError);

  world.partition(holder);
  await world.advance(5_000);
  expect(hold.signal.reason).toBeInstanceOf(HoldLostError);
});

// migration.md: from-bullmq
describe('the equivalent of the BullMQ API', () => {
  it('moveToDelayed does not use up an attempt', async () => {
    expect(equivalentOf('moveToDelayed')).toBe('delivery.postpone({ delayMs })');
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { attempts: 1 });
    await queue.enqueue('x', { id: 'a' });

    await (await queue.receive()).postpone({ delayMs: 60_000 });

    expect(await queue.get('a')).toMatchObject({ state: 'delayed', failures: 0 });
  });

  it('deduplication with replace keeps the latest value, and promote makes the job ready', async () => {
    expect(equivalentOf('replace: true')).toBe('{ id, replace: true, delayMs }');
    expect(equivalentOf('promote')).toBe('queue.change(id, { delayMs: 0 })');
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    for (const value of ['old', 'new'])
      await queue.enqueue(value, { id: 'a', replace: true, delayMs: 60_000 });
    expect(await queue.get('a')).toMatchObject({ state: 'delayed', value: 'new' });
    await queue.change('a', { delayMs: 0 });

    expect(await queue.get('a')).toMatchObject({ state: 'ready', value: 'new' });
  });

  it('deduplication by id lasts beyond the job, unless reuseId is set', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id: 'a' });
    await (await queue.receive()).ack();

    expect(await queue.enqueue('x', { id: 'a' })).toMatchObject({ created: false });
    expect(await queue.enqueue('x', { id: 'a', reuseId: true })).toMatchObject({ created: true });
  });

  it('priority runs higher numbers first, and attempts start at 1 and default to 3', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('low', { priority: 1 });
    await queue.enqueue('high', { id: 'high', priority: 9 });

    for (const attempt of [1, 2, 3]) {
      const delivery = await queue.receive();
      expect([delivery.value, delivery.attempt]).toEqual(['high', attempt]);
      await delivery.retry({ delayMs: 0 });
    }

    expect(await queue.get('high')).toMatchObject({ state: 'dead' });
  });

  it('drain deletes delayed jobs too, and clean needs dropAll for failed jobs', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('failed');
    await (await queue.receive()).fail(new FailJob('no'));
    await queue.enqueueAll([{ value: 'ready' }, { value: 'delayed', delayMs: 60_000 }]);

    expect(await queue.clear()).toBe(2);
    expect(await queue.deadLetters.dropAll({ olderThanMs: 0 })).toBe(1);
  });
});
