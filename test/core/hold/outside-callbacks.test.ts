import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it } from 'vitest';
import type { Conclave, SessionConclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

type EndHold = (world: World, own: SessionConclave, other: Conclave) => Promise<unknown>;

const revoked: EndHold = async (world, { leaseId }) => {
  await world.store.lease.revoke(leaseId);
  await world.advance(1_000); // a group member tries to register again
};

/** The user-visible signals, each with a way to abort it. */
const signals: readonly (readonly [string, (own: SessionConclave) => Promise<AbortSignal>, EndHold])[] = [
  ['a session', (own) => Promise.resolve(own.signal), revoked],
  ['a hold', async (own) => (await own.mutex('m').acquire()).signal, revoked],
  [
    'a request to release',
    async (own) => (await own.mutex('m').acquire()).releaseRequested,
    async (world, _, other) => {
      await other.requestRelease('mutex', 'm');
      await world.settle();
    },
  ],
  ['a leadership', async (own) => (await own.election('e').campaign('me')).signal, revoked],
  [
    'a delivery',
    async (own) => {
      await own.queue('q').enqueue('job');
      return (await own.queue('q').receive()).signal;
    },
    revoked,
  ],
  [
    'a party inside a barrier',
    async (own) => (await own.doubleBarrier('b', { parties: 1 }).enter()).signal,
    revoked,
  ],
  ['a member of a group', async (own) => (await own.group('g').join('me')).signal, revoked],
  [
    'a transaction',
    (own) =>
      new Promise((resolve) => {
        const waiting = own.atomically(
          async ({ signal }) => {
            resolve(signal);
            await new Promise(() => {});
          },
          { timeoutMs: 100 },
        );
        void outcome(waiting);
      }),
    (world) => world.advance(200),
  ],
];

describe.each(signals)('a listener on the signal of %s', (_, signalOf, end) => {
  it('runs outside any callback context, even if a callback caused the abort', async () => {
    await using world = await World.open();
    const [client, other] = [await world.client(), await world.client()];
    const lock = client.mutex('x', { reentrant: true });
    const own = await client.withSession();
    const signal = await signalOf(own);
    let entered: Promise<unknown> | undefined;
    let closed: Promise<unknown> | undefined;
    let isClosed = false;
    signal.addEventListener('abort', () => {
      entered = lock.tryAcquire();
      closed = entered.then(() => client.close()).then(() => (isClosed = true));
    });

    await lock.run(async () => {
      await end(world, own, other);
      expect(signal.aborted).toBe(true);
      expect(await entered).toBeUndefined();
      await world.advance(1_000);
      expect(isClosed).toBe(false); // close waits for this callback
    });

    await world.run(closed ?? Promise.reject(new Error('the listener was not called')));
    world.allowKeys('conclave/queue/');
  });
});

it('a diagnostics subscriber runs outside any callback context, even if a callback caused the event', async () => {
  await using world = await World.open();
  const client = await world.client();
  const lock = client.mutex('x', { reentrant: true });
  const entered: Promise<unknown>[] = [];
  const onReleased = (): void => void entered.push(lock.tryAcquire());
  subscribe('conclave:released', onReleased);
  try {
    await lock.run(async () => {
      await client.mutex('m').run(() => {});
      expect(await Promise.all(entered)).toEqual([undefined]);
    });
  } finally {
    unsubscribe('conclave:released', onReleased);
  }
  for (const hold of await Promise.all(entered))
    await (hold as AsyncDisposable | undefined)?.[Symbol.asyncDispose]();
});
