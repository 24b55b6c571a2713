import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Reporter } from '../../../src/base/reporter.js';
import { AlreadyExistsError, ClosedError, type ConclaveError } from '../../../src/base/errors.js';
import { Endpoints } from '../../../src/store/request/endpoints.js';
import { HighWater } from '../../../src/store/request/high-water.js';
import { KeepAlive, type KeptLease, type Renewal } from '../../../src/store/lease/keep-alive.js';
import { TransportError } from '../../../src/store/transport.js';
import { ManualRuntime } from '../manual-runtime.js';
import { header, type KeepAliveStream, ScriptedTransport } from '../scripted-transport.js';

/** A 6 s lease is renewed every 2 s, and a renewal times out after 1 s. */
const ttlMs = 6_000;
let runtime: ManualRuntime;
let transport: ScriptedTransport;
let endpoints: Endpoints;
let highWater: HighWater;
let keepAlive: KeepAlive;

beforeEach(() => {
  runtime = new ManualRuntime();
  transport = new ScriptedTransport('a', 'b', 'c');
  endpoints = new Endpoints(runtime, transport.endpoints);
  highWater = new HighWater(new Reporter());
  keepAlive = new KeepAlive({ transport, runtime, reporter: new Reporter(), endpoints, highWater });
});

afterEach(() => {
  keepAlive.close();
  expect(runtime.pendingTimers, 'timers left').toBe(0);
  expect(transport.keepAliveStreams.every(({ isClosed }) => isClosed)).toBe(true);
});

interface TrackedLease {
  readonly lease: KeptLease;
  readonly renewals: Renewal[];
  goneCount: number;
  readonly rejections: ConclaveError[];
  checks: number;
  mayRenew: () => boolean;
  onRenewed: () => void;
}

function keep(id: bigint, ttl = ttlMs): TrackedLease {
  const kept: Omit<TrackedLease, 'lease'> & { lease?: KeptLease } = {
    renewals: [],
    goneCount: 0,
    rejections: [],
    checks: 0,
    mayRenew: () => true,
    onRenewed: () => {},
  };
  kept.lease = keepAlive.add(
    id,
    { ttlMs: ttl, sentAt: runtime.now() },
    {
      renewed: (renewal) => {
        kept.renewals.push(renewal);
        kept.onRenewed();
      },
      gone: () => kept.goneCount++,
      refused: (error) => kept.rejections.push(error),
      mayRenew: () => {
        kept.checks++;
        return kept.mayRenew();
      },
    },
  );
  return kept as TrackedLease;
}

const stream = (): KeepAliveStream => transport.keepAliveStreams.at(-1)!;
const contacted = (): string[] => transport.keepAliveStreams.map(({ endpoint }) => endpoint);

