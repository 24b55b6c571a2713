import { expect, it } from 'vitest';
import { type Peer, World } from '../../src/testing/index.js';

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
];

it.each(mistakes)('rejects %s that is invalid, without side effects', async (_, mistake, message) => {
  await using world = await World.open();
  const peer = world.peer();
  expect(() => mistake(world, peer)).toThrow(message);
  expect(peer.isDisturbed).toBe(false);
  world.mend();
  await peer.transport.close();
});
