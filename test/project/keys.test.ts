import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  checkNamespace,
  counterKey,
  configKey,
  decodeName,
  delayKey,
  encodeName,
  gateKey,
  handOverKey,
  idsKey,
  waitQueuePrefix,
  messageKey,
  onceKey,
  onceLockName,
  proposalPrefix,
  receiptPrefix,
  reservationName,
  sessionKey,
  ticketName,
} from '../../src/base/keys.js';
import { BarrierKeys, encodeOutcome } from '../../src/barrier/round/layout.js';
import { type Conclave, connect, type Delivery, prefix, toText } from '../../src/index.js';
import { GroupLayout } from '../../src/shared-state/membership/group-layout.js';
import { ShardsLayout } from '../../src/shared-state/membership/shards-layout.js';
import { QueueLayout } from '../../src/queue/model/keys.js';
import { itemName, itemPrefix, nextItemName, priorityKeys } from '../../src/queue/go-recipes/recipe-keys.js';
import { waitQueueOf } from '../../src/core/wait-queue/kinds.js';
import { encodeMessage } from '../../src/core/session/release-message.js';
import { encodeReservation, encodeTicket } from '../../src/core/wait-queue/ticket-value.js';
import { World } from '../../src/testing/index.js';
import { eventually } from '../support/eventually.js';
import { assertsFormat1 } from '../support/queue-format.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { root } from './program.js';

useVirtualClock();

// Golden tests: clients of different versions, and programs in other languages, share these keys. A change
// here affects all of them, and requires a new format version in the values or a new key.

const lease = 0x7d3a5c90b1e4fn;

const cyclic = new BarrierKeys('conclave', 'cyclic barrier', 'c');
const double = new BarrierKeys('conclave', 'double barrier', 'd');

const queue = new QueueLayout('conclave', 'q');
const group = new GroupLayout('conclave', 'g');
const shards = new ShardsLayout('conclave', group, 8);
const id = 'order/42';

