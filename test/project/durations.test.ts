import * as ts from 'typescript/ast';
import { expect, it } from 'vitest';
import { type Conclave, connect, type Delivery, type Queue } from '../../src/index.js';
import { relayOutbox } from '../../src/integrations/outbox/index.js';
import { World } from '../../src/testing/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { publicNodes } from './public-types.js';

interface Subjects {
  readonly world: World;
  readonly client: Conclave;
  readonly queue: Queue;
  readonly job: Delivery;
}

const ms = Date.UTC(2027, 0);
const signal = AbortSignal.abort();
const nothing = (): void => {};

/** Each title ends with the name of the option. */
const calls: Record<string, (subjects: Subjects) => unknown> = {
  'enqueue delayMs': ({ queue }) => queue.enqueue(1, { delayMs: ms }),
  'enqueue timeoutMs': ({ queue }) => queue.enqueue(1, { timeoutMs: ms }),
  'enqueue maxWaitMs': ({ queue }) => queue.enqueue(1, { id: 'a', replace: true, delayMs: 1, maxWaitMs: ms }),
  'backoff minMs': ({ queue }) => queue.enqueue(1, { backoff: { minMs: ms } }),
  'backoff maxMs': ({ queue }) => queue.enqueue(1, { backoff: { maxMs: ms } }),
  'change delayMs': ({ queue }) => queue.change('a', { delayMs: ms }),
  'postpone delayMs': ({ job }) => job.postpone({ delayMs: ms, pause: 'group' }),
  'retry delayMs': ({ job }) => job.retry({ delayMs: ms }),
  'pause forMs': ({ queue }) => queue.pause({ forMs: ms }),
  'clear olderThanMs': ({ queue }) => queue.clear({ olderThanMs: ms }),
  'dropAll olderThanMs': ({ queue }) => queue.deadLetters.dropAll({ olderThanMs: ms }),
  'schedule everyMs': ({ queue }) => queue.schedule('s', { everyMs: ms }),
  'workBatches maxWaitMs': ({ queue }) => queue.workBatches(nothing, { maxBatchSize: 2, maxWaitMs: ms }),
  'queue keepMs': ({ client }) => client.queue('kept', { keepMs: ms }),
  'queue keepDeadMs': ({ client }) => client.queue('kept', { keepDeadMs: ms }),
  'once keepMs': ({ client }) => client.once('o', nothing, { keepMs: ms }),
  'rateLimiter perMs': ({ client }) => client.rateLimiter('r', { max: 1, perMs: ms }),
  'mutex lockDelayMs': ({ client }) => client.mutex('m', { lockDelayMs: ms }),
  'run timeoutMs': ({ client }) => client.mutex('m').run(nothing, { timeoutMs: ms }),
  'run maxHoldMs': ({ client }) => client.mutex('m').run(nothing, { maxHoldMs: ms }),
  'tryReserve ttlMs': ({ client }) => client.mutex('m').tryReserve({ owner: 'a', ttlMs: ms }),
  'requestRelease deadlineMs': ({ client }) => client.requestRelease('mutex', 'm', { deadlineMs: ms }),
  'lead pauseMs': ({ client }) => client.election('e').lead(nothing, { pauseMs: ms, signal }),
  'work drainTimeoutMs': ({ queue }) => queue.work(nothing, { drainTimeoutMs: ms, signal }),
  'withSession ttlMs': ({ client }) => client.withSession({ ttlMs: ms }),
  'connect sessionTtlMs': ({ world }) => world.client({ sessionTtlMs: ms }),
  'connect dialTimeoutMs': ({ world }) => world.client({ dialTimeoutMs: ms }),
  'connect maxStallMs': ({ world }) => world.client({ keepAlive: 'thread', maxStallMs: ms }),
  'connect connectTimeoutMs': () => connect({ endpoints: 'memory:', connectTimeoutMs: ms, signal }),
  'relayOutbox pollMs': ({ queue }) =>
    relayOutbox({ queue, read: () => [], remove: nothing, pollMs: ms, signal }),
  'relayOutbox timeoutMs': ({ queue }) =>
    relayOutbox({ queue, read: () => [], remove: nothing, timeoutMs: ms, signal }),
  'world.run limitMs': ({ world }) => world.run(Promise.resolve(), { limitMs: ms }),
  'world.latency requestMs': async ({ world }) => world.latency(await world.client(), { requestMs: ms }),
  'world.latency replyMs': async ({ world }) => world.latency(await world.client(), { replyMs: ms }),
};
const optionOf = (title: string): string => title.split(' ').at(-1)!;

useVirtualClock(); // for `connect`

it.each(Object.entries(calls))('a timestamp as %s is rejected', async (title, call) => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue(title);
  await queue.enqueue(1, { group: 'acme' });
  await using job = await queue.receive();

  await expect(Promise.try(call, { world, client, queue, job })).rejects.toThrow(
    new RegExp(`${optionOf(title)}.* ${ms}`),
  );
});

it('the calls cover every optional duration of the public API', () => {
  const needsSocket = 'progressNotifyMs';
  const covered = [...Object.keys(calls).map(optionOf), needsSocket];
  const optional = publicNodes
    .filter(ts.isPropertySignatureDeclaration)
    .flatMap(({ name, postfixToken }) => (postfixToken ? name.getText() : []));

  expect(optional.filter((name) => name.endsWith('Ms') && !covered.includes(name))).toEqual([]);
});

it('the usual ways to write "forever" are accepted', async () => {
  await using world = await World.open();
  const client = await world.client();
  const years = [10, 50, 99, 100].map((count) => count * 365.25 * 86_400_000);

  for (const timeoutMs of [...years, 1e12, Number.MAX_SAFE_INTEGER, Infinity])
    expect(() => client.queue('forever', { timeoutMs })).not.toThrow();
});
