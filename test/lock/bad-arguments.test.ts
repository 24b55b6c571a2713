import { describe, expect, it } from 'vitest';
import {
  connect,
  type ConnectOptions,
  type NameOrPath,
  type Hold,
  type WaitQueueKind,
} from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome } from './observe.js';
import { useVirtualClock } from '../support/virtual-clock.js';

describe('connect', () => {
  useVirtualClock();

  it('rejects options in a second argument, with a message that reveals no password', async () => {
    const untyped: (target: string, second: unknown) => ReturnType<typeof connect> = connect;
    const connecting = untyped('memory:', { namespace: 'shop', password: 'secret' });
    await expect(connecting).rejects.toThrow(TypeError);
    await expect(connecting).rejects.toThrow(/^(?!.*secret).*one argument/);
  });

  it.each([
    null,
    undefined,
    5,
    {},
    'localhost',
    { endpoints: 5 },
    { endpoints: [5] },
    { endpoints: ['memory:', 'memory:'] },
    { endpoints: ['memory:'], namespace: null },
    { endpoints: ['memory:'], holder: 5 },
  ])('rejects %j with a descriptive TypeError', async (target) => {
    expect(await outcome(connect(target as ConnectOptions))).toMatchObject({
      name: 'TypeError',
      message: expect.stringMatching(/endpoint|target|host:port|namespace|holder/) as unknown,
    });
  });

  it.each([1, 1e15, Infinity])(
    'rejects a TTL of %j and does not retain the shared engine',
    async (sessionTtlMs) => {
      const options = { endpoints: ['memory:bad-arguments'], sessionTtlMs };
      expect(await outcome(connect(options))).toBeInstanceOf(RangeError);
      const first = await connect('memory:bad-arguments');
      await first.store.put('left', 'behind');
      await first.close(); // closing the last client discards the engine

      await using second = await connect('memory:bad-arguments');

      expect((await second.store.get('left')).kvs).toEqual([]);
    },
  );
});

