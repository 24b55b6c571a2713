import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { get, put } from '../../src/store/model/operations.js';
import type { KeepAliveMessage, WatchMessage } from '../../src/store/transport.js';
import { type Peer, World } from '../../src/testing/index.js';
import { Inbox, keysSeen, ttlsSeen, watchOf } from './inbox.js';

/** One put. Its `outcome` becomes `succeeded` or the status of its error. */
class PendingWrite {
  outcome = 'none';
  readonly #caller = new AbortController();

  constructor({ transport }: Peer, key: string, endpoint = 'member-1') {
    const options = { signal: this.#caller.signal, requireLeader: true };
    transport.unary(endpoint, 'put', put(key, ''), options).then(
      () => (this.outcome = 'succeeded'),
      (error: unknown) => (this.outcome = (error as { status: string }).status),
    );
  }

  cancel(): void {
    this.#caller.abort();
  }
}

async function countOf(world: World, key: string): Promise<number> {
  return (await world.store.get(key)).count;
}

let world: World;
let peer: Peer;

beforeEach(async () => {
  world = await World.open();
  peer = world.peer();
});

afterEach(() => world[Symbol.asyncDispose]());

describe('a partition', () => {
  it('makes calls hang without an error until it is healed', async () => {
    world.partition(peer);
    const writing = new PendingWrite(peer, 'a');
    await world.advance(60_000);
    expect([writing.outcome, await countOf(world, 'a')]).toEqual(['none', 0]);

    world.heal(peer);
    await world.settle();
    expect([writing.outcome, await countOf(world, 'a')]).toEqual(['succeeded', 1]);
  });

  it('rejects a canceled call immediately, but executes its request once healed', async () => {
    world.partition(peer);
    const writing = new PendingWrite(peer, 'a');
    writing.cancel();
    await world.settle();
    expect([writing.outcome, await countOf(world, 'a')]).toEqual(['cancelled', 0]);

    world.heal(peer);
    await world.settle();
    expect([writing.outcome, await countOf(world, 'a')]).toEqual(['cancelled', 1]);
  });

  it('rejects calls as soon as the client resets the connection', async () => {
    world.partition(peer);
    const writing = new PendingWrite(peer, 'a');
    peer.transport.reset('member-2');
    await world.settle();
    expect(writing.outcome).toBe('none');
    peer.transport.reset('member-1');
    await world.settle();
    expect(writing.outcome).toBe('unavailable');
  });

  it('that blocks only replies lets requests execute', async () => {
    world.partition(peer, { blocks: 'replies' });
    const writing = new PendingWrite(peer, 'a');
    await world.advance(1_000);
    expect([writing.outcome, await countOf(world, 'a')]).toEqual(['none', 1]);
    world.heal(peer);
    await world.settle();
    expect(writing.outcome).toBe('succeeded');
  });

  it('that blocks only requests lets the responses to earlier requests through', async () => {
    world.delayReply(peer, { ms: 100 });
    const early = new PendingWrite(peer, 'a');
    world.partition(peer, { blocks: 'requests' });
    const late = new PendingWrite(peer, 'b');
    await world.advance(100);
    expect([early.outcome, late.outcome]).toEqual(['succeeded', 'none']);
    world.heal(peer);
    await world.settle();
    expect(late.outcome).toBe('succeeded');
  });

  it('from one member does not affect other members or clients', async () => {
    world.partition(peer, { endpoint: 'member-1' });
    const [cut, open] = [new PendingWrite(peer, 'a'), new PendingWrite(peer, 'b', 'member-2')];
    const other = new PendingWrite(world.peer(), 'c');
    await world.settle();
    expect([cut.outcome, open.outcome, other.outcome]).toEqual(['none', 'succeeded', 'succeeded']);
  });

  it('that refuses connections fails in-flight calls and streams, and rejects new ones as never sent', async () => {
    const inbox = new Inbox<WatchMessage>();
    peer.transport.watchStream('member-1', inbox);
    world.delayReply(peer, { ms: 1_000 });
    const inFlight = new PendingWrite(peer, 'a');

    world.partition(peer, { refuses: true });
    await world.settle();
    const call = peer.transport.unary('member-1', 'get', get('a'), {
      signal: new AbortController().signal,
      requireLeader: true,
    });

    expect(inFlight.outcome).toBe('unavailable');
    expect(inbox.errors).toMatchObject([{ status: 'unavailable' }]);
    await expect(call).rejects.toMatchObject({ status: 'unavailable', neverSent: true });
    const refused = new Inbox<WatchMessage>();
    peer.transport.watchStream('member-1', refused);
    await world.settle();
    expect(refused.errors).toMatchObject([{ neverSent: true }]);
  });

  it('holds back watch events and delivers them all once healed', async () => {
    const inbox = new Inbox<WatchMessage>();
    const stream = peer.transport.watchStream('member-1', inbox);
    stream.send(watchOf('k'));
    await world.settle();
    world.partition(peer);
    await world.store.put('k1', '');
    await world.store.put('k2', '');
    await world.advance(10_000);
    expect(keysSeen(inbox)).toEqual([]);
    world.heal(peer);
    await world.settle();
    expect(keysSeen(inbox)).toEqual(['k1', 'k2']);
    stream.close();
  });
});

describe('a silent member', () => {
  it('accepts requests and responds when it wakes', async () => {
    world.silence('member-1');
    const late = world.peer();
    const writes = [
      new PendingWrite(peer, 'a'),
      new PendingWrite(late, 'b'),
      new PendingWrite(peer, 'c', 'member-3'),
    ];
    await world.advance(30_000);
    expect(writes.map(({ outcome }) => outcome)).toEqual(['none', 'none', 'succeeded']);
    world.wake('member-1');
    await world.settle();
    expect(writes.map(({ outcome }) => outcome)).toEqual(['succeeded', 'succeeded', 'succeeded']);
  });

  it('stays unreachable for a partitioned client after it wakes', async () => {
    world.silence('member-1');
    world.partition(peer);
    const writing = new PendingWrite(peer, 'a');
    world.wake('member-1');
    await world.settle();
    expect(writing.outcome).toBe('none');
    world.heal(peer);
    await world.settle();
    expect(writing.outcome).toBe('succeeded');
  });
});

describe('a watch', () => {
  it('that lags delivers events late but in order', async () => {
    const inbox = new Inbox<WatchMessage>();
    const stream = peer.transport.watchStream('member-1', inbox);
    stream.send(watchOf('k'));
    await world.settle();
    world.lagWatches(peer, [500, 700]);
    for (const key of ['k1', 'k2', 'k3']) await world.store.put(key, '');
    await world.advance(499);
    expect(keysSeen(inbox)).toEqual([]);
    await world.advance(201);
    expect(keysSeen(inbox)).toEqual(['k1', 'k2', 'k3']);
    stream.close();
  });

  it('that breaks reports one error and loses its undelivered events', async () => {
    const inbox = new Inbox<WatchMessage>();
    const stream = peer.transport.watchStream('member-1', inbox);
    stream.send(watchOf('k'));
    world.lagWatches(peer, 100);
    await world.store.put('k1', '');
    world.breakStreams(peer, 'watch');
    await world.store.put('k2', '');
    await world.advance(1_000);
    expect(keysSeen(inbox)).toEqual([]);
    expect(inbox.errors).toMatchObject([{ status: 'unavailable' }]);
    expect(world.watches(peer)).toEqual([]);
    stream.close();
  });

  it('that breaks before its creation reaches the member is never served', async () => {
    world.partition(peer, { blocks: 'requests' });
    const inbox = new Inbox<WatchMessage>();
    peer.transport.watchStream('member-1', inbox).send(watchOf('k'));
    world.breakStreams(peer, 'watch');
    world.heal(peer);
    await world.store.put('k1', '');
    expect([keysSeen(inbox), inbox.errors.length]).toEqual([[], 1]);
  });

  it('cannot resume from a compacted revision', async () => {
    const first = new Inbox<WatchMessage>();
    peer.transport.watchStream('member-1', first).send(watchOf('k'));
    await world.settle();
    const compacted = world.compactUnderWatches(peer);
    await world.settle();
    expect(first.errors).toHaveLength(1);

    const second = new Inbox<WatchMessage>();
    const stream = peer.transport.watchStream('member-1', second);
    stream.send(watchOf('k', (first.messages[0]?.header.revision ?? 0n) + 1n));
    await world.settle();
    expect(second.messages.at(-1)).toMatchObject({ canceled: true, compactRevision: compacted });
    stream.close();
  });

  it('delivers nothing after close(), including messages in flight', async () => {
    const inbox = new Inbox<WatchMessage>();
    const stream = peer.transport.watchStream('member-1', inbox);
    stream.send(watchOf('k'));
    world.lagWatches(peer, 100);
    await world.store.put('k1', '');
    await world.settle();
    stream.close();
    await world.advance(1_000);
    expect([inbox.messages, inbox.errors]).toEqual([[], []]);
  });

  it('is listed from its creation to its cancellation', async () => {
    const stream = peer.transport.watchStream('member-1', new Inbox<WatchMessage>());
    stream.send(watchOf('k'));
    expect(world.watches(peer)).toMatchObject([{ watchId: 1n }]);
    stream.send({ kind: 'cancel', watchId: 1n });
    expect(world.watches(peer)).toEqual([]);
    stream.close();
  });
});

describe('a renewal', () => {
  async function renewing(world: World) {
    const { id } = await world.store.lease.grant({ ttlSeconds: 5 });
    const inbox = new Inbox<KeepAliveMessage>();
    const stream = peer.transport.keepAliveStream('member-1', inbox);
    /** Returns the remaining TTL of the lease according to etcd. */
    const remaining = async (): Promise<number> => (await world.store.lease.timeToLive(id)).ttlSeconds;
    const end = async (): Promise<void> => {
      stream.close();
      await world.store.lease.revoke(id).catch(() => {});
    };
    return { peer, inbox, renew: () => stream.send({ lease: id }), remaining, end };
  }

  it('returns the full TTL', async () => {
    const { renew, inbox, remaining, end } = await renewing(world);
    await world.advance(3_000);
    renew();
    await world.settle();
    expect([ttlsSeen(inbox), await remaining()]).toEqual([[5], 5]);
    await end();
  });

  it('whose reply is dropped takes effect and breaks the stream', async () => {
    const { peer, renew, inbox, remaining, end } = await renewing(world);
    world.dropReply(peer, { method: 'keepAlive' });
    await world.advance(3_000);
    renew();
    await world.settle();
    expect([ttlsSeen(inbox), await remaining(), inbox.errors.length]).toEqual([[], 5, 1]);
    await end();
  });

  it('that is dropped silently has no effect, and the stream stops responding', async () => {
    const { peer, renew, inbox, remaining, end } = await renewing(world);
    world.dropRequest(peer, { method: 'keepAlive', isSilent: true });
    await world.advance(3_000);
    renew();
    renew();
    await world.settle();
    expect([ttlsSeen(inbox), await remaining(), inbox.errors.length]).toEqual([[], 2, 0]);
    await end();
  });

  it('whose reply is delayed also delays later replies', async () => {
    const { peer, renew, inbox, end } = await renewing(world);
    const fault = world.delayReply(peer, { method: 'keepAlive', ms: 400 });
    renew();
    renew();
    await world.advance(399);
    expect([ttlsSeen(inbox), fault.hasFired]).toEqual([[], true]);
    await world.advance(1);
    expect(ttlsSeen(inbox)).toEqual([5, 5]);
    await end();
  });

  it('waits for the response to the previous renewal', async () => {
    const { peer, renew, end } = await renewing(world);
    const [lease] = world.engine.execute('leaseList', {}).leases;
    world.delayReply(peer, { method: 'keepAlive', ms: 400 });
    renew();
    renew();
    await world.advance(399);
    expect(world.engine.leaseLeftMs(lease!)).toBe(4_601);
    await world.advance(1);
    expect(world.engine.leaseLeftMs(lease!)).toBe(5_000);
    await end();
  });

  it('that is forbidden ends the stream after the earlier responses', async () => {
    const { renew, inbox, end } = await renewing(world);
    renew();
    await world.settle();
    const [lease] = world.engine.execute('leaseList', {}).leases;
    world.engine.forbiddenLeases.add(lease!);
    renew();
    await world.settle();
    expect(ttlsSeen(inbox)).toEqual([5]);
    expect(inbox.errors.map(String)).toEqual([
      'TransportError: permission-denied: etcdserver: permission denied',
    ]);
    await end();
  });

  it('is not affected by a fault that specifies no method', async () => {
    const { peer, renew, inbox, end } = await renewing(world);
    const fault = world.dropReply(peer);
    renew();
    await world.settle();
    expect([ttlsSeen(inbox), fault.hasFired]).toEqual([[5], false]);
    await end();
  });

  it('served by a deposed leader returns the old term and the full TTL, but has no effect', async () => {
    const { peer, renew, inbox, remaining, end } = await renewing(world);
    world.staleTerms(peer);
    await world.advance(3_000);
    renew();
    await world.settle();
    expect(inbox.messages).toMatchObject([
      { ttlSeconds: 5, header: { raftTerm: world.engine.raftTerm - 1n } },
    ]);
    expect(await remaining()).toBe(2);
    world.heal(peer);
    renew();
    await world.settle();
    expect(inbox.messages[1]).toMatchObject({ header: { raftTerm: world.engine.raftTerm } });
    await end();
  });

  it('served by a deposed leader keeps the same old term after another leader change', async () => {
    const { peer, renew, inbox, end } = await renewing(world);
    const old = world.engine.raftTerm - 1n;
    world.staleTerms(peer);
    world.leaderChange();
    renew();
    await world.settle();
    expect(inbox.messages).toMatchObject([{ header: { raftTerm: old } }]);
    world.heal(peer);
    await end();
  });

  it('is applied implicitly to every lease when the leader changes', async () => {
    const { remaining, end } = await renewing(world);
    const term = world.engine.raftTerm;
    await world.advance(3_000);
    world.leaderChange();
    expect([await remaining(), world.engine.raftTerm]).toEqual([5, term + 1n]);
    await end();
  });
});