const layout = {
  session: sessionKey('conclave', lease),
  'asked for': messageKey(sessionKey('conclave', lease), 'ask', ticketName(lease, 1)),
  'a force-release': messageKey(sessionKey('conclave', lease), 'forced', ticketName(lease, 1)),
  'a hand-over': handOverKey(sessionKey('conclave', lease)),
  "mutex('orders/42')": waitQueuePrefix('conclave', 'lock', 'orders/42') + ticketName(lease, 1),
  'its reservation': waitQueuePrefix('conclave', 'lock', 'orders/42') + reservationName(lease),
  "mutex('a b')": waitQueuePrefix('conclave', 'lock', 'a b') + ticketName(lease, 2),
  "mutex({ path: '/l/x' })": waitQueuePrefix('conclave', 'lock', { path: '/l/x' }) + ticketName(lease, 3),
  "rwLock('r')": waitQueuePrefix('conclave', 'rw', 'r') + ticketName(lease, 4),
  "semaphore('s')": waitQueueOf('conclave', 'semaphore', 's').keyOf(ticketName(lease, 5)),
  'its limit': `${waitQueuePrefix('conclave', 'semaphore', 's')}limit`,
  'its previous limit': `${waitQueuePrefix('conclave', 'semaphore', 's')}before`,
  "gate('g')": gateKey('conclave', 'g'),
  "gate({ path: '/g' })": gateKey('conclave', { path: '/g' }),
  "latch('l')": `${waitQueuePrefix('conclave', 'latch', 'l')}count`,
  'its arrivals': `${waitQueuePrefix('conclave', 'latch', 'l')}arrived/host-7`,
  "once('o')": onceKey('conclave', 'o'),
  'its runner': waitQueuePrefix('conclave', 'lock', onceLockName('o')) + ticketName(lease, 18),
  "counter('c')": counterKey('conclave', 'c'),
  "ids('orders/42')": idsKey('conclave', 'orders/42'),
  proposal: `${proposalPrefix(counterKey('conclave', 'c'))}1`,
  "rateLimiter('api')": waitQueuePrefix('conclave', 'rate', 'api') + ticketName(lease, 16),
  "cyclicBarrier('c')": cyclic.arrivals + ticketName(lease, 6),
  'a party id': cyclic.idMarkers('host/7') + ticketName(lease, 6),
  'its outcomes': cyclic.outcome(42n),
  "doubleBarrier('d')": double.arrivals + ticketName(lease, 7),
  'its left': double.withdrawal,
  'leaving it': double.departures(42n) + ticketName(lease, 8),
  'the outcome of a round': double.departureOutcome(42n),
  'lock delay': delayKey('conclave', waitQueuePrefix('conclave', 'lock', 'orders/42')),
  receipt: `${receiptPrefix('conclave', lease)}1`,
  "a job of queue('q')": queue.job(id),
  'a ready job': queue.ready.lane(5).keyOf(42n, 1, id),
  'a grouped job': queue.group('ann').lane(5).keyOf(42n, 1, id),
  'a delayed job': queue.delayedAt(1_789_473_600_000, id),
  'a held job': queue.heldOf(id),
  'a finished dependency': `${queue.endedFor(id)}charge`,
  'the location of a job': queue.placeOf(id),
  'it runs': queue.activeOf(id),
  'the claim on it': queue.claimsOf(id) + ticketName(lease, 9),
  'jobs put with `maxSize`': queue.puts,
  'a cancellation request': queue.cancelOf(id),
  'its result': queue.result(id),
  'it was cancelled': queue.cancelledOf(id),
  'its dead letter': queue.deadOf(id),
  "its group's slot": queue.slot('ann', 0),
  'a floor': queue.ready.lane(5).floorKey,
  'a floor of a group': queue.group('ann').lane(5).floorKey,
  'a schedule': queue.schedule('nightly'),
  'a waiting worker': `${queue.workers}t/${ticketName(lease, 10)}`,
  paused: queue.paused,
  'a maintenance ticket': queue.maintenance + ticketName(lease, 11),
  'a permit': `${queue.permits}t/${ticketName(lease, 12)}`,
  'tokens of its rate': queue.rate + ticketName(lease, 17),
  "a member of group('g')": group.waitQueueOf('host/7').keyOf(ticketName(lease, 13)),
  'the plan of its shards': shards.planKey,
  'one of its shards': shards.waitQueueOf(3).keyOf(ticketName(lease, 14)),
  'a candidate for shards': shards.candidates.keyOf(ticketName(lease, 15)),
  "config('limits')": configKey('conclave', 'limits'),
  "config({ path: '/c' })": configKey('conclave', { path: '/c' }),
  "settings('limits')": `${configKey('conclave', 'limits')}/a/b c`,
  "queue, path '/q'": itemPrefix('/q') + itemName(1_789_473_600_000, 0.123456),
  'with priority 7': priorityKeys('/q', 7).start + String(nextItemName(undefined)),
  'and its guard': priorityKeys('/q', 7).guard,
};

