import { describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { prefix } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { fullAfter, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { isClaim, isPut, isRemoval, simulatedClient, type SimulatedClient, text } from './recipe-fixture.js';

type Txn = RequestTo<'txn'>;
type InjectFault = (
  world: World,
  at: SimulatedClient,
  where: (request: Txn) => boolean,
) => { readonly hasFired: boolean };

/** The faults that can affect a request or its response. */
const networkFaults: readonly (readonly [string, InjectFault])[] = [
  ['whose request is lost', (world, { peer }, where) => world.dropRequest(peer, { method: 'txn', where })],
  ['whose response is lost', (world, { peer }, where) => world.dropReply(peer, { method: 'txn', where })],
  [
    'that is duplicated much later',
    (world, { peer }, where) => world.repeatRequest(peer, { method: 'txn', where, ms: 20_000 }),
  ],
  [
    'that arrives much later',
    (world, { peer }, where) => world.delayRequest(peer, { method: 'txn', where, ms: 20_000 }),
  ],
];

/** Both kinds of queue behind the same interface. */
const kinds = [
  [
    'a queue',
    (at: SimulatedClient) => ({
      enqueue: (value: string) => at.queue('q').enqueue(value),
      dequeue: (options?: { timeoutMs?: number; signal?: AbortSignal }) => at.queue('q').dequeue(options),
    }),
  ],
  [
    'a priority queue',
    (at: SimulatedClient) => ({
      enqueue: (value: string) => at.priorityQueue('q').enqueue(value, 5),
      dequeue: (options?: { timeoutMs?: number; signal?: AbortSignal }) =>
        at.priorityQueue('q').dequeue(options),
    }),
  ],
] as const;

const claims = (world: World, at: SimulatedClient): number =>
  world.calls(at.peer).filter(({ method, request }) => method === 'txn' && isRemoval(request)).length;

const reads = (world: World, at: SimulatedClient): number =>
  world.calls(at.peer).filter(({ method }) => method === 'get').length;

describe.each(kinds)('%s', (_, of) => {
  describe.each(networkFaults)('with a call %s', (_, inject) => {
    it('enqueues each item exactly once', async () => {
      await using world = await World.open();
      await using one = await simulatedClient(world, 60_000);
      await using other = await simulatedClient(world, 60_000);
      const fault = inject(world, one, isPut);

      await world.run(of(one).enqueue('a'));
      await world.run(of(one).enqueue('b'));

      expect(fault.hasFired).toBe(true);
      expect(await text(of(other).dequeue())).toBe('a');
      expect(await text(of(other).dequeue())).toBe('b');
      await world.advance(30_000);
      expect(await one.keysBelow('q/')).toEqual([]);
    });

    it('dequeues each item exactly once and loses none', async () => {
      await using world = await World.open();
      await using one = await simulatedClient(world, 60_000);
      await using other = await simulatedClient(world, 60_000);
      await of(other).enqueue('a');
      await of(other).enqueue('b');
      const fault = inject(world, one, isClaim);

      expect(toText(await world.run(of(one).dequeue()))).toBe('a');

      expect(fault.hasFired).toBe(true);
      await world.advance(30_000);
      expect(await one.keysBelow('q/')).toHaveLength(1);
      expect(await text(of(other).dequeue())).toBe('b');
    });
  });

  // guarantees.md: recipe-queue-once
  it('does not lose an item whose removal is in doubt when the session expires', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 3_000);
    await of(one).enqueue('a');
    world.dropReply(one.peer, { method: 'txn', where: isClaim, isSilent: true });
    const dequeued = text(of(one).dequeue());
    await world.settle();
    expect(await one.keysBelow('q/')).toEqual([]);

    await world.expireSession(one.peer);

    expect(await world.run(dequeued)).toBe('a');
  });

  // guarantees.md: recipe-queue-once
  it('reports an unknown outcome if it cannot determine whether an item was dequeued', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 3_000);
    await of(one).enqueue('a');
    world.dropReply(one.peer, { method: 'txn', where: isClaim, isSilent: true });
    const dequeued = outcome(of(one).dequeue());
    await world.settle();

    await world.expireSession(one.peer);
    world.compactUnderWatches(one.peer);

    expect(await world.run(dequeued)).toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      message: expect.stringMatching(/"q\/.+"/) as unknown,
    });
  });

  // guarantees.md: recipe-queue-once
  it('removes nothing with a request that arrives after its session has expired', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 3_000);
    await using other = await simulatedClient(world, 60_000);
    await of(other).enqueue('a');
    await of(other).enqueue('b');
    world.delayRequest(one.peer, { method: 'txn', where: isClaim, ms: 20_000, isSilent: true });
    const dequeued = text(of(one).dequeue());
    await world.settle();

    await world.expireSession(one.peer);

    expect(await world.run(dequeued)).toBe('a');
    await world.advance(30_000);
    expect(await text(of(other).dequeue())).toBe('b');
  });

  it('enqueues and dequeues successfully after an undetected session loss', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world);
    world.lagWatches(one.peer, 60_000);
    await world.expireSession(one.peer);
    await world.run(of(one).enqueue('a'));
    await world.expireSession(one.peer);

    expect(await world.run(text(of(one).dequeue()))).toBe('a');
  });

  it('keeps a consumer waiting across a session loss', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 3_000);
    await using other = await simulatedClient(world, 60_000);
    const waiting = watched(world, text(of(one).dequeue()));
    await world.settle();
    await world.expireSession(one.peer);
    expect(waiting.isResolved).toBe(false);

    await of(other).enqueue('a');

    expect(await world.run(waiting.promise)).toBe('a');
  });

  // guarantees.md: recipe-queue-once
  it('keeps a consumer waiting after its watch falls behind a compaction', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await using other = await simulatedClient(world, 60_000);
    const waiting = text(of(one).dequeue());
    await world.settle();
    world.partition(one.peer, { refuses: true });
    await of(other).enqueue('a');
    world.compactUnderWatches(one.peer);
    world.heal(one.peer);
    const before = world.now();

    expect(await world.run(waiting)).toBe('a');
    expect(world.now() - before).toBeLessThan(5_000); // too soon to be the periodic resync
    expect(world.watches(one.peer).filter(({ range }) => toText(range.key) === 'q/')).toEqual([]);
  });

  it('keeps a consumer waiting across broken streams and outages', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await using other = await simulatedClient(world, 60_000);
    const waiting = text(of(one).dequeue());
    await world.settle();
    world.breakStreams(one.peer, 'watch');
    world.partition(one.peer, { refuses: true });
    await world.advance(30_000);
    await of(other).enqueue('a');
    world.heal(one.peer);

    expect(await world.run(waiting)).toBe('a');
  });

  it('makes a dequeue that starts during an outage wait for etcd', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await of(one).enqueue('a');
    world.partition(one.peer, { refuses: true });
    const waiting = watched(world, text(of(one).dequeue()));
    await world.advance(20_000);
    expect(waiting.isResolved).toBe(false);
    world.heal(one.peer);

    expect(await world.run(waiting.promise)).toBe('a');
  });

  it('rejects a dequeue with timeoutMs 0 as UNAVAILABLE during an outage', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    world.partition(one.peer, { refuses: true });

    const attempt = outcome(of(one).dequeue({ timeoutMs: 0 }));

    expect(await world.run(attempt)).toMatchObject({ code: 'UNAVAILABLE' });
  });

  it('does not make a dequeue with timeoutMs 0 wait behind other consumers', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world);
    const waiting = outcome(of(one).dequeue());
    await world.settle();
    expect(await outcome(of(one).dequeue({ timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
    await world.run(one.context.close());
    expect(await waiting).toMatchObject({ code: 'CLOSED' });
  });

  it('finds an item that the watch did not report', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await using other = await simulatedClient(world, 60_000);
    const waiting = text(of(one).dequeue());
    await world.settle();
    world.lagWatches(one.peer, 600_000);
    await of(other).enqueue('a');
    const before = world.now();

    expect(await world.run(waiting)).toBe('a');
    expect(world.now() - before).toBeLessThanOrEqual(15_000);
  });

  it('finds an item that is enqueued between a read and the start of the watch', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await using other = await simulatedClient(world, 60_000);
    world.latency(one.peer, { requestMs: 20, replyMs: 20 });
    const waiting = watched(world, text(of(one).dequeue()));
    await world.advance(45); // the read has finished, and the watch request is in flight
    await of(other).enqueue('a');

    await world.advance(500);

    expect(waiting.isResolved).toBe(true);
  });

  // guarantees.md: recipe-queue-once
  it('returns the item if the wait is aborted while the item is being removed', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await of(one).enqueue('a');
    const caller = new AbortController();
    world.dropReply(one.peer, { method: 'txn', where: isClaim, isSilent: true });
    const dequeued = text(of(one).dequeue({ signal: caller.signal }));
    await world.settle();

    caller.abort(new Error('enough'));

    expect(await world.run(dequeued)).toBe('a');
  });

  it('dequeues nothing if the wait is aborted and the removal never reaches etcd', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await of(one).enqueue('a');
    const caller = new AbortController();
    const reason = new Error('enough');
    world.dropRequest(one.peer, { method: 'txn', where: isClaim, isSilent: true });
    const dequeued = outcome(of(one).dequeue({ signal: caller.signal }));
    await world.settle();

    caller.abort(reason);

    expect(await world.run(dequeued)).toBe(reason);
    await world.advance(30_000);
    expect(await one.keysBelow('q/')).toHaveLength(1);
  });

  // guarantees.md: recipe-queue-once
  it('delays close until it is known whether an item was dequeued', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await of(one).enqueue('a');
    world.dropReply(one.peer, { method: 'txn', where: isClaim, isSilent: true });
    const dequeued = text(of(one).dequeue());
    await world.settle();

    await world.run(one.close());

    expect(await dequeued).toBe('a');
  });

  it('rejects pending and later calls after close', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world);
    const waiting = [outcome(of(one).dequeue()), outcome(of(one).dequeue())];
    await world.settle();
    await world.run(one.context.close());
    for (const each of waiting) expect(await each).toMatchObject({ code: 'CLOSED' });
    expect(await outcome(of(one).dequeue())).toMatchObject({ code: 'CLOSED' });
    expect(await outcome(of(one).enqueue('a'))).toMatchObject({ code: 'CLOSED' });
  });

  // guarantees.md: recipe-queue-once
  it('reads and attempts a claim once per item and process, however many consumers wait', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await using other = await simulatedClient(world, 60_000);
    await using third = await simulatedClient(world, 60_000);
    const waiting = [one, other].flatMap((at) =>
      Array.from({ length: 5 }, () => watched(world, of(at).dequeue())),
    );
    await world.settle();
    const readBefore = reads(world, one) + reads(world, other);

    await of(third).enqueue('a');
    await world.settle();

    expect(waiting.filter(({ isResolved }) => isResolved)).toHaveLength(1);
    expect(claims(world, one) + claims(world, other)).toBeLessThanOrEqual(2);
    // Each process reads when the item arrives, and once more: the winner for its next consumer, and the
    // loser because the item was gone.
    expect(reads(world, one) + reads(world, other)).toBeLessThanOrEqual(readBefore + 4);
    for (let i = 0; i < 9; i++) await of(third).enqueue('b');
    await Promise.all(waiting.map(({ promise }) => promise));
    expect(await one.keysBelow('q/')).toEqual([]);
  });

  it('dequeues the next item if another consumer wins the first', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await using other = await simulatedClient(world, 60_000);
    await of(other).enqueue('a');
    await of(other).enqueue('b');
    world.latency(one.peer, { requestMs: 20, replyMs: 20 });
    const dequeued = text(of(one).dequeue());
    await world.advance(45); // the read has finished
    expect(await text(of(other).dequeue())).toBe('a');

    expect(await world.run(dequeued)).toBe('b');
  });

  it('returns the new value of an item that was rewritten concurrently', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await of(one).enqueue('a');
    const [key = ''] = await one.keysBelow('q/');
    world.latency(one.peer, { requestMs: 20, replyMs: 20 });
    const dequeued = text(of(one).dequeue());
    await world.advance(45); // the read has finished
    await world.store.put(key, 'b');

    expect(await world.run(dequeued)).toBe('b');
    await world.advance(1_000);
    expect((await world.store.get(key)).kvs).toEqual([]);
  });

  describe('while etcd is over quota', () => {
    it('can be emptied', async () => {
      await using world = await World.open();
      await using one = await simulatedClient(world, 60_000);
      await of(one).enqueue('a');
      await of(one).enqueue('b');
      world.engine.noSpace = true;

      expect([await text(of(one).dequeue()), await text(of(one).dequeue())]).toEqual(['a', 'b']);

      expect(await outcome(of(one).enqueue('c'))).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
      world.engine.noSpace = false;
      expect(await one.keysBelow('q/')).toEqual([]);
    });

    it('returns an item whose removal took etcd over quota', async () => {
      await using world = await World.open();
      await using one = await simulatedClient(world, 60_000);
      await of(one).enqueue('a');
      fullAfter(world, isClaim);
      expect(toText(await of(one).dequeue())).toBe('a');
    });

    it('reports an unknown outcome for an item that disappears while it is being dequeued', async () => {
      await using world = await World.open();
      await using one = await simulatedClient(world, 60_000);
      await of(one).enqueue('a');
      world.engine.noSpace = true;
      world.latency(one.peer, { requestMs: 20, replyMs: 20 });
      const dequeuing = outcome(of(one).dequeue());
      await world.advance(130); // the item was found, and the claim failed with NOSPACE and was resent without a receipt
      await world.store.remove(prefix('q/'));
      expect(await world.run(dequeuing)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
      world.engine.noSpace = false;
    });

    it('reports an unknown outcome for an item whose removal got no response', async () => {
      await using world = await World.open();
      await using one = await simulatedClient(world, 60_000);
      await of(one).enqueue('a');
      world.engine.noSpace = true;
      const isPlain = (request: Txn): boolean => isRemoval(request) && !isClaim(request);
      world.dropReply(one.peer, { method: 'txn', where: isPlain });
      expect(await outcome(of(one).dequeue())).toMatchObject({
        code: 'OUTCOME_UNKNOWN',
        message: expect.stringMatching(/"q\/.+"/) as unknown,
      });
      world.engine.noSpace = false;
    });
  });
});