describe('a lease that is kept alive', () => {
  it('is renewed every third of its TTL, all on one stream', async () => {
    const kept = keep(1n);
    expect(transport.keepAliveStreams).toEqual([]);
    for (const sends of [1, 2, 3]) {
      await runtime.advance(ttlMs / 3);
      expect(stream().leases).toEqual(new Array(sends).fill(1n));
      stream().renewed(1n, 6);
    }
    expect(kept.renewals.map(({ sentAt }) => sentAt)).toEqual([2_000, 4_000, 6_000]);
    expect(contacted()).toEqual(['a']);
  });

  it('is renewed once more by a member that is stopping, and then moves to another', async () => {
    const kept = keep(1n);
    await runtime.advance(2_000);
    stream().renewed(1n, 6);
    await runtime.advance(1_900);

    stream().stopping();
    stream().renewed(1n, 6);
    stream().end();
    await runtime.advance(0);

    expect(kept.renewals.map(({ sentAt }) => sentAt)).toEqual([2_000, 3_900]);
    expect(contacted()).toEqual(['a', 'b']);
  });

  it('counts as renewed from the send time on both clocks, however late the response is', async () => {
    const kept = keep(1n);
    await runtime.advance(2_000);
    const wall = runtime.wallNow();
    await runtime.advance(900);
    runtime.wallOffsetMs += 7_000;
    stream().renewed(1n, 6);
    expect(kept.renewals).toEqual([{ sentAt: 2_000, sentAtWall: wall, ttlSeconds: 6 }]);
  });

  it('has its responses matched to its own requests in FIFO order', async () => {
    const [one, two] = [keep(1n), keep(2n)];
    one.lease.renewNow();
    await runtime.advance(100);
    one.lease.renewNow();
    two.lease.renewNow();
    stream().renewed(2n, 6);
    stream().renewed(1n, 6);
    expect(one.renewals.map(({ sentAt }) => sentAt)).toEqual([0]);
    expect(two.renewals.map(({ sentAt }) => sentAt)).toEqual([100]);
    stream().renewed(1n, 6);
    expect(one.renewals.map(({ sentAt }) => sentAt)).toEqual([0, 100]);
    stream().renewed(1n, 6);
    expect(one.renewals, 'an unsolicited response proves nothing').toHaveLength(2);
  });

  it('is renewed according to the TTL that etcd last reported', async () => {
    const kept = keep(1n);
    kept.lease.renewNow();
    stream().renewed(1n, 60);
    await runtime.advance(2_000);
    stream().renewed(1n, 60);
    await runtime.advance(19_999);
    expect(stream().leases).toHaveLength(2);
    await runtime.advance(1);
    expect(stream().leases).toHaveLength(3);
    await runtime.advance(9_999);
    expect(transport.resets).toEqual([]);
    await runtime.advance(1);
    expect(transport.resets, 'a sixth of it is silence').toEqual(['a']);
  });

  it('can be added only once per connection', () => {
    keep(1n);
    expect(() => keep(1n)).toThrow(AlreadyExistsError);
  });

  it.each([0, -1, NaN, Infinity])('cannot have a TTL of %d ms', (bad) => {
    expect(() => keep(1n, bad)).toThrow(RangeError);
    expect(runtime.pendingTimers).toBe(0);
  });

  it('is reported as gone when etcd returns a TTL of 0, and is never renewed again', async () => {
    const kept = keep(1n);
    const other = keep(2n);
    kept.lease.renewNow();
    kept.lease.renewNow();
    stream().renewed(1n, 0);
    stream().renewed(1n, 6);
    expect([kept.goneCount, kept.renewals.length]).toEqual([1, 0]);
    await runtime.advance(2_000);
    expect(stream().leases).toEqual([1n, 1n, 2n]);
    expect(other.goneCount).toBe(0);
  });

  it('is not renewed or checked again once mayRenew returns false', async () => {
    const [kept, other] = [keep(1n), keep(2n)];
    kept.mayRenew = () => false;
    await runtime.advance(2_000);
    expect(stream().leases).toEqual([2n]);
    stream().renewed(2n, 6);
    await runtime.advance(2_000);
    expect(kept.checks).toBe(1);
    expect(other.checks).toBe(2);
  });

  it('gets no renewals or callbacks after stop(), and stopping the last lease closes the stream and timer', async () => {
    const [one, two] = [keep(1n), keep(2n)];
    one.lease.renewNow();
    one.lease.stop();
    one.lease.stop();
    stream().renewed(1n, 6);
    stream().renewed(1n, 0);
    one.lease.renewNow();
    await runtime.advance(2_000);
    expect([one.renewals, one.goneCount, one.checks]).toEqual([[], 0, 1]);
    expect(stream().leases).toEqual([1n, 2n]);
    two.lease.stop();
    expect(stream().isClosed).toBe(true);
    expect(runtime.pendingTimers).toBe(0);
  });

  it('can be added again after stop(), and its earlier handle and responses are ignored', () => {
    const first = keep(1n);
    keep(2n);
    first.lease.renewNow();
    first.lease.stop();
    const second = keep(1n);
    first.lease.stop();
    first.lease.renewNow();
    stream().renewed(1n, 6);
    expect([...first.renewals, ...second.renewals]).toEqual([]);
    expect(stream().leases).toEqual([1n]);
  });

  it('can stop itself and other leases from inside its callbacks', async () => {
    const [one, two, three] = [keep(1n), keep(2n), keep(3n)];
    one.mayRenew = () => {
      two.lease.stop();
      return true;
    };
    three.mayRenew = () => {
      three.lease.stop();
      return true;
    };
    await runtime.advance(2_000);
    expect(stream().leases).toEqual([1n]);
    expect(two.checks).toBe(0);
    one.onRenewed = () => one.lease.stop();
    stream().renewed(1n, 6);
    expect(stream().isClosed).toBe(true);
  });

  it('can close the keep-alive from inside mayRenew', async () => {
    const kept = keep(1n);
    kept.mayRenew = () => {
      keepAlive.close();
      return true;
    };
    await runtime.advance(2_000);
    expect(stream().leases).toEqual([]);
    expect(runtime.pendingTimers).toBe(0);
  });
});