it('the key layout is unchanged', () => {
  assertsFormat1('the documented keys');
  expect(layout).toEqual({
    session: 'conclave/session/0007d3a5c90b1e4f',
    'asked for': 'conclave/session/0007d3a5c90b1e4f/ask/7d3a5c90b1e4f-1',
    'a force-release': 'conclave/session/0007d3a5c90b1e4f/forced/7d3a5c90b1e4f-1',
    'a hand-over': 'conclave/session/0007d3a5c90b1e4f/hand-over',
    "mutex('orders/42')": 'conclave/lock/orders%2F42/7d3a5c90b1e4f-1',
    'its reservation': 'conclave/lock/orders%2F42/reserved-7d3a5c90b1e4f',
    "mutex('a b')": 'conclave/lock/a%20b/7d3a5c90b1e4f-2',
    "mutex({ path: '/l/x' })": '/l/x/7d3a5c90b1e4f-3',
    "rwLock('r')": 'conclave/rw/r/7d3a5c90b1e4f-4',
    "semaphore('s')": 'conclave/semaphore/s/t/7d3a5c90b1e4f-5',
    'its limit': 'conclave/semaphore/s/limit',
    'its previous limit': 'conclave/semaphore/s/before',
    "gate('g')": 'conclave/gate/g',
    "gate({ path: '/g' })": '/g',
    "latch('l')": 'conclave/latch/l/count',
    'its arrivals': 'conclave/latch/l/arrived/host-7',
    "once('o')": 'conclave/once/o',
    'its runner': 'conclave/lock/once%2Fo/7d3a5c90b1e4f-18',
    "counter('c')": 'conclave/counter/c',
    "ids('orders/42')": 'conclave/ids/orders%2F42',
    proposal: 'conclave/counter/c/proposal/1',
    "rateLimiter('api')": 'conclave/rate/api/7d3a5c90b1e4f-16',
    "cyclicBarrier('c')": 'conclave/cyclic-barrier/c/in/7d3a5c90b1e4f-6',
    'a party id': 'conclave/cyclic-barrier/c/id/host%2F7/7d3a5c90b1e4f-6',
    'its outcomes': 'conclave/cyclic-barrier/c/out/000000000000002a',
    "doubleBarrier('d')": 'conclave/double-barrier/d/in/7d3a5c90b1e4f-7',
    'its left': 'conclave/double-barrier/d/left',
    'leaving it': 'conclave/double-barrier/d/leave/000000000000002a/in/7d3a5c90b1e4f-8',
    'the outcome of a round': 'conclave/double-barrier/d/leave/000000000000002a/out',
    'lock delay': 'conclave/delay/conclave%2Flock%2Forders%252F42%2F',
    receipt: 'conclave/did/0007d3a5c90b1e4f/1',
    "a job of queue('q')": 'conclave/queue/q/job/order%2F42',
    'a ready job': 'conclave/queue/q/ready/5/000000000000002a-0001/order%2F42',
    'a grouped job': 'conclave/queue/q/group/ann/5/000000000000002a-0001/order%2F42',
    'a delayed job': 'conclave/queue/q/delayed/000001a0a4f03200/order%2F42',
    'a held job': 'conclave/queue/q/held/order%2F42',
    'a finished dependency': 'conclave/queue/q/ended/order%2F42/charge',
    'the location of a job': 'conclave/queue/q/place/order%2F42',
    'it runs': 'conclave/queue/q/active/order%2F42',
    'the claim on it': 'conclave/queue/q/active/order%2F42/7d3a5c90b1e4f-9',
    'a cancellation request': 'conclave/queue/q/cancel/order%2F42',
    'its result': 'conclave/queue/q/result/order%2F42',
    'it was cancelled': 'conclave/queue/q/cancelled/order%2F42',
    'its dead letter': 'conclave/queue/q/dead/order%2F42',
    "its group's slot": 'conclave/queue/q/slot/ann/0',
    'a floor': 'conclave/queue/q/floor/ready/5',
    'a floor of a group': 'conclave/queue/q/floor/group/ann/5',
    'a schedule': 'conclave/queue/q/schedule/nightly',
    'jobs put with `maxSize`': 'conclave/queue/q/puts',
    'a waiting worker': 'conclave/queue/q/workers/t/7d3a5c90b1e4f-10',
    paused: 'conclave/queue/q/workers/paused',
    'a maintenance ticket': 'conclave/queue/q/keepers/7d3a5c90b1e4f-11',
    'a permit': 'conclave/queue/q/permits/t/7d3a5c90b1e4f-12',
    'tokens of its rate': 'conclave/queue/q/rate/7d3a5c90b1e4f-17',
    "a member of group('g')": 'conclave/group/g/host%2F7/7d3a5c90b1e4f-13',
    'the plan of its shards': 'conclave/shards/g',
    'one of its shards': 'conclave/lock/g%2Fshards%2F3/7d3a5c90b1e4f-14',
    'a candidate for shards': 'conclave/election/g%2Fshards/7d3a5c90b1e4f-15',
    "config('limits')": 'conclave/config/limits',
    "config({ path: '/c' })": '/c',
    "settings('limits')": 'conclave/config/limits/a/b c',
    "queue, path '/q'": '/q/1789473600000123456',
    'with priority 7': '/q/00007/0000000000000000',
    'and its guard': '__/q/00007',
  });
});

it('docs/reference/keys.md shows this layout', () => {
  assertsFormat1('the documented keys');
  const documented = readFileSync(join(root, 'docs/reference/keys.md'), 'utf8');
  for (const key of Object.values(layout)) expect(documented).toContain(` ${key}\n`);
});

it('the value of a ticket is unchanged, and matches docs/reference/keys.md', () => {
  const holder = { name: 'host-7:4711', host: 'host-7', pid: 4711, ns: 'conclave' };
  const value = encodeTicket(holder, 1_789_473_600_000);
  expect(value).toBe(
    '{"v":1,"holder":{"name":"host-7:4711","host":"host-7","pid":4711,"ns":"conclave"},"since":1789473600000}',
  );
  expect(JSON.parse(documentedValues()[0] ?? '')).toEqual(JSON.parse(value));
});

