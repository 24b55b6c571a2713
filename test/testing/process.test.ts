import { describe, expect, it } from 'vitest';
import { put } from '../../src/store/model/operations.js';
import type { WatchMessage } from '../../src/store/transport.js';
import { type Peer, World } from '../../src/testing/index.js';
import { Inbox, keysSeen, watchOf } from './inbox.js';

function ringing(world: World, { runtime }: Peer, delayMs: number, log: string[]): void {
  runtime.setTimer(delayMs, () => log.push(`${delayMs}@${world.now()}`));
}

describe('a paused process', () => {
  it('fires overdue timers in due order when it resumes, and later timers on time', async () => {
    await using world = await World.open();
    const peer = world.peer();
    const log: string[] = [];
    for (const delayMs of [200, 100, 900]) ringing(world, peer, delayMs, log);
    world.pause(peer);
    await world.advance(500);
    expect(log).toEqual([]);
    world.resume(peer);
    await world.settle();
    expect(log).toEqual(['100@500', '200@500']);
    await world.advance(400);
    expect(log.at(-1)).toBe('900@900');
  });

  it('never fires a timer twice or fires a canceled timer, however often it is resumed', async () => {
    await using world = await World.open();
    const peer = world.peer();
    const log: string[] = [];
    ringing(world, peer, 100, log);
    const cancelled = peer.runtime.setTimer(200, () => log.push('cancelled'));
    world.resume(peer);
    world.pause(peer);
    world.resume(peer);
    world.resume(peer);
    cancelled.cancel();
    await world.advance(1_000);
    expect(log).toEqual(['100@100']);
  });

  it('fires overdue timers when it resumes, without the clock being advanced', async () => {
    await using world = await World.open();
    const peer = world.peer();
    const fired = new Promise<number>((resolve) => peer.runtime.setTimer(100, () => resolve(world.now())));
    world.pause(peer);
    await world.advance(300);
    world.resume(peer);
    expect(await fired).toBe(300);
  });

  it('sees the elapsed time as soon as it reads its clock', async () => {
    await using world = await World.open();
    const peer = world.peer();
    world.pause(peer);
    await world.advance(7_000);
    expect(peer.runtime.now()).toBe(7_000);
  });

  it('processes incoming messages after its overdue timers, without the clock being advanced', async () => {
    await using world = await World.open();
    const peer = world.peer();
    const log: string[] = [];
    const inbox = new Inbox<WatchMessage>();
    const received = new Promise<void>((resolve) => {
      const stream = peer.transport.watchStream('member-1', {
        ended: (error) => inbox.ended(error),
        message(message) {
          inbox.message(message);
          if (message.created) return;
          log.push('event');
          stream.close();
          resolve();
        },
      });
      stream.send(watchOf('k'));
    });
    await world.settle();
    ringing(world, peer, 100, log);
    world.pause(peer);
    await world.store.put('k1', '');
    await world.advance(500);
    expect(keysSeen(inbox)).toEqual([]);

    world.resume(peer);
    await received;
    expect(log).toEqual(['100@500', 'event']);
  });

  it('sends nothing until it resumes, so it can pause in the middle of a write', async () => {
    await using world = await World.open();
    const peer = world.peer();
    world.pause(peer);
    const options = { signal: new AbortController().signal, requireLeader: true };
    const writing = peer.transport.unary('member-1', 'put', put('a', ''), options);
    await world.advance(30_000);
    expect((await world.store.get('a')).count).toBe(0);
    world.resume(peer);
    await writing;
    expect((await world.store.get('a')).count).toBe(1);
  });
});

it('a suspended machine stops its monotonic clock but not its wall clock', async () => {
  await using world = await World.open();
  const peer = world.peer();
  const log: string[] = [];
  ringing(world, peer, 1_000, log);
  const wall = peer.runtime.wallNow();
  await world.advance(600);
  world.suspend(peer);
  await world.advance(60_000);
  world.resume(peer);
  expect(peer.runtime.now()).toBe(600);
  expect(peer.runtime.wallNow() - wall).toBe(60_600);
  await world.advance(399);
  expect(log).toEqual([]);
  await world.advance(1);
  expect(log).toEqual(['1000@61000']);
});

it('a wall clock jump does not affect the monotonic clock or other clients', async () => {
  await using world = await World.open();
  const [one, other] = [world.peer(), world.peer()];
  world.jumpWall(one, -5_000);
  expect(one.runtime.wallNow() - other.runtime.wallNow()).toBe(-5_000);
  expect(one.runtime.now()).toBe(other.runtime.now());
});

it('a fast clock gains time and fires timers early in world time', async () => {
  await using world = await World.open();
  const peer = world.peer({ clockRate: 1.25 });
  const log: string[] = [];
  ringing(world, peer, 1_000, log);
  await world.advance(800);
  expect(log).toEqual(['1000@800']);
  expect(peer.runtime.now()).toBe(1_000);
});

describe('a crashed process', () => {
  it('runs no timers and receives no messages, and its streams are closed', async () => {
    await using world = await World.open();
    const peer = world.peer();
    const log: string[] = [];
    ringing(world, peer, 100, log);
    const inbox = new Inbox<WatchMessage>();
    peer.transport.watchStream('member-1', inbox).send(watchOf('k'));
    await world.settle();
    world.crash(peer);
    await world.store.put('k1', '');
    await world.advance(1_000);
    world.resume(peer);
    await world.advance(1_000);
    expect([log, keysSeen(inbox), inbox.errors]).toEqual([[], [], []]);
    expect(world.watches(peer)).toEqual([]);
  });

  it('sends nothing, and its pending calls do not block disposal of the world', async () => {
    await using world = await World.open();
    const peer = world.peer();
    world.crash(peer);
    const options = { signal: new AbortController().signal, requireLeader: true };
    void peer.transport.unary('member-1', 'put', put('a', ''), options);
    await world.advance(1_000);
    expect((await world.store.get('a')).count).toBe(0);
  });
});

describe('ids', () => {
  it('are positive, fit in 63 bits, and are unique across processes and worlds', async () => {
    await using world = await World.open({ seed: 1 });
    await using other = await World.open({ seed: 2 });
    const ids = [world.peer(), world.peer(), other.peer()].flatMap(({ runtime }) =>
      Array.from({ length: 100 }, () => runtime.id()),
    );
    expect(new Set(ids).size).toBe(300);
    for (const id of ids) expect(id > 0n && id < 2n ** 63n).toBe(true);
  });

  it('and random numbers are the same for the same seed, regardless of what other processes draw', async () => {
    await using world = await World.open({ seed: 3 });
    await using again = await World.open({ seed: 3 });
    const draw = ({ runtime }: Peer): unknown[] => [runtime.id(), runtime.random(), runtime.random()];
    const [, second] = [draw(world.peer()), draw(world.peer())];
    again.peer();
    expect(draw(again.peer())).toEqual(second);
  });
});

it('a probe point calls only the hooks that match it', async () => {
  await using world = await World.open();
  const [one, other] = [world.peer(), world.peer()];
  const log: string[] = [];
  world.onProbe('once.send', (peer) => log.push(`any ${peer.name}`));
  const targeted = world.onProbe('once.send', () => log.push('aimed'), { client: other });
  one.runtime.probe('once.send');
  one.runtime.probe('once.done');
  expect(targeted.hasFired).toBe(false);
  other.runtime.probe('once.send');
  expect(targeted.hasFired).toBe(true);
  targeted.cancel();
  other.runtime.probe('once.send');
  expect(log).toEqual(['any client-1', 'any client-2', 'aimed', 'any client-2']);
});