describe('a stream', () => {
  it.each([
    [6_000, 1_000],
    [2_000, 500],
    [60_000, 10_000],
  ])(
    'is replaced immediately on another endpoint if a lease of %d ms gets no response for %d ms',
    async (ttl, silence) => {
      runtime.randomValue = 0.999;
      transport.onReset = () => stream().end(); // as a real transport does
      keep(1n, ttl);
      keep(2n, 600_000);
      await runtime.advance(ttl / 3 + silence - 1);
      expect(contacted()).toEqual(['a']);
      await runtime.advance(1);
      expect(contacted()).toEqual(['a', 'b']);
      expect(transport.resets).toEqual(['a']);
      expect(stream().leases, 'all leases are sent again').toEqual([1n, 2n]);
    },
  );

  it('stays open as long as responses keep arriving, however many renewals are pending', async () => {
    for (let id = 1n; id <= 100n; id++) keep(id, 3_000);
    await runtime.advance(1_000);
    for (const lease of stream().leases) {
      await runtime.advance(15); // the last one waits for 1.5 s
      stream().renewed(lease, 3);
    }
    expect([contacted(), transport.resets]).toEqual([['a'], []]);
  });

  it('that replaces another stream first renews the lease that expires soonest', async () => {
    keep(1n, 60_000);
    keep(2n, 6_000);
    await runtime.advance(2_000);
    stream().renewed(2n, 6);
    keep(3n, 3_000).lease.renewNow();
    stream().end();
    await runtime.advance(0);
    expect(stream().leases).toEqual([3n, 2n, 1n]);
  });

  it('that fails because a renewal is denied drops only that lease, and only after repeated denials', async () => {
    const [foreign, own] = [keep(1n), keep(2n)];
    const rejection = new TransportError('permission-denied', 'etcdserver: permission denied');
    await runtime.advance(ttlMs / 3);
    expect(stream().leases).toEqual([1n, 2n]);
    for (const pauseMs of [40, 80, 160]) {
      stream().end(rejection);
      await runtime.advance(0);
      expect(stream().leases, 'the other one is not kept waiting').toEqual([2n]);
      stream().renewed(2n, 6);
      expect(foreign.rejections).toEqual([]);
      await runtime.advance(pauseMs);
      expect(stream().leases).toEqual([2n, 1n]);
    }
    stream().end(rejection);
    expect(foreign.rejections).toMatchObject([{ code: 'AUTH' }]);
    await runtime.advance(0);
    expect([stream().leases, own.rejections, own.renewals.length]).toEqual([[2n], [], 3]);
    expect(new Set(contacted()), 'the member is not penalized').toEqual(new Set(['a']));
  });

  it('that keeps failing because two leases are denied is reopened with backoff', async () => {
    const [one, two] = [keep(1n), keep(2n)];
    const rejection = new TransportError('permission-denied', 'etcdserver: permission denied');
    await runtime.advance(ttlMs / 3);
    for (let turn = 0; turn < 100; turn++) {
      if (!stream().isClosed) stream().end(rejection);
      await runtime.advance(10);
    }
    expect(transport.keepAliveStreams.length).toBeLessThan(15);
    for (const { rejections } of [one, two]) expect(rejections[0]).toMatchObject({ code: 'AUTH' });
  });

  it('that a proxy forbids is reopened on another endpoint, without dropping a lease', async () => {
    const kept = keep(1n);
    kept.lease.renewNow();
    stream().end(
      new TransportError(
        'permission-denied',
        'the server is not etcd: it responded with HTTP status 403, text/html',
      ),
    );
    await runtime.advance(0);
    expect(contacted()).toEqual(['a', 'b']);
    expect(stream().leases).toEqual([1n]);
  });

  it('that fails is replaced immediately, then with backoff, and all leases are renewed again', async () => {
    runtime.randomValue = 0.5;
    const kept = keep(1n);
    kept.lease.renewNow();
    stream().end();
    await runtime.advance(0);
    expect(contacted()).toEqual(['a', 'b']);
    stream().end();
    await runtime.advance(39);
    expect(contacted()).toEqual(['a', 'b']);
    await runtime.advance(1);
    expect(contacted()).toEqual(['a', 'b', 'c']);
    expect(stream().leases).toEqual([1n]);
    stream().renewed(1n, 6);
    stream().end();
    await runtime.advance(0);
    expect(contacted(), 'a response resets the failure count').toHaveLength(4);
  });

  it('is replaced at a bounded rate, however long etcd is unavailable', async () => {
    runtime.randomValue = 0.5;
    keep(1n).lease.renewNow();
    const onKeepAliveStream = transport.keepAliveStream.bind(transport);
    transport.keepAliveStream = (endpoint, listener) => {
      const created = onKeepAliveStream(endpoint, listener);
      void Promise.resolve().then(() => created.end());
      return created;
    };
    stream().end();
    await runtime.advance(60_000);
    expect(transport.keepAliveStreams.length).toBeLessThan(260);
  });

  it('is ignored after it has been replaced', async () => {
    const kept = keep(1n);
    kept.lease.renewNow();
    const old = stream();
    old.end();
    await runtime.advance(0);
    old.renewed(1n, 6);
    old.renewed(1n, 0);
    old.end();
    expect([kept.renewals, kept.goneCount, contacted()]).toEqual([[], 0, ['a', 'b']]);
    stream().renewed(1n, 6);
    expect(kept.renewals).toHaveLength(1);
  });

  it('does not match its responses to requests sent on the previous stream', async () => {
    const kept = keep(1n);
    kept.lease.renewNow();
    await runtime.advance(100);
    stream().end();
    await runtime.advance(0);
    stream().renewed(1n, 6);
    expect(kept.renewals.map(({ sentAt }) => sentAt)).toEqual([100]);
  });

  it('to a member with an old raft term is replaced, and its responses are ignored', async () => {
    highWater.observe(header(0n, 5n));
    let verifications = 0;
    highWater.onStaleResponse = () => verifications++;
    const [one, two] = [keep(1n), keep(2n)];
    one.lease.renewNow();
    two.lease.renewNow();
    stream().renewed(1n, 6, 4n);
    stream().renewed(2n, 0, 4n);
    expect([one.renewals, two.goneCount, verifications]).toEqual([[], 0, 1]);
    await runtime.advance(0);
    expect(contacted()).toEqual(['a', 'b']);
    stream().renewed(1n, 6, 5n);
    expect(one.renewals).toHaveLength(1);
  });

  it('does not time out if a response arrives at the last moment', async () => {
    keep(1n);
    await runtime.advance(2_999);
    stream().renewed(1n, 6);
    await runtime.advance(1);
    expect(transport.resets).toEqual([]);
  });
});