it('the value of a reservation is unchanged', () => {
  expect(encodeReservation({ owner: 'checkout-81', since: 5, until: 2_007, ttlMs: 2_000 })).toBe(
    '{"owner":"checkout-81","since":5,"until":2007,"ttlMs":2000}',
  );
});

it('the value of a session message is unchanged, and matches docs/reference/keys.md', () => {
  const by = { name: 'ops', host: 'host-8', pid: 815, ns: 'conclave' };
  const value = encodeMessage({ by, reason: 'deploy', deadlineMs: 10_000, at: 1_789_473_600_000 });
  expect(value).toBe(
    '{"v":1,"by":{"name":"ops","host":"host-8","pid":815,"ns":"conclave"},"reason":"deploy","deadlineMs":10000,"at":1789473600000}',
  );
  expect(JSON.parse(documentedValues()[3] ?? '')).toEqual(JSON.parse(value));
});

it('the value of a barrier outcome is unchanged, and matches docs/reference/keys.md', () => {
  const party = { ticket: ticketName(lease, 6), holder: 'host-7:4711' };
  const tripped = encodeOutcome({ kind: 'tripped', parties: [party] });
  const broken = encodeOutcome({ kind: 'broken', by: party });
  expect(tripped).toBe(
    '{"v":1,"kind":"tripped","parties":[{"ticket":"7d3a5c90b1e4f-6","holder":"host-7:4711"}]}',
  );
  expect(broken).toBe('{"v":1,"kind":"broken","by":{"ticket":"7d3a5c90b1e4f-6","holder":"host-7:4711"}}');
  expect(JSON.parse(documentedValues()[1] ?? '')).toEqual(JSON.parse(tripped));
  expect(JSON.parse(documentedValues()[2] ?? '')).toEqual(JSON.parse(broken));
});

function documentedValues(): string[] {
  const documented = readFileSync(join(root, 'docs/reference/keys.md'), 'utf8').matchAll(
    /```json\n([^]*?)```/g,
  );
  return [...documented].map(([, json = '']) => json);
}

it('a ticket records its mode or weight if it has one', () => {
  const holder = { name: 'me', host: 'host-7', pid: 4711, ns: 'conclave' };
  const start =
    '{"v":1,"holder":{"name":"me","host":"host-7","pid":4711,"ns":"conclave"},"since":1789473600000,';
  expect(encodeTicket(holder, 1_789_473_600_000, { mode: 'read' })).toBe(
    `{"mode":"read",${start.slice(1, -1)}}`,
  );
  expect(encodeTicket(holder, 1_789_473_600_000, { mode: 'write' })).toBe(`${start}"mode":"write"}`);
  expect(encodeTicket(holder, 1_789_473_600_000, { weight: 3 })).toBe(`${start}"weight":3}`);
});

/** Returns all keys and values, with the session's lease id replaced by LEASE. */
async function stored(conclave: Conclave): Promise<Record<string, string>> {
  const { kvs } = await conclave.store.get(prefix(''));
  const named = (text: string): string => text.replace(/[0-9a-f]{10,16}/, 'LEASE');
  return Object.fromEntries(
    kvs.map((kv) => {
      const value = toText(kv.value);
      const demand = value.startsWith('{') ? value.replace(/"v":.*"since":\d+,?/, '') : value;
      return [named(toText(kv.key)), `${named(demand)}${kv.lease === 0n ? '' : ' (leased)'}`];
    }),
  );
}

it('each kind of lock writes and leaves behind the keys in docs/reference/keys.md', async () => {
  await using conclave = await connect('memory:');
  const semaphore = conclave.semaphore('s', { limit: 5 });
  const holds = [
    await conclave.mutex('m', { lockDelayMs: 5 }).acquire(),
    await conclave.rwLock('r').read.acquire(),
    await conclave.rwLock('w').write.acquire(),
    await semaphore.acquire({ permits: 2 }),
    await conclave.semaphore({ path: '/p' }, { limit: 1 }).acquire(),
    await conclave.rwLock({ path: '/q' }).write.acquire(),
  ];
  await semaphore.resize(3);

  expect(await stored(conclave)).toMatchObject({
    'conclave/lock/m/LEASE-1': '{} (leased)',
    'conclave/delay/conclave%2Flock%2Fm%2F': 'conclave/lock/m/LEASE-1',
    'conclave/rw/r/LEASE-2': '{"mode":"read","rule":"read-write"} (leased)',
    'conclave/rw/w/LEASE-3': '{"mode":"write","rule":"read-write"} (leased)',
    'conclave/semaphore/s/t/LEASE-4': '{"weight":2,"limit":5,"rule":"limit"} (leased)',
    'conclave/semaphore/s/limit': '3',
    'conclave/semaphore/s/before': '3',
    '/p/t/LEASE-5': '{"weight":1,"limit":1,"rule":"limit"} (leased)',
    '/q/LEASE-6': '{"mode":"write","rule":"read-write"} (leased)',
    'conclave/did/LEASE/1': '1 (leased)',
  });

  for (const hold of holds) await hold.release();
  expect(Object.keys(await stored(conclave))).toEqual([
    'conclave/did/LEASE/1',
    'conclave/semaphore/s/before',
    'conclave/semaphore/s/limit',
    'conclave/session/LEASE',
  ]);
});

