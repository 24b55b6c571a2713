import { expect, it } from 'vitest';
import { type Peer, World } from '../../src/testing/index.js';

const wrong = (value: unknown): never => value as never;

// A fault that never fires lets a test pass without testing anything, so arguments are also validated at run
// time for JavaScript callers.
const mistakes: [string, (world: World, peer: Peer) => unknown, RegExp][] = [
  ['a method', (world, peer) => world.dropReply(peer, { method: 'putt' as 'put' }), /putt.*\bget\b/],
  [
    'a probe',
    // @ts-expect-error: the compiler knows the names
    (world) => world.onProbe('queue.fires', () => {}),
    /queue\.fires.*session\.granted/,
  ],
  ['a member', (world, peer) => world.dropReply(peer, { endpoint: 'member-4' }), /member-4/],
  ['a lagging member', (world) => world.lagMember('member-4', 100), /member-4/],
  ['a silent member', (world) => world.silence('member-4'), /member-4/],
  ['a stream of a member', (world, peer) => world.breakStreams(peer, 'watch', { endpoint: 'x' }), /\bx\b/],
  ['a stream', (world, peer) => world.breakStreams(peer, 'watches' as 'watch'), /"watch".*"keepAlive"/],
  [
    'a direction',
    (world, peer) => world.partition(peer, { blocks: 'answers' as 'replies' }),
    /"requests".*"replies"/,
  ],
  ['a delay', (world, peer) => world.delayReply(peer, { ms: -1 }), /\bms\b.* -1/],
  ['a missing delay', (world, peer) => world.delayRequest(peer, {} as { ms: number }), /\bms\b.* undefined/],
  ['a latency', (world, peer) => world.latency(peer, { requestMs: NaN }), /requestMs.* NaN/],
  ['a range', (world, peer) => world.latency(peer, { replyMs: [5, 1] }), /replyMs.*5\D+1/],
  ['a lag', (world) => world.lagMember('member-1', -5), /lag.* -5/],
  ['a lag of watches', (world, peer) => world.lagWatches(peer, Infinity), /lag.* Infinity/],
  ['a latency without options', (world, peer) => world.latency(peer, wrong(5)), /got 5.*requestMs, replyMs/],
  ['an option of latency', (world, peer) => world.latency(peer, wrong({ ms: 5 })), /"ms".*requestMs/],
  ['a latency string', (world, peer) => world.latency(peer, { requestMs: wrong('25') }), /requestMs.*'25'/],
  ['a long range', (world, peer) => world.lagWatches(peer, wrong([1, 2, 3])), /lag.*1, 2, 3/],
  ['a delay string', (world, peer) => world.delayReply(peer, { ms: wrong('5') }), /ms.*"5"/],
  ['a delay without options', (world, peer) => world.delayReply(peer, wrong(5)), /delayReply.*got 5/],
  ['a filter', (world, peer) => world.dropRequest(peer, wrong('txn')), /dropRequest.*method/],
  [
    'an option of dropReply',
    (world, peer) => world.dropReply(peer, wrong({ silent: true })),
    /"silent".*isSilent/,
  ],
  [
    'an option of delayRequest',
    (world, peer) => world.delayRequest(peer, wrong({ delayMs: 5 })),
    /"delayMs"/,
  ],
  [
    'an option of repeatRequest',
    (world, peer) => world.repeatRequest(peer, wrong({ ms: 5, times: 2 })),
    /"times"/,
  ],
  ['a predicate', (world, peer) => world.dropReply(peer, { where: wrong('key') }), /where.*function/],
  ['a loss', (world, peer) => world.dropReply(peer, { isSilent: wrong('no') }), /isSilent.*'no'/],
  [
    'a delayed renewal',
    (world, peer) => world.delayRequest(peer, { method: wrong('keepAlive'), ms: 5 }),
    /keepAlive.*delayReply/,
  ],
  [
    'a repeated renewal',
    (world, peer) => world.repeatRequest(peer, { method: wrong('keepAlive'), ms: 5 }),
    /keepAlive/,
  ],
  [
    'a partition without options',
    (world, peer) => world.partition(peer, wrong('member-1')),
    /partition.*endpoint/,
  ],
  ['a partitioned member', (world, peer) => world.partition(peer, { endpoint: 'member-4' }), /member-4/],
  ['a kind of partition', (world, peer) => world.partition(peer, { refuses: wrong(1) }), /refuses.* 1/],
  ['an option of heal', (world, peer) => world.heal(peer, wrong({ member: 'member-1' })), /"member"/],
  [
    'an option of staleTerms',
    (world, peer) => world.staleTerms(peer, wrong('member-1')),
    /staleTerms.*endpoint/,
  ],
  [
    'an option of breakStreams',
    (world, peer) => world.breakStreams(peer, 'watch', wrong('member-1')),
    /breakStreams.*endpoint/,
  ],
  ['an option of lagMember', (world) => world.lagMember('member-1', 5, wrong(true)), /lagMember.*readsStale/],
  ['a kind of lag', (world) => world.lagMember('member-1', 5, { readsStale: wrong(1) }), /readsStale.* 1/],
  ['a denied prefix', (world, peer) => world.deny(peer, wrong(undefined)), /prefix.*undefined/],
  ['an allowed prefix', (world, peer) => world.allow(peer, wrong(['a'])), /prefix.*string/],
  ['a prefix that may leak', (world) => world.allowKeys(wrong(/a/)), /prefix.*string/],
  ['a client', (world) => world.pause(wrong('client-1')), /client-1.*world\.client/],
  ['a promise of a client', (world, peer) => world.crash(wrong(Promise.resolve(peer))), /Promise.*await/],
  ['a thread', (world, peer) => world.killThread(peer), /keepAlive/],
  ['a callback', (world) => world.onProbe('ticket.taken', wrong(undefined)), /callback.*undefined/],
  [
    'an option of onProbe',
    (world, peer) => world.onProbe('ticket.taken', () => {}, wrong({ peer })),
    /"peer".*client/,
  ],
  [
    'a client of a probe',
    (world) => world.onProbe('ticket.taken', () => {}, { client: wrong(null) }),
    /client.*null/,
  ],
  ['a time to advance', (world) => world.advance(wrong('5')), /number.*"5"/],
  ['a time to advance to', (world) => world.advance(world.wallNow() + 5), /timestamp/],
  ['a limit without options', (world) => world.run(Promise.resolve(), wrong(5)), /got 5.*limitMs/],
  ['a limit', (world) => world.run(Promise.resolve(), { limitMs: wrong('5') }), /limitMs.*"5"/],
  ['an option of sleep', (world, peer) => world.sleep(peer, 5, wrong(AbortSignal.abort())), /\{ signal \}/],
  ['an option of a client', (world) => world.client(wrong({ sessionTtl: 5 })), /"sessionTtl".*sessionTtlMs/],
  ['a name without options', (world) => world.client(wrong('worker')), /world\.client.*name/],
  ['a name', (world) => world.client({ name: wrong(1) }), /name.* 1/],
  ['a clock rate', (world) => world.client({ clockRate: wrong('2') }), /clockRate.*"2"/],
  ['an option of a peer', (world) => world.peer(wrong({ holder: 'a' })), /"holder"/],
  ['a seed without options', () => World.open(wrong(7)), /got 7.*seed/],
  ['an option of a world', () => World.open(wrong({ fastforward: true })), /"fastforward".*fastForward/],
  ['a trace', () => World.open({ trace: wrong('false') }), /trace.*'false'/],
  ['a drain', () => World.open({ drain: wrong(true) }), /drain.*function/],
];

it.each(mistakes)('rejects a mistake with %s, without side effects', async (_, mistake, message) => {
  await using world = await World.open();
  const peer = world.peer();
  await expect(Promise.try(mistake, world, peer)).rejects.toThrow(message);
  expect(peer.isDisturbed).toBe(false);
  world.mend();
  await peer.transport.close();
});

it.each([
  'pause',
  'suspend',
  'stall',
  'crash',
  'silence',
  'leaderChange',
  'compact',
  'mend',
  'settle',
] as const)('%s rejects an extra argument, such as a duration', async (method) => {
  await using world = await World.open();
  const client = await world.client();
  const required = world[method].length === 0 ? [] : [method === 'silence' ? 'member-1' : client];
  expect((): unknown => Reflect.apply(world[method].bind(world), undefined, [...required, 500])).toThrow(
    `world.${method}: got 500 as an extra argument`,
  );
});
