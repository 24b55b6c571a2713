import { context, SpanStatusCode } from '@opentelemetry/api';
import { expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { contextOf } from '../../../src/integrations/otel/index.js';
import { inSpan, Observed } from './observed.js';

it.each<[string, (client: Conclave) => { run(work: () => unknown): Promise<unknown> }]>([
  ['mutex', (client) => client.mutex({ path: 'a/1' })],
  ['rwLock', (client) => client.rwLock('a/1').write],
  ['semaphore', (client) => client.semaphore('a/1', { limit: 1 })],
  ['multiLock', (client) => client.multiLock(['a/1'])],
])('tasks that contend for a %s get wait and hold spans in their own traces', async (kind, lockOf) => {
  await using seen = await Observed.open();
  const tasks = ['x', 'y', 'z'];
  await seen.world.run(
    Promise.all(tasks.map((task) => inSpan(task, () => lockOf(seen.client).run(() => inSpan(task))))),
  );
  expect(seen.traces().sort()).toEqual(tasks.map((task) => `${task}(wait ${kind}, hold ${kind}(${task}))`));
  expect(seen.spans(`hold ${kind}`)[0]?.attributes['conclave.lock.name']).toBe('a/1');
});

it('each call has one wait span that records whether the lock was granted', async () => {
  await using seen = await Observed.open();
  const mutex = seen.client.mutex('m');
  await mutex.acquire({ timeoutMs: 0 });
  await mutex.tryAcquire();
  await expect(seen.world.run(mutex.acquire({ timeoutMs: 100 }))).rejects.toThrow();
  expect(seen.traces()).toEqual(['wait mutex', 'wait mutex', 'wait mutex!WaitTimeoutError']);
  expect(seen.spans().map(({ attributes }) => attributes['conclave.lock.granted'])).toEqual([
    true,
    false,
    false,
  ]);
});

it('a hold span ends when the hold is lost and records the reason', async () => {
  await using seen = await Observed.open();
  const hold = await seen.client.mutex('m').acquire();
  await context.with(contextOf(hold), () => inSpan('own'));
  await seen.client.forceRelease('mutex', 'm', { reason: 'a drill' });
  await seen.world.settle();
  expect(seen.traces()).toEqual(['wait mutex', 'hold mutex!HoldLostError(own)']);
  expect(seen.spans('hold mutex')[0]).toMatchObject({
    status: { code: SpanStatusCode.ERROR, message: expect.stringContaining('a drill') as string },
    attributes: { 'conclave.lock.key': hold.key, 'conclave.lock.fencing_token': String(hold.fencingToken) },
    events: [{ name: 'exception' }],
  });
});

it('a hold span fails if the release finds the hold lost, but not if the callback throws', async () => {
  await using seen = await Observed.open();
  const mutex = seen.client.mutex('m');
  await expect(mutex.run(() => Promise.reject(new Error('mine')))).rejects.toThrow('mine');
  await expect(mutex.run(({ key }) => seen.world.store.remove(key))).rejects.toMatchObject({
    code: 'HOLD_LOST',
  });
  expect(seen.traces()).toEqual(['wait mutex', 'hold mutex', 'wait mutex', 'hold mutex!HoldLostError']);
});

it('a reentrant, upgraded or downgraded hold has its own span', async () => {
  await using seen = await Observed.open();
  const mutex = seen.client.mutex('m', { reentrant: true });
  await mutex.run(() => mutex.run(() => {}));
  await seen.client.rwLock('rw').read.run(async (hold) => (await hold.tryUpgrade())?.downgrade());
  expect(seen.traces()).toEqual([
    'wait mutex',
    'hold mutex(wait mutex, hold mutex)',
    'wait rwLock',
    'hold rwLock(hold rwLock, hold rwLock)',
  ]);
});

it.each(['election', 'shard'])('%s: work done under the hold starts its own traces', async (kind) => {
  await using seen = await Observed.open();
  const { client, world } = seen;
  const stop = new AbortController();
  const work = (): Promise<void> => inSpan('own', () => stop.abort());
  const options = { signal: stop.signal };
  await world.run(
    kind === 'shard'
      ? client.group('g').shards(1).run(work, options)
      : client.election('e').lead(work, options),
  );
  expect(seen.traces()).toEqual([`wait ${kind}`, 'own', `hold ${kind}`]);
});