it('barriers, gates and latches write and leave behind the keys in docs/reference/keys.md', async () => {
  await using conclave = await connect('memory:');
  await conclave.gate('g').close();
  await conclave.gate({ path: '/g' }).close({ whileAlive: true });
  const latch = conclave.latch('l', { count: 2 });
  await latch.arrive('a/b');
  const stop = new AbortController();
  const first = conclave
    .cyclicBarrier('c', { parties: 3 })
    .wait()
    .catch(() => {});
  const second = conclave
    .cyclicBarrier('c', { parties: 3 })
    .wait({ signal: stop.signal })
    .catch(() => {});
  const [pass, other] = await Promise.all(
    [1, 2].map(() => conclave.doubleBarrier('d', { parties: 2 }).enter()),
  );
  stop.abort();
  await second;
  const leaving = pass?.leave();
  // The write may be batched into the next commit.
  await eventually(
    async () => expect(Object.keys(await stored(conclave)).join()).toContain('/leave/'),
    5_000,
  );

  expect(await stored(conclave)).toMatchObject({
    'conclave/gate/g': '{}',
    '/g': '{} (leased)',
    'conclave/latch/l/count': '2',
    'conclave/latch/l/arrived/a%2Fb': '{}',
    'conclave/cyclic-barrier/c/in/LEASE-1': '{"parties":3} (leased)',
    'conclave/cyclic-barrier/c/left': 'LEASE-2',
    'conclave/double-barrier/d/left': '',
    'conclave/double-barrier/d/in/LEASE-4': '{"parties":2} (leased)',
    // Only the first hex number in a key becomes LEASE. Here that is the number of the outcome.
    [`conclave/double-barrier/d/leave/LEASE/in/${/in\/(.*)-/.exec(pass?.key ?? '')?.[1]}-5`]:
      '{"entered":"LEASE-3"} (leased)',
  });

  await other?.leave();
  await leaving;
  await conclave
    .cyclicBarrier('c', { parties: 3 })
    .wait({ timeoutMs: 0 })
    .catch(() => {});
  await Promise.all([1, 2].map(() => conclave.cyclicBarrier('c', { parties: 3 }).wait()));
  await first;
  await conclave.gate('g').open();
  await latch.reset();
  const rest = await eventually(async () => {
    const keys = Object.keys(await stored(conclave));
    expect(keys.filter((key) => key.includes('barrier'))).toEqual([]);
    return keys;
  }, 5_000);
  expect(rest.filter((key) => !/session|did/.test(key))).toEqual(['/g']);
});

// limits.md: limits
it('a process that holds a lock has written only its session key and its ticket', async () => {
  const conclave = await connect({ endpoints: ['memory:'], namespace: 'team/shop', holder: 'me' });
  const hold = await conclave.mutex('orders/42').acquire();
  const { kvs } = await conclave.store.get(prefix(''));
  const session = await conclave.store.get(prefix('team/shop/session/'));
  await hold.release();
  const afterwards = await conclave.store.get(prefix('team/shop/lock/'));
  await conclave.close();

  expect(kvs.map(({ key }) => toText(key).replace(/[0-9a-f]{10,16}/, 'LEASE'))).toEqual([
    'team/shop/lock/orders%2F42/LEASE-1',
    'team/shop/session/LEASE',
  ]);
  expect(new Set(kvs.map((kv) => kv.lease)).size).toBe(1);
  expect(JSON.parse(toText(session.kvs[0]!.value))).toEqual({
    v: 1,
    holder: { name: 'me', host: expect.any(String) as string, pid: process.pid, ns: 'team/shop' },
  });
  expect(afterwards.kvs).toEqual([]);
});

