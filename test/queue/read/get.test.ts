import { describe, expect, it } from 'vitest';
import { type JobInfo, prefix } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { byFormat, isFormat2 } from '../../support/queue-format.js';

describe('queue.get', () => {
  it('returns the state of a job, or its outcome', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { attempts: 2, backoff: { minMs: 1_000, maxMs: 1_000 } });
    expect(await queue.get('a')).toBeUndefined();
    await queue.enqueue({ to: 'ann' }, { id: 'a', priority: 3 });
    expect(await queue.get('a')).toMatchObject({
      state: 'ready',
      value: { to: 'ann' },
      priority: 3,
      attempts: 2,
    });

    const first = await queue.receive();
    await first.progress('half');
    expect(await queue.get('a')).toMatchObject({
      state: 'running',
      running: { progress: 'half', attempt: 1 },
    });
    await first.retry({ error: new Error('no connection') });
    const waiting = (await queue.get('a')) as JobInfo;
    expect(waiting).toMatchObject({ state: 'delayed', failures: 1, error: 'Error: no connection' });
    expect(waiting.runAt?.getTime()).toBeGreaterThan(waiting.enqueuedAt.getTime());

    const second = await world.run(queue.receive());
    await second.ack('sent');
    expect(await queue.get('a')).toEqual({ state: 'completed', result: 'sent' });
  });
});

it('a job is found even if the revision being read is compacted concurrently', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue('x', { id: 'a' });
  const isAtRevision = ({ then }: RequestTo<'txn'>): boolean =>
    then.some((op) => op.kind === 'get' && Boolean(op.revision));
  const late = isFormat2()
    ? world.delayRequest(client, { method: 'txn', where: isAtRevision, ms: 100 })
    : world.delayRequest(client, { method: 'get', ms: 100 });
  const finding = queue.get('a');
  await world.advance(50);
  await world.store.put('elsewhere', 'x');
  world.compact();
  expect(await finding).toMatchObject({ state: 'ready', value: 'x' });
  expect(late.hasFired).toBe(true);
});

it('a job with a key that another client deleted is not found but can be canceled', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueue('lost', { id: 'a' });
  await client.store.remove(prefix(`conclave/queue/q/${byFormat('ready', 'live/ready')}/`));

  expect(await queue.get('a')).toBeUndefined();
  expect(await queue.change('a', { value: 'x' })).toBe(false);
  expect(await queue.cancel('a')).toBe('waiting');
  expect(await queue.enqueue('again', { id: 'a' })).toMatchObject({ created: true });
});
