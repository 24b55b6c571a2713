import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { atomically, connect, get, put, remove } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { errorMatching } from '../support/error-matching.js';

/** Maps each method to the arguments that precede its options. */
type Methods = Record<string, readonly unknown[]>;

const work = (): void => {};
const only = (names: string): Methods => Object.fromEntries(names.split(' ').map((name) => [name, []]));
const named = (names: string): Methods => Object.fromEntries(names.split(' ').map((name) => [name, ['a']]));
const locking = { ...only('acquire tryAcquire inspect'), run: [work], tryRun: [work] };
const live = only('ready changes errors');

async function subjectsOf(world: World): Promise<readonly (readonly [object, Methods])[]> {
  const client = await world.client();
  const { store } = client;
  const queue = client.queue('q');
  await queue.enqueue(1);
  return [
    [
      { get, put, remove },
      { ...named('get remove'), put: ['k', 'v'] },
    ],
    [
      { atomically, connect },
      { atomically: [store, work], connect: [] },
    ],
    [
      client,
      {
        ...only('list health withSession shutdown shutdownOnSignals close'),
        ...named('mutex rwLock semaphore doubleBarrier cyclicBarrier latch group config settings'),
        ...named('ids queue resetOnce rateLimiter election gate counter'),
        multiLock: [['a', 'b']],
        atomically: [work],
        once: ['a', work],
        requestRelease: ['mutex', 'a'],
        forceRelease: ['mutex', 'a'],
      },
    ],
    [client.mutex('m'), { ...locking, ...only('tryReserve'), ...named('unreserve') }],
    [client.multiLock(['a', 'b']), locking],
    [client.semaphore('s', { limit: 1 }), { ...locking, resize: [2] }],
    [client.rwLock('r'), only('inspect')],
    [client.election('e'), { ...only('leader candidates observe'), campaign: ['v'], lead: [work] }],
    [await client.election('won').campaign('v'), named('transferTo proclaim')],
    [client.latch('l', { count: 1 }), { ...only('wait remaining observe reset'), arrive: ['a'] }],
    [client.gate('g'), only('close open wait')],
    [client.cyclicBarrier('c', { parties: 2 }), only('wait observe')],
    [client.doubleBarrier('d', { parties: 2 }), { ...only('enter observe'), run: [work] }],
    [await client.doubleBarrier('entered', { parties: 1 }).enter(), only('leave')],
    [client.counter('n'), { ...only('get observe'), add: [1], set: [1], compareAndSet: [0, 1] }],
    [client.ids('i'), { next: [], nextMany: [2] }],
    [client.rateLimiter('r', { max: 1, perMs: 1_000 }), only('take tryTake')],
    [client.group('g'), { ...only('members watch'), join: ['v'] }],
    [await client.group('joined').join('v'), named('update')],
    [client.group('g').shards(2), { run: [work], inspect: [] }],
    [client.config('c'), { ...live, set: [1], update: [work], clear: [] }],
    [client.settings('s'), { ...live, set: ['a', 1], update: ['a', work], delete: ['a'] }],
    [
      queue,
      {
        ...only('receive schedules pause resume limits setLimits groupLimits inspect jobs recent'),
        ...only('clear clearFinished events'),
        ...named('enqueue unschedule get cancel forceRelease waitFor'),
        enqueueAll: [[]],
        enqueueFlow: [[]],
        work: [work],
        workBatches: [work],
        schedule: ['s', '@daily', null],
        scheduleAll: ['set', []],
        change: ['a', { priority: 1 }],
      },
    ],
    [queue, named('change schedule')],
    [queue.deadLetters, { ...only('list retryAll dropAll'), ...named('get retry drop') }],
    [await queue.receive(), { ...only('postpone retry'), ack: [null] }],
    [client.queue({ path: '/a' }), { enqueue: ['v'], dequeue: [] }],
    [client.queue({ path: '/b' }, { prioritized: true }), { enqueue: ['v', 1], dequeue: [] }],
    [store, { ...named('get remove watch'), put: ['k', 'v'], txn: [{}], do: [get('k')], compact: [1n] }],
    [store.lease, { grant: [{ ttlSeconds: 5 }], list: [] }],
    [store.lease, { revoke: [1n], timeToLive: [1n], keepAliveOnce: [1n], keepAlive: [1n] }],
    [store.maintenance, only('defragment')],
  ];
}

it('every call rejects a Date as its options, before any I/O', async () => {
  await using world = await World.open();
  const subjects = await subjectsOf(world);
  await world.advance(100);
  const { revision } = world;
  const accepted: string[] = [];

  for (const [subject, methods] of subjects)
    for (const [name, args] of Object.entries(methods)) {
      const call = async (): Promise<unknown> => {
        const result: unknown = Reflect.apply(Reflect.get(subject, name) as never, subject, [
          ...args,
          new Date(),
        ]);
        const isIterable = Symbol.asyncIterator in Object(result);
        return isIterable ? (result as AsyncIterable<unknown>)[Symbol.asyncIterator]().next() : result;
      };
      const outcome = await world.run(call(), { limitMs: 10 }).catch((error: unknown) => error);
      if (!(outcome instanceof TypeError && outcome.message.includes('Date')))
        accepted.push(
          `${subject.constructor.name}.${name}: ${outcome instanceof Error ? outcome.message : ''}`,
        );
    }

  expect(accepted).toEqual([]);
  expect(world.revision).toBe(revision);
});

describe('clear', () => {
  it.each<[string, unknown]>([
    ['Date', runInNewContext('new Date()')],
    ['Array', []],
    ['Map', new Map([['group', 'acme']])],
    ['Set', new Set(['acme'])],
    ['RegExp', /acme/],
    ['URL', new URL('http://ann:s3cret@a')],
    ['Error', new Error('s3cret')],
    ['promise', Promise.resolve({ group: 'acme' })],
    ['promise', runInNewContext('new (class Query { then() {} })()')],
    ['function', work],
  ])('deletes nothing if its options are of type %s', async (found, options) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue(1);

    const error = await queue.clear(options as never).catch((thrown: unknown) => thrown);

    expect(error).toEqual(errorMatching(TypeError, found));
    expect(String(error)).not.toContain('s3cret');
    expect(await queue.inspect()).toMatchObject({ ready: 1 });
  });

  class Filter {
    readonly olderThanMs = 0;
  }

  it.each<[string, unknown]>([
    ['an AbortController', new AbortController()],
    ['an instance of a class', new Filter()],
    ['an object without a prototype', Object.create(null)],
    ['an object of another realm', runInNewContext('({})')],
  ])('accepts %s as options', async (_, options) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue(1);

    expect(await queue.clear(options as never)).toBe(1);
  });
});

it('a transaction of another realm is no promise, although it has `then`', async () => {
  await using world = await World.open();
  const parts = runInNewContext('({ then: [op] })', { op: put('k', 'v') }) as object;

  expect(await world.store.txn(parts)).toMatchObject({ succeeded: true });
});