describe('two items whose generated keys collide', () => {
  it('are both stored', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world);
    let calls = 0;
    one.peer.runtime.random = () => (calls++ < 2 ? 0.5 : calls / 1_000);

    await one.queue('q').enqueue('a');
    await world.run(one.queue('q').enqueue('b'));

    expect([await text(one.queue('q').dequeue()), await text(one.queue('q').dequeue())]).toEqual(['a', 'b']);
  });
});

describe('a priority queue', () => {
  // guarantees.md: recipe-queue-once
  it('never assigns a sequence number twice while items are being dequeued', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    await using other = await simulatedClient(world, 60_000);
    const queue = one.priorityQueue('q');
    await queue.enqueue('a', 5); // 0
    world.latency(one.peer, { requestMs: 20, replyMs: 20 });
    const late = queue.enqueue('late', 5);
    await world.advance(45); // it has read that the next number is 1
    await other.priorityQueue('q').enqueue('b', 5); // 1
    await other.priorityQueue('q').enqueue('c', 5); // 2
    await world.store.remove('q/00005/0000000000000001'); // simulates a dequeue

    await world.run(late);

    world.latency(one.peer, {});
    const dequeued = [];
    for (let i = 0; i < 3; i++) dequeued.push(await text(queue.dequeue()));
    expect(dequeued).toEqual(['a', 'c', 'late']);
  });

  it('does not overwrite an item that was written without the guard key', async () => {
    await using world = await World.open();
    await using one = await simulatedClient(world, 60_000);
    world.latency(one.peer, { requestMs: 20, replyMs: 20 });
    const late = one.priorityQueue('q').enqueue('late', 5);
    await world.advance(45); // it has read that the next number is 0
    await world.store.put('q/00005/0000000000000000', 'by hand');

    await world.run(late);

    world.latency(one.peer, {});
    expect(await one.keysBelow('q/')).toHaveLength(2);
  });
});

