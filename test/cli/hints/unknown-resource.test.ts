import { afterEach, expect, it, vi } from 'vitest';
import { notFoundInQueue, type Resource, warnIfUnknown } from '../../../src/cli/hints/unknown-resource.js';
import { type Conclave, put } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { mentioning } from '../../support/mentioning.js';

afterEach(() => vi.restoreAllMocks());

async function warningFor(conclave: Conclave, resource: Resource): Promise<string> {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  await warnIfUnknown(conclave, resource);
  const text = write.mock.calls.map(([line]) => String(line)).join('');
  write.mockRestore();
  return text;
}

const kinds: readonly (readonly [(name: string) => Resource, (client: Conclave) => Promise<unknown>])[] = [
  [(name) => ({ kind: 'queue', name }), (client) => client.queue('eu/orders').enqueue(1)],
  [
    (group) => ({ kind: 'queue', name: 'q', group }),
    (client) => client.queue('q').enqueue(1, { group: 'eu/orders' }),
  ],
  [(place) => ({ kind: 'semaphore', place }), (client) => client.semaphore('eu/orders').resize(1)],
  [(place) => ({ kind: 'latch', place }), (client) => client.latch('eu/orders', { count: 2 }).arrive()],
  [(place) => ({ kind: 'gate', place }), (client) => client.gate('eu/orders').close()],
  [(place) => ({ kind: 'config', place }), (client) => client.config('eu/orders').set(1, { force: true })],
];

it.each(kinds.map(([named, create]) => [named('NAME'), named, create] as const))(
  '%j is reported only if it is unknown, with a similar name and the other namespaces',
  async (_, named, create) => {
    await using world = await World.open();
    const [client, elsewhere] = [await world.client({ namespace: 'shop' }), await world.client()];
    await world.run(create(client));

    expect(await warningFor(client, named('eu/orders'))).toBe('');
    expect(await warningFor(client, named('eu/order'))).toMatch(mentioning('"eu/order"', 'eu/orders?'));
    expect(await warningFor(elsewhere, named('eu/orders'))).toMatch(mentioning('shop', '--namespace'));
  },
);

it('a queue is not known by its pauses and limits, but by a worker or a finished job', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  for (const scope of [{}, { group: 'g' }]) {
    await queue.pause(scope);
    await queue.setLimits({ ...scope, concurrency: 1 });
  }
  await world.advance(60_000);
  expect(await warningFor(client, { kind: 'queue', name: 'q' })).toContain('"q"');

  const receiving = client.queue('other').receive();
  await world.settle();
  expect(await warningFor(client, { kind: 'queue', name: 'other' })).toBe('');
  await client.queue('other').enqueue(1);
  await (await world.run(receiving)).ack();
  await world.advance(60_000);
  expect(await warningFor(client, { kind: 'queue', name: 'other' })).toBe('');
});

it('a name that looks identical is shown with its code points', async () => {
  await using world = await World.open();
  const client = await world.client();
  await client.gate('cafe\u0301').close();
  expect(await warningFor(client, { kind: 'gate', place: 'caf\u00e9' })).toContain('cafe\\u0301');
});

it('a raw path is reported without a namespace', async () => {
  await using world = await World.open();
  const warning = await warningFor(await world.client(), { kind: 'gate', place: { path: '/raw' } });
  expect(warning).toContain('/raw');
  expect(warning).not.toContain('namespace');
});

it('a missing job names its queue only if that is unknown too', async () => {
  await using world = await World.open();
  const client = await world.client();
  await client.queue('mails').enqueue(1);
  expect((await notFoundInQueue(client, 'mails', 'no job')).message).not.toContain('mails');
  const failure = await notFoundInQueue(client, 'mail', 'no job');
  expect(failure.message).toMatch(mentioning('no job', '"mail"', 'mails?'));
  expect(failure.status).toBe(66);
});

it('a similar name is found behind a large queue in a few reads', async () => {
  await using world = await World.open();
  const client = await world.client();
  for (let n = 0; n < 10; n++) {
    const keys = Array.from({ length: 100 }, (_, i) => `conclave/queue/large/job/${n}-${i}`);
    await client.store.txn({ then: keys.map((key) => put(key, '')) });
  }
  await client.queue('mails').enqueue(1);
  const get = vi.spyOn(client.store, 'get');
  expect(await warningFor(client, { kind: 'queue', name: 'mail' })).toContain('mails?');
  expect(get.mock.calls.length).toBeLessThanOrEqual(7);
  for (const [, options] of get.mock.calls) expect(options).toMatchObject({ keysOnly: true });
});

it('a denied read is not an error', async () => {
  await using world = await World.open();
  const client = await world.client();
  world.deny(client, 'conclave/config/other');
  expect(await warningFor(client, { kind: 'config', place: 'other' })).toBe('');
  expect(await warningFor(client, { kind: 'config', place: 'own' })).toContain('"own"');
  world.allow(client);
});

it('a group to pause is reported if it has no jobs, even if it had jobs or was paused before', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  const warning = (group: string): Promise<string> =>
    warningFor(client, { kind: 'queue', name: 'q', group, needsJobs: true });
  await queue.enqueue(1, { id: 'a', group: 'acme' });
  await queue.pause({ group: 'acme \u200b' });
  expect(await warning('acme')).toBe('');
  expect(await warning('acme \u200b')).toContain('"acme \\u200b" and "acme" look identical');
  await world.run(queue.cancel('a'));
  expect(await warning('acme')).toContain('has no ready or running jobs');
});