describe('argument validation before any request', () => {
  it.each([null, undefined, 5, {}, { path: 5 }, []])('mutex rejects %j as a name', async (place) => {
    await using world = await World.open();
    const client = await world.client();

    expect(() => client.mutex(place as NameOrPath)).toThrow(TypeError);
    expect(() => client.mutex(place as NameOrPath)).toThrow('{ path }');
  });

  it('run rejects a callback that is not a function', async () => {
    await using world = await World.open();
    const client = await world.client();

    const running = client.mutex('m').run('work' as unknown as (hold: Hold) => Promise<void>);

    expect(await outcome(running)).toBeInstanceOf(TypeError);
    expect(world.calls(client)).toEqual([]);
  });

  it.each(['lock', 'toString'])('list rejects the kind %s', async (kind) => {
    await using world = await World.open();
    const client = await world.client();

    expect(await outcome(client.list({ kind: kind as WaitQueueKind }).next())).toBeInstanceOf(TypeError);
    expect(world.calls(client)).toEqual([]);
  });

  it.each([null, { kinds: 'mutex' }])('list rejects the options %j', async (options) => {
    await using world = await World.open();
    const client = await world.client();

    expect(await outcome(client.list(options as object).next())).toMatchObject({
      name: 'TypeError',
      message: expect.stringMatching(/list.*\bkind\b/) as unknown,
    });
  });

  it('null is rejected as a duration, a permit count or a signal', async () => {
    await using world = await World.open();
    const client = await world.client();
    const given = (name: string): object => ({ [name]: null });
    const election = client.election('e');
    const attempts = [
      client.mutex('m').acquire(given('timeoutMs')),
      client.mutex('m').tryAcquire(given('signal')),
      client.semaphore('s', { limit: 2 }).acquire(given('permits')),
      client.semaphore('s', { limit: 2 }).tryAcquire(given('permits')),
      election.campaign('v', given('timeoutMs')),
      election.lead(() => {}, given('pauseMs')),
      election.lead(() => {}, given('drainTimeoutMs')),
      client.health(given('timeoutMs')),
    ].map(outcome);

    for (const attempt of attempts) expect(await attempt).toBeInstanceOf(TypeError);
    expect(await outcome(client.withSession(given('ttlMs')))).toBeInstanceOf(TypeError);
    expect(world.calls(client)).toEqual([]);
  });

  it.each([
    [{ kind: 'lock' }, /kind.*mutex/],
    [{ kind: 'toString' }, /kind/],
    [{ place: '' }, /name/],
    [{ place: { path: '' } }, /path/],
    [{ options: null }, /options/],
    [{ options: { reason: 5 } }, /reason/],
    [{ options: { reason: ' ' } }, /reason/],
    [{ options: { reason: 'x', deadline: 5 } }, /"deadline"/],
  ])('requestRelease and forceRelease reject %j', async (given, message) => {
    await using world = await World.open();
    const client = await world.client();
    const { kind, place, options } = {
      ...{ kind: 'mutex', place: 'm', options: { reason: 'x' } },
      ...given,
    } as Args;

    for (const attempt of [
      outcome(client.requestRelease(kind, place, options)),
      outcome(client.forceRelease(kind, place, options)),
    ]) {
      expect(await attempt).toBeInstanceOf(TypeError);
      expect(await attempt).toMatchObject({ message: expect.stringMatching(message) as unknown });
    }
    expect(world.calls(client)).toEqual([]);
  });

  it('requestRelease rejects an invalid deadline, and forceRelease rejects a ticket from another wait queue', async () => {
    await using world = await World.open();
    const client = await world.client();

    for (const deadlineMs of [-1, NaN])
      expect(await outcome(client.requestRelease('mutex', 'm', { reason: 'x', deadlineMs }))).toBeInstanceOf(
        RangeError,
      );
    for (const ticket of ['', 'conclave/lock/m/', 'conclave/lock/other/1-1', 'conclave/semaphore/m/1-1', 5]) {
      const force = { reason: 'x', ticket: ticket as string };
      expect(await outcome(client.forceRelease('mutex', 'm', force))).toBeInstanceOf(TypeError);
    }
    expect(
      await outcome(
        client.forceRelease('semaphore', 's', { reason: 'x', ticket: 'conclave/semaphore/s/limit' }),
      ),
    ).toBeInstanceOf(TypeError);
    expect(world.calls(client)).toEqual([]);
  });

  it('health rejects invalid options', async () => {
    await using world = await World.open();
    const client = await world.client();

    expect(await outcome(client.health({ timeoutMs: NaN }))).toBeInstanceOf(RangeError);
    expect(await outcome(client.health({ timeout: 5 } as object))).toBeInstanceOf(TypeError);
    expect(world.calls(client)).toEqual([]);
  });
});

describe('options', () => {
  it('that are misspelled or malformed are rejected before any request', async () => {
    await using world = await World.open();
    const client = await world.client();
    const wrong = { timeout: 5 } as object;
    const signal = new AbortController() as unknown as AbortSignal;
    const calls = [
      client.mutex('m').acquire(wrong),
      client.mutex('m').acquire(5_000 as never),
      client.mutex('m').acquire({ signal }),
      client.mutex('m').tryAcquire(wrong),
      client.mutex('m').run(() => 1, wrong),
      client.withSession({ sessionTtlMs: 3_000 } as object),
      client.close({ drainMs: 1 } as object),
      client.store.txn({ then: [{ key: 'k', value: 'v' }] as never }),
      client.store.txn({ if: [{}] as never }),
      client.store.do({ kind: 'put' } as never),
    ];

    for (const call of calls) expect(await outcome(call)).toBeInstanceOf(TypeError);
    expect(world.calls(client)).toEqual([]);
  });
});

interface Args {
  readonly kind: WaitQueueKind;
  readonly place: NameOrPath;
  readonly options: { readonly reason: string };
}