describe('a process that was paused', () => {
  it('reads the responses buffered in the socket before it times out the stream', async () => {
    const kept = keep(1n);
    await runtime.advance(2_000);
    runtime.stall(3_000);
    await runtime.advance(1);
    expect(transport.resets).toEqual([]);
    stream().renewed(1n, 6);
    await runtime.advance(9);
    expect(transport.resets).toEqual([]);
    expect(kept.renewals.map(({ sentAt }) => sentAt)).toEqual([2_000]);
    expect(stream().leases, 'and renews what is overdue').toHaveLength(2);
  });

  it('times out the stream soon after resuming if no response arrives', async () => {
    keep(1n);
    await runtime.advance(2_000);
    runtime.stall(3_000);
    await runtime.advance(10);
    expect(transport.resets).toEqual(['a']);
  });

  it('does not time out the stream if renewNow() is called first', async () => {
    const kept = keep(1n);
    await runtime.advance(2_000);
    runtime.stall(3_000);
    kept.lease.renewNow();
    expect(transport.resets).toEqual([]);
    stream().renewed(1n, 6);
    stream().renewed(1n, 6);
    expect(kept.renewals.map(({ sentAt }) => sentAt)).toEqual([2_000, 5_000]);
  });

  it('sends no renewal for a lease past its deadline', async () => {
    const kept = keep(1n);
    kept.mayRenew = () => runtime.now() < 6_000;
    runtime.stall(7_000);
    await runtime.advance(20);
    expect(transport.keepAliveStreams.flatMap(({ leases }) => leases)).toEqual([]);
  });
});

it('renews 1,000 leases on one stream on schedule', async () => {
  const all = Array.from({ length: 1_000 }, (_, i) => keep(BigInt(i + 1)));
  for (let round = 1; round <= 3; round++) {
    await runtime.advance(2_000);
    expect(stream().leases).toHaveLength(1_000 * round);
    for (const { lease } of all) stream().renewed(lease.id, 6);
  }
  expect(all.every(({ renewals }) => renewals.length === 3)).toBe(true);
  expect(contacted()).toEqual(['a']);
  expect(new Set(all.map((kept) => kept.checks)), 'each is visited once per renewal').toEqual(new Set([3]));
});

it('limits pending renewals when etcd is slow, and starves no lease', async () => {
  const all = Array.from({ length: 1_000 }, (_, i) => keep(BigInt(i + 1), 3_000));
  let responded = 0;
  await runtime.advance(1_000);
  for (let tenths = 0; tenths < 600; tenths++) {
    await runtime.advance(100);
    for (const lease of stream().leases.slice(responded, responded + 50)) {
      responded++;
      stream().renewed(lease, 3);
    }
    expect(stream().leases.length - responded).toBeLessThanOrEqual(1_000);
  }
  // At 500 renewals per second, each lease is renewed every two seconds.
  for (const { renewals } of all) expect(renewals.length).toBeGreaterThanOrEqual(28);
});

it('renews nothing after close()', async () => {
  const kept = keep(1n);
  kept.lease.renewNow();
  keepAlive.close();
  stream().renewed(1n, 6);
  expect(() => keep(2n)).toThrow(ClosedError);
  kept.lease.renewNow();
  await runtime.advance(60_000);
  expect(kept.renewals).toEqual([]);
  expect(contacted()).toHaveLength(1);
});