describe('before any request', () => {
  it.each(['', undefined, null, 5, '\ud800'])('%j is rejected as a path', async (path) => {
    await using world = await World.open();
    await using one = await simulatedClient(world);
    expect(() => one.queue(path as string)).toThrow(TypeError);
    expect(() => one.priorityQueue(path as string)).toThrow(TypeError);
  });

  it.each([
    ['an invalid value', (at: SimulatedClient) => at.queue('q').enqueue(5 as unknown as string), TypeError],
    ['a lone surrogate', (at: SimulatedClient) => at.priorityQueue('q').enqueue('\ud800', 5), TypeError],
    [
      'no priority',
      (at: SimulatedClient) => at.priorityQueue('q').enqueue('a', undefined as unknown as number),
      TypeError,
    ],
    ['an invalid priority', (at: SimulatedClient) => at.priorityQueue('q').enqueue('a', 1.5), RangeError],
    ['a negative priority', (at: SimulatedClient) => at.priorityQueue('q').enqueue('a', -1), RangeError],
    [
      'a priority too large for Go',
      (at: SimulatedClient) => at.priorityQueue('q').enqueue('a', 65_536),
      RangeError,
    ],
    ['invalid options', (at: SimulatedClient) => at.queue('q').dequeue(null as unknown as object), TypeError],
    [
      'an unknown option',
      (at: SimulatedClient) => at.queue('q').dequeue({ timeout: 5 } as object),
      TypeError,
    ],
    [
      'an invalid timeout',
      (at: SimulatedClient) => at.priorityQueue('q').dequeue({ timeoutMs: NaN }),
      RangeError,
    ],
  ])('%s is rejected', async (_, attempt, kind) => {
    await using world = await World.open();
    await using one = await simulatedClient(world);
    const before = world.calls(one.peer).length;
    expect(await outcome(attempt(one))).toBeInstanceOf(kind);
    expect(world.calls(one.peer)).toHaveLength(before);
  });
});

it('losing a dedicated session rejects the calls that wait in it', async () => {
  await using world = await World.open();
  await using one = await simulatedClient(world);
  const { client: context, session } = await one.context.withSession(3_000);
  const { RecipeQueue } = await import('../../../src/queue/go-recipes/recipe-queue.js');
  const waiting = outcome(new RecipeQueue(context, 'q').dequeue());
  await world.settle();
  world.engine.expireLease(session.leaseId);
  await world.settle();
  expect(await waiting).toMatchObject({ code: 'SESSION_LOST' });
});