it.each(['a', 'a/b', '%2F', ' ', 'ü', '日本', '.', '..', 'x'.repeat(512)])(
  'the name %j round-trips through its encoding',
  (name) => {
    const encoded = encodeName(name);
    expect(encoded).not.toContain('/');
    expect(decodeName(encoded)).toBe(name);
  },
);

it('rejects names and namespaces that would produce wrong keys', () => {
  expect(() => encodeName('')).toThrow(TypeError);
  expect(() => encodeName('\ud800')).toThrow(TypeError);
  expect(() => encodeName('x'.repeat(513))).toThrow(RangeError);
  expect(() => waitQueuePrefix('conclave', 'lock', { path: '' })).toThrow(TypeError);
  for (const namespace of ['', '/a', 'a/']) expect(() => checkNamespace(namespace)).toThrow(TypeError);
});

it('a queue writes and leaves behind the keys in docs/reference/keys.md', async () => {
  assertsFormat1('the documented keys');
  await using conclave = await connect('memory:');
  const jobs = conclave.queue('q', { maxRunning: 5 });
  await jobs.enqueue('x', { id: 'dead' });
  await (await jobs.receive()).fail('no');
  await jobs.enqueue('x', { id: 'done' });
  await (await jobs.receive()).ack('y');
  await jobs.enqueue('x', { id: 'late', runAt: 4_102_444_800_000 });
  await jobs.enqueue('x', { id: 'cancelled' });
  await jobs.cancel('cancelled');
  await jobs.enqueue('x', { id: 'running' });
  const delivery = await jobs.receive();
  await jobs.cancel('running');
  await jobs.enqueue('x', { id: 'waiting', priority: 5 });
  await jobs.schedule('s', { everyMs: 3_600_000 }, 'x');
  await jobs.pause();

  const keys = Object.keys(await stored(conclave)).map((key) =>
    key.replace(/LEASE-[0-9a-f]{4}\//, 'REVISION/'),
  );
  const start = 'conclave/queue/q/';
  const patterns = new Set(keys.filter((key) => key.startsWith(start)).map((key) => key.slice(start.length)));
  for (const pattern of [
    'active/running',
    'cancel/running',
    'cancelled/cancelled',
    'dead/dead',
    'floor/ready/0',
    'floor/ready/5',
    'job/late',
    'job/running',
    'job/waiting',
    'ready/5/REVISION/waiting',
    'result/done',
    'schedule/s',
    'workers/paused',
  ])
    expect(patterns).toContain(pattern);
  expect(JSON.parse(toText((await conclave.store.get(`${start}schedule/s`)).kvs[0]!.value))).toEqual({
    v: 1,
    timing: { everyMs: 3_600_000 },
    catchUp: 'last',
    job: {
      value: 'x',
      priority: 0,
      attempts: 3,
      backoff: { minMs: 1_000, maxMs: 3_600_000 },
      unset: ['attempts', 'backoff'],
    },
    since: expect.any(Number) as number,
    upTo: expect.any(Number) as number,
  });
  await delivery.ack();
});

it("the value of a worker's claim matches docs/reference/keys.md", async () => {
  assertsFormat1('the documented keys');
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q', { attempts: 1, maxRunning: 10 });
  await queue.enqueueAll([100, 300, 200, 60_000].map((ms) => ({ id: String(ms), value: ms })));
  const handler = async (job: Delivery): Promise<void> => {
    await job.progress(0.5);
    await world.sleep(client, Number(job.value), { signal: job.signal });
    if (job.value === 200) throw new Error('failed');
  };

  void queue.work(handler, { rate: { max: 100, perMs: 1_000 }, onError: () => {} });
  await world.advance(1_000);

  const { kvs } = await world.store.get(prefix('conclave/queue/q/active/60000/'));
  expect(JSON.parse(toText(kvs[0]!.value))).toEqual({
    ...(JSON.parse(documentedValues()[4] ?? '') as object),
    holder: expect.any(Object) as object,
    since: expect.any(Number) as number,
  });
});

it('counters and ids are stored permanently as decimal strings', async () => {
  await using conclave = await connect('memory:');
  await conclave.counter('c').add(-5);
  await conclave.ids('i', { block: 10 }).next();
  const { 'conclave/counter/c': counter, 'conclave/ids/i': ids } = await stored(conclave);
  expect([counter, ids]).toEqual(['-5', '11']);
});
